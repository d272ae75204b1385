/** Planted bugs of queues; `mutant.ts` explains the fields. */
import type { Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'queues-claims-cross',
    breaks: 'Two workers take the last slot of a queue at the same time.',
    file: 'src/run-store/keyed-runs/claim-transaction.ts',
    find: 'if (isLimited(queue)) writes.push(put(fence, emptyRow))',
    replace: '',
  },
  {
    name: 'queues-running-forgotten',
    breaks: 'A new worker does not count the jobs that are running.',
    file: 'src/run-store/keyed-runs/claim-index.ts',
    find: 'for (const id of queuesOf(run))',
    replace: "if (this.#isLoaded || run?.facts.state !== 'running') for (const id of queuesOf(run))",
  },
  {
    name: 'queues-kept-slots-forgotten',
    breaks: 'A new worker gives away the slots that waiting jobs keep.',
    file: 'src/run-store/keyed-runs/claim-index.ts',
    find: 'for (const id of queuesOf(run))',
    replace: "if (this.#isLoaded || run?.facts.state === 'running') for (const id of queuesOf(run))",
  },
  {
    name: 'queues-rate-forgotten',
    breaks: 'A new worker begins with the full rate.',
    file: 'src/run-store/keyed-runs/claim-index.ts',
    find: ': onOtherClock(starts, clock.wallMs(), clock.now())',
    replace: ': []',
  },
  {
    name: 'queues-group-limit-exceeded',
    breaks: 'A group runs one job too many.',
    file: 'src/run-store/claims/budget.ts',
    find: '?? limits.perGroup)',
    replace: '?? (limits.perGroup ?? Infinity) + 1)',
  },
  {
    name: 'queues-child-needs-own-slot',
    breaks: 'A child waits for the slot that its parent keeps.',
    file: 'src/run-store/keyed-runs/indexed-queue.ts',
    find: ', ...(this.#borrowers.get(keeper.key) ?? [])',
    replace: '',
  },
]

const workerBugs: typeof bugs = [
  {
    name: 'workers-backlog-forgotten',
    breaks: 'A new worker sees only the jobs that are added later.',
    file: 'src/run-store/keyed-runs/claim-index.ts',
    find: 'section === prefixes.line ?',
    replace: 'section === prefixes.line && this.#isLoaded ?',
  },
  {
    name: 'workers-queue-keeps-turn',
    breaks: 'One queue gets every free slot of a busy worker.',
    file: 'src/run-store/keyed-runs/claim-index.ts',
    find: 'round(left) - round(right) || ',
    replace: '',
  },
  {
    name: 'workers-wait-for-the-lost',
    breaks: 'A job is left to a worker that is frozen or full.',
    file: 'src/run-store/keyed-runs/work-waits.ts',
    find: 'if (wait.leftKey !== undefined) return',
    replace: 'return',
  },
  {
    name: 'workers-claims-not-awaited',
    breaks: 'A pause or a cancellation resolves while a claimed job is still to begin.',
    file: 'src/work/runs/state/fresh-claims.ts',
    find: 'using wait =',
    replace: 'if (notified.length > 0) return []\n  using wait =',
  },
  {
    name: 'workers-interrupted-job-loses-slot',
    breaks: 'The next job of a group begins before an interrupted one has continued.',
    file: 'src/work/runs/state/run-transactions.ts',
    find: '{ isInterrupted: true, ',
    replace: '{ ',
  },
  {
    name: 'workers-interrupted-job-goes-last',
    breaks: 'An interrupted job waits in its queue like a new one.',
    file: 'src/run-store/keyed-runs/indexed-queue.ts',
    find: '...this.#interrupted(), ',
    replace: '',
  },
  {
    name: 'workers-stale-claim-begins',
    breaks: 'A worker that was frozen after its claim begins the job in a paused queue.',
    file: 'src/work/runs/execute/owned-run.ts',
    find: 'beganAtMs > this.#freshUntilMs',
    replace: 'false',
  },
  {
    name: 'workers-doubt-is-loss',
    breaks: 'A worker gives up a running body because the engine is away.',
    file: 'src/work/runs/execute/execution-relay.ts',
    find: 'record.owned.whenLost(',
    replace: '((abort) => member.ownership.abortOnLapse({ abort }))(',
  },
]

export const queueMutants: readonly Mutant[] = [
  ...bugs.map((bug) => ({ ...bug, scenarios: ['queues'] })),
  ...workerBugs.map((bug) => ({ ...bug, scenarios: ['workers'] })),
]
