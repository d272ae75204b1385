/**
 * A busy member probes others at random, one after another, and sends a new job to the first that is idle.
 *
 *   m1              m2 (busy)       m3
 *   |<------- PROBE |               |
 *   | LOAD 1 ------>| PROBE ------->|
 *   |               |<------ LOAD 0 |
 *   |               | JOB --------->|
 *
 * After three probes the job stays. The probes cost most when all are busy, which is when they help least.
 */
import { completed, inquire, type Inquirer, type Probing } from './inquiry.ts'
import { allocationBy, type Job, type Processor, withFourMembers } from './job-processor.ts'

const probesMax = 3

/** The algorithm `sender-started`: a busy member looks for an idle one. */
export const senderStarted = allocationBy<Inquirer, Probing>({
  name: 'sender-started',
  about: 'a busy member looks for an idle one',
  source: 'Eager, Lazowska and Zahorjan, 1986',
  bugs: {
    'no-fallback': {
      about: 'forgets a job for which no idle member is found',
      breaks: 'results',
      change: withFourMembers,
    },
  },
  own: () => ({ inquiries: [] }),

  place(processor, job) {
    if (processor.state.queue.length === 0) processor.run(job)
    else probe(processor, job, new Map())
  },

  onInput(processor, input) {
    for (const { job, loads } of completed(processor, input)) {
      const idle = [...loads.keys()].find((member) => loads.get(member) === 0)
      if (idle === undefined) probe(processor, job, loads)
      else processor.hand(job, idle)
    }
  },
})

function probe(processor: Processor<Inquirer, Probing>, job: Job, loads: Map<string, number>): void {
  const { others, bug } = processor.context
  const unasked = others.filter((member) => !loads.has(member))
  const next = processor.draw(unasked, loads.size < probesMax ? 1 : 0)
  if (next.length > 0) inquire(processor, job, next, loads)
  else if (bug !== 'no-fallback') processor.run(job)
}
