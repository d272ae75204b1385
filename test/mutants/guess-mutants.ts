/** Planted bugs in which a guess or a partial view decides about a run; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

const runs = 'src/work/runs'
const endedJobs = { file: 'test/workflows/ended-jobs.test.ts' }
const stagedStarts = { file: 'test/work/staged-starts.test.ts', title: 'committed and still staged' }
const stagedOrder = { file: 'test/work/staged-order.test.ts' }
const lateHandlers = { file: `${runs}/end/late-handlers.test.ts` }

export const guessMutants: readonly TestedMutant[] = [
  {
    name: 'guess-of-earlier-release-is-trusted',
    breaks: 'A cancellation calls a job whose older row is marked by a guess.',
    file: `${runs}/state/rows.ts`,
    find: 'row.hasSteps === true && hasFailedWithoutStep(row)',
    replace: 'false',
    test: endedJobs,
  },
  {
    name: 'change-misses-staged-start',
    breaks: 'A cancellation or a deletion does not see a start that was committed before it.',
    file: `${runs}/start/committed-starts.ts`,
    find: 'if (this.#member.engine.staging === undefined) return []',
    replace: 'return []',
    test: stagedStarts,
  },
  {
    name: 'cancel-misses-held-start',
    breaks: 'A start that waits for the cleanup of an earlier run escapes a cancellation.',
    file: `${runs}/client.ts`,
    find: 'if (held.length === 0) return first',
    replace: 'return first',
    test: stagedStarts,
  },
  {
    name: 'staged-job-overtakes',
    breaks: 'A staged job is committed before an earlier one of its group.',
    file: 'src/core/store/staged-appliers.ts',
    find: 'partitions: [partition, ...shared]',
    replace: 'partitions: [partition]',
    test: stagedOrder,
  },
  {
    name: 'direct-start-overtakes-staged',
    breaks: 'A start without a transaction overtakes a committed staged one.',
    file: `${runs}/start/starter.ts`,
    find: '? undefined : engine.staging',
    replace: '? undefined : undefined',
    test: stagedOrder,
  },
  {
    name: 'staged-row-applied-twice',
    breaks: 'Two processes both apply a staged row.',
    file: 'src/core/store/staged-page.ts',
    find: "...keys.map((key): Condition => ({ kind: 'absent', key }))",
    replace: '',
    test: stagedOrder,
  },
  {
    name: 'held-row-is-overtaken',
    breaks: 'A staged row passes an earlier one that was held up in an earlier pass.',
    file: 'src/core/store/absorber.ts',
    find: '(row) => !this.#held.addFollower(heldWriteOf(row))',
    replace: '() => true',
    test: stagedOrder,
  },
  {
    name: 'retry-ignores-live-handler',
    breaks: 'A retry does not wait for a failure handler that is still under way.',
    file: `${runs}/read/unfinished-handler.ts`,
    find: 'run.row.failures?.isHandled !== true',
    replace: 'true',
    test: lateHandlers,
  },
  {
    name: 'handler-ends-late-in-silence',
    breaks: 'A failure handler overwrites the success of a new start, and nothing reports it.',
    file: `${runs}/end/failure-reports.ts`,
    find: 'row.isOfHandler === true && before?.endedAs === undefined',
    replace: 'false',
    test: lateHandlers,
  },
  {
    name: 'handler-gets-plain-cause',
    breaks: "The cause of a handler's error has lost its class.",
    file: 'src/work/replay/function-call.ts',
    find: 'errors?.reviveCauseOf(args[0])',
    replace: '',
    test: lateHandlers,
  },
]
