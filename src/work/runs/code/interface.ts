/**
 * The remote calls that a *worker*, a member that executes durable runs, accepts from other members. The file also has
 * two names under which workers find things in the engine.
 *
 * Jobs do not arrive by these calls: a worker claims them from the run store. The calls only ask it to report a run
 * that another member has ended, since the work's hooks exist only where the work is served. The service has no
 * published name. Callers find its capability in the worker's row (`live-workers.ts`).
 */
import { checked, objectOf, text, truth } from '../../../kernel/schemas.ts'
import { defineService } from '../../../kernel/service.ts'
import { keyBytesMax } from '../../../platform/engine.ts'

/** Members look for durable runs once this is marked as in use (`inUseMark`). */
export const durableFeature = 'durable'
/** A module's row has this prefix and its identifier as the key. It is written only when the version changes. */
export const modulePrefix = 'durable/module/'
const name = text(keyBytesMax)

const bytes = checked('bytes', (value): value is Uint8Array => value instanceof Uint8Array)
/** `row` is the encoded row of the run. */
const failedRun = objectOf({ key: name, row: bytes })

export const WorkerService = defineService('runner', {
  /** Asks a worker to report a run that was failed or stopped by a member that does not serve its work. */
  reportFailure: { right: 'create', input: failedRun, output: truth() },
  /** The same for the undos that the row lists, without the run's failure. */
  reportOwed: { right: 'create', input: failedRun, output: truth() },
})
