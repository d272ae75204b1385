/**
 * Planted bugs in the server that runs functions and programs, and in the parcels that jobs are sent in.
 */
import type { Mutant } from './mutant.ts'

export const serverMutants: readonly Mutant[] = [
  {
    name: 'run-repeated-after-unknown',
    breaks: 'A job that may have run is sent to another member although it must not run twice.',
    file: 'src/base/temporary-errors.ts',
    find: "(prospect === 'gone' || prospect === 'lost') && (mayRunTwice || executed === 'no')",
    replace: "(prospect === 'gone' || prospect === 'lost') && (mayRunTwice || executed !== 'yes')",
    scenarios: ['run'],
  },
  {
    name: 'run-map-in-order-of-arrival',
    breaks: 'The results of a map are in the order of their arrival, not in the order of its items.',
    file: 'src/compute/jobs/remote-map.ts',
    find: 'return Array.from({ length: this.#started }, (_, index) => this.#results.get(index) as Result)',
    replace: 'return [...this.#results.values()]',
    scenarios: ['run'],
  },
  {
    name: 'run-begun-job-taken-for-waiting',
    breaks: 'A job that a lost thread had begun is given to another thread.',
    file: 'src/compute/jobs/job-pool.ts',
    find: 'const hadBegun = !thread.worker.withdraw(job.id)',
    replace: 'const hadBegun = thread.worker.withdraw(job.id) && false',
    scenarios: ['run'],
  },
  {
    name: 'run-given-up-job-denied',
    breaks: 'A job that was cancelled while it ran is reported as not having run.',
    file: 'src/compute/jobs/job-messages.ts',
    find: "const executed = this.#abandon(index, job) ? 'no' : 'unknown'",
    replace: "const executed = this.#abandon(index, job) ? 'no' : 'no'",
    scenarios: ['run'],
  },
  {
    name: 'run-programs-outlive-their-owner',
    breaks: 'A program continues after its owner has died although it was not detached.',
    file: 'src/compute/programs/program-table.ts',
    find: 'return spec.owner === gone && !spec.detached',
    replace: 'return spec.owner === gone && spec.detached',
    scenarios: ['run'],
  },
  {
    name: 'run-silent-member-answers-too',
    breaks: 'The late answer of a silent member counts for a job that has been sent elsewhere.',
    file: 'src/compute/jobs/job-channel.ts',
    find: 'if (job?.onSilence() === true) jobs[id] = undefined',
    replace: 'if (job?.onSilence() === true) jobs[id] = job',
    scenarios: ['run'],
  },
  {
    name: 'parcels-cut-short',
    breaks: 'The last byte of each parcel is lost.',
    file: 'src/base/parcels.ts',
    find: 'content: bytes.subarray(start, end),',
    replace: 'content: bytes.subarray(start, end - 1),',
    scenarios: ['run'],
  },
]
