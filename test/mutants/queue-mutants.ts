/** Planted bugs of queues; `mutant.ts` explains the fields. */
import type { Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'queues-batches-forgotten',
    breaks: 'A new owner ignores the sessions of the former one.',
    file: 'src/services/durable/queues/owner.ts',
    find: "entriesBelow(engine, queuePrefixOf(id, 'batch'))",
    replace: "entriesBelow(engine, 'nothing/')",
  },
  {
    name: 'queues-begun-batch-taken-back',
    breaks: 'A blocked member loses the jobs that it has begun.',
    file: 'src/services/durable/queues/hand-outs.ts',
    find: "session.state === 'inherited' ? Object.entries(held) : []",
    replace: '[]',
  },
  {
    name: 'queues-running-forgotten',
    breaks: 'A new owner does not count the jobs that are running.',
    file: 'src/services/durable/queues/owner.ts',
    find: "entriesOf(engine, queuePrefixOf(id, 'running'))",
    replace: "entriesOf(engine, 'nothing/')",
  },
  {
    name: 'queues-backlog-forgotten',
    breaks: 'A new owner sees only the jobs that are added later.',
    file: 'src/services/durable/queues/owner.ts',
    find: "partsUnder(engine, queuePrefixOf(id, 'ready')",
    replace: "partsUnder(engine, 'nothing/'",
  },
  {
    name: 'queues-rate-forgotten',
    breaks: 'A new owner begins with the full rate.',
    file: 'src/services/durable/queues/owner.ts',
    find: 'onOtherClock(stored,',
    replace: 'onOtherClock([],',
  },
  {
    name: 'queues-lost-batch-kept',
    breaks: 'The jobs of a dead runner are never handed out again.',
    file: 'src/services/durable/queues/owner.ts',
    find: 'await handOuts.takeBackLost()',
    replace: '',
  },
  {
    name: 'queues-returned-job-dropped',
    breaks: 'A job that comes back from a batch is forgotten.',
    file: 'src/services/durable/queues/queue-state.ts',
    find: 'this.#free(job.key)\n      this.addReady(job)',
    replace: 'this.#free(job.key)',
  },
  {
    name: 'queues-group-never-freed',
    breaks: 'A group that has reached its limit is never served again.',
    file: 'src/services/durable/queues/queue-state.ts',
    find: 'this.#onGroupFree(slot.group)',
    replace: '',
  },
  {
    name: 'queues-group-limit-exceeded',
    breaks: 'A group runs one job too many.',
    file: 'src/services/durable/queues/queue-state.ts',
    find: 'this.#slotsOfGroup.of(group) >= (this.limits.perGroup',
    replace: 'this.#slotsOfGroup.of(group) > (this.limits.perGroup',
  },
  {
    name: 'queues-held-job-read-again',
    breaks: 'A job that is in a batch is handed out again when its row is read.',
    file: 'src/services/durable/queues/queue-state.ts',
    find: ' && !this.#slots.has(key)',
    replace: '',
  },
  {
    name: 'queues-kept-slots-forgotten',
    breaks: 'A new owner gives away the slots that waiting jobs keep.',
    file: 'src/services/durable/queues/owner.ts',
    find: "entriesOf(engine, queuePrefixOf(id, 'kept'))",
    replace: "entriesOf(engine, 'nothing/')",
  },
  {
    name: 'queues-child-needs-own-slot',
    breaks: 'A child waits for the slot that its parent keeps.',
    file: 'src/services/durable/queues/kept-slots.ts',
    find: "end = run.lastIndexOf('/', end - 1)",
    replace: 'end = 0',
  },
]

const segmentBugs: typeof bugs = [
  {
    name: 'segments-unpacked-jobs-leave-batch',
    breaks: 'The jobs of a segment that is unpacked while it runs are handed out again.',
    file: 'src/services/durable/queues/queue-state.ts',
    find: 'if (segments.length === 0 || ',
    replace: 'if (segments.length >= 0 || ',
  },
  {
    name: 'segments-fill-one-slot',
    breaks: 'A segment counts as one job for the concurrency.',
    file: 'src/services/durable/queues/queue-state.ts',
    find: 'const count = jobCountAt(key)',
    replace: 'const count = 1',
  },
  {
    name: 'segments-overwrite-cancellation',
    breaks: 'A runner records the result of a job that was cancelled after its segment began.',
    file: 'src/services/durable/runs/state/segments.ts',
    find: 'places.has(placeOf(run)) && ',
    replace: '',
    survives:
      'A cancellation first recalls the segment, unless its worker is blocked; src/services/durable/runs/state/segments.test.ts finds it.',
  },
  {
    name: 'segments-end-unnoticed',
    breaks: 'A process that awaits many jobs misses the end of a segment with given keys.',
    file: 'src/services/durable/runs/read/endings.ts',
    find: 'if (!isPut) return',
    replace: 'if (isPut) return',
  },
]

const workerBugs: typeof bugs = [
  {
    name: 'workers-hold-granted-at-once',
    breaks: 'A pause or a cancellation resolves while a worker still has the job.',
    file: 'src/services/durable/queues/holds.ts',
    find: ' && hold.batches.every(isOver)',
    replace: '',
  },
  {
    name: 'workers-held-job-handed-out',
    breaks: 'A job is handed out between the grant of its hold and its cancellation.',
    file: 'src/services/durable/queues/holds.ts',
    find: 'this.#heldJobs.add(job)',
    replace: '',
  },
  {
    name: 'workers-width-ignored',
    breaks: 'Jobs that are sent ahead exceed the concurrency of their queue.',
    file: 'src/services/durable/runs/owner/job-batch.ts',
    find: 'this.#source.width - this.executingCount',
    replace: 'Infinity',
  },
  {
    name: 'workers-packet-lost',
    breaks: 'Messages between members that cannot dial each other are dropped.',
    file: 'src/services/durable/runs/code/channels.ts',
    find: 'if (packet !== undefined) this.onPacket(packet)',
    replace: '',
  },
  {
    name: 'workers-queue-keeps-turn',
    breaks: 'One queue gets every free slot of a busy worker.',
    file: 'src/services/durable/runs/owner/slots.ts',
    find: 'waiters.size > 1',
    replace: 'false',
  },
]

export const queueMutants: readonly Mutant[] = [
  ...bugs.map((bug) => ({ ...bug, scenarios: ['queues'] })),
  ...workerBugs.map((bug) => ({ ...bug, scenarios: ['workers'] })),
  ...segmentBugs.map((bug) => ({ ...bug, scenarios: ['segments'] })),
]
