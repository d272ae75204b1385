/** Finds the failure handler that a retry or a fork has to wait for. */
import type { Engine } from '../../../platform/engine.ts'
import { handledKeyOf, handlerPrefixOf } from '../end/failure-handlers.ts'
import { firstKeyOf } from '../state/moved-runs.ts'
import { readableRunsOf, type StoredRun } from '../state/rows.ts'
import { pagesOfRuns } from './run-pages.ts'

/** A handler of one of the run's failures that may still act. A stopped one does, once its code is back. */
export async function unfinishedHandlerOf(engine: Engine, run: StoredRun): Promise<StoredRun | undefined> {
  if (run.row.failures?.isHandled !== true) return undefined
  for await (const page of pagesOfRuns(engine, { prefix: handlerPrefixOf(run), isUnfinished: true })) {
    const handler = readableRunsOf(page).find((each) => handledKeyOf(each) === firstKeyOf(run))
    if (handler !== undefined) return handler
  }
  return undefined
}
