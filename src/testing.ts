/**
 * The public entry point for tests of durable functions. They run on the test's own thread, under any test runner, with
 * the replayer of production and no state folder. Sleeps are skipped, and real input and output is allowed.
 */
import './check-node.ts'

export { checkCrashes, type CrashOptions, type CrashOutcome, type CrashReport } from './work/testing/check-crashes.ts'
export {
  checkJournals,
  type JournalCheckOptions,
  type JournalFinding,
  type JournalReport,
  saveJournal,
} from './work/testing/check-journals.ts'
export { hang, lasting, optional, type Replacement } from './work/testing/mocks.ts'
export { testRun, type TestRun, type TestRunOptions } from './work/testing/test-run.ts'
