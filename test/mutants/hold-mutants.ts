/** Planted bugs of `claimAhead`, which `npm test` must find; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

const runs = 'src/work/runs'
const timed = { file: 'src/work/queues/claim-ahead.test.ts' }
const model = { file: 'test/work/queue-model.test.ts', title: 'in the simulator' }

export const holdMutants: readonly TestedMutant[] = [
  {
    name: 'hold-charges-a-crash',
    breaks: 'A crash counts against jobs that have not begun.',
    file: `${runs}/claim/orphans.ts`,
    find: 'if (run.isAhead === true) return afterLostClaimAhead',
    replace: 'if (run.key === "") return afterLostClaimAhead',
    test: timed,
  },
  {
    name: 'hold-begins-unrecorded',
    breaks: 'A job that crashes its worker is spared every time.',
    file: `${runs}/execute/owned-run.ts`,
    find: 'else if (this.#mustConfirm) await record.update({})',
    replace: '',
    test: timed,
  },
  {
    name: 'hold-never-ends',
    breaks: 'A held job stays with a worker whose slots are all taken.',
    file: `${runs}/code/held-job-reserve.ts`,
    find: 'first.sentAtMs + heldMsMax - this.#clock.now()',
    replace: 'heldMsMax',
    test: timed,
  },
  {
    name: 'hold-ignores-limits',
    breaks: 'A claim ahead takes the jobs of a queue with a rate, which then begin together.',
    file: 'src/run-store/claims/choice.ts',
    find: 'offer.isAhead === true && isLimited(queue)',
    replace: 'false',
    test: timed,
  },
  {
    name: 'hold-survives-a-new-limit',
    breaks: 'Held jobs begin beyond a limit that was set after their claim.',
    file: 'src/work/queues/declared-limits.ts',
    find: 'await recallQueue(this.#member, queue)',
    replace: 'return true',
    test: model,
  },
  {
    name: 'hold-returns-as-interrupted',
    breaks: 'A returned job goes before an urgent one.',
    file: `${runs}/state/run-transactions.ts`,
    find: "enter.ready('release', sinceMs, details)",
    replace: "enter.ready('release', sinceMs, { isInterrupted: true })",
    test: model,
  },
  {
    name: 'hold-requeues-a-cancelled-job',
    breaks: 'A cancelled job waits for a slot to end.',
    file: `${runs}/claim/returns.ts`,
    find: '[cancelPart, withdrawalPart]',
    replace: '[withdrawalPart]',
    test: model,
  },
]
