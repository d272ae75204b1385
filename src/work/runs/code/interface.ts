/**
 * The contract of a worker: a member that executes durable runs. No run needs a call, since workers claim runs in the
 * engine. A worker has no name; its capability is in its row (`live-workers.ts`).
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
