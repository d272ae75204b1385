/**
 * A background task that starts missing failure handlers. A function's `onFailure` handler is normally started in the
 * commit that stores the failure (`failure-handlers.ts`). That does not happen if the worker's code declares no handler
 * yet, or if a caller has enforced a deadline before the work was first served. Older rows lack their handlers too.
 *
 * So one worker of each work that has handlers regularly reads the work's recent failures. It saves its progress in
 * `durable/handled/MODULE`, so that the next such worker continues from there, even if both are short-lived.
 */
import { reportAs } from '../../../base/background-errors.ts'
import type { Signal } from '../../../base/signal.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { attempt } from '../../../base/thrown.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { decodeRow, encodeRow, type Row } from '../../../core/store/row-formats.ts'
import { type DeclaredHandler, readDeclaration } from '../code/declarations.ts'
import { together, updateOf } from '../state/run-transactions.ts'
import { foundPages, hasEnded, readableRunsAt, readableRunsOf, type RunRow, type StoredRun } from '../state/rows.ts'
import { asHandled, type HandlerParts, isUnhandled, startOfHandler } from './failure-handlers.ts'
import { sweepEveryMs } from './retention.ts'

/** Searches are more frequent than sweeps, so a run with a retention of 0 is found before it is deleted. */
const searchEveryMs = sweepEveryMs / 2
/** Each search goes back this far, since a failure is committed some time after its timestamp, and clocks differ. */
const overlapMs = 30_000
const runsAtOnce = 128

/** Stored: fields may be added, never renamed. */
interface Progress {
  /** The next search begins with the failures of this time. */
  readonly fromMs: number
  /** When the last search began. Unset in older rows. */
  readonly lastBeganMs?: number | undefined
}

type Parts = HandlerParts & { readonly member: Participant }

/** Runs until the signal aborts. Two members may do this at once. Does not keep the process alive. */
export async function handleFailuresOf(
  parts: Parts,
  module: string,
  signal: Signal,
  onPass: () => void,
): Promise<void> {
  const { engine, clock } = parts.member
  const key = `durable/handled/${module}`
  let progress: Progress | undefined
  const search = async (): Promise<void> => {
    const beganMs = clock.wallMs()
    const handlers = (await readDeclaration(engine, module)).row?.handlers
    if (handlers === undefined) return
    const { fromMs, lastBeganMs } = (progress ??= progressIn(await engine.get(key)))
    const count = await handleSince(parts, module, handlers, Math.min(fromMs, beganMs - overlapMs), signal)
    // After an outage, a search may run before failures that were waiting to commit. So each period is searched twice.
    progress = { fromMs: lastBeganMs === undefined ? fromMs : lastBeganMs - overlapMs, lastBeganMs: beganMs }
    if (count > 0 && !signal.aborted)
      await engine.transact({ then: [{ kind: 'put', key, value: encodeRow(progress) }] })
  }
  while (!signal.aborted && parts.member.endError === undefined) {
    await search().catch(reportAs(engine, 'start failure handlers', anyOutage))
    onPass()
    await sleep(clock, searchEveryMs, signal, { background: true }).catch(() => undefined)
  }
}

function progressIn(row: Row | undefined): Progress {
  const { fromMs, lastBeganMs } = (row && attempt(() => decodeRow(row) as Record<string, unknown>)) ?? {}
  return {
    fromMs: typeof fromMs === 'number' ? fromMs : 0,
    lastBeganMs: typeof lastBeganMs === 'number' ? lastBeganMs : undefined,
  }
}

/** Resolves to the number of failures that it has read. */
async function handleSince(
  parts: Parts,
  module: string,
  handlers: readonly DeclaredHandler[],
  fromMs: number,
  signal: Signal,
): Promise<number> {
  const declaredMs = Math.min(...handlers.map(({ sinceMs, isOfFirstVersion }) => (isOfFirstVersion ? 0 : sinceMs)))
  const selector = { module, states: ['failed'], sinceMs: Math.max(fromMs, declaredMs) } as const
  let count = 0
  for await (const page of foundPages(parts.member.engine.runs, selector, { by: 'atMs', runsMax: runsAtOnce })) {
    if (signal.aborted) break
    count += page.length
    await Promise.all(readableRunsOf(page).map((run) => handle(parts, handlers, run)))
  }
  return count
}

async function handle(parts: Parts, handlers: readonly DeclaredHandler[], run: StoredRun): Promise<void> {
  const { engine } = parts.member
  const handler = isUnhandled(run.row) ? handlers.find((each) => appliesTo(each, run.row)) : undefined
  if (handler === undefined) return
  const change = together(updateOf(run, asHandled(run.row)), await startOfHandler(parts, run, handler.onFailure))
  if ((await engine.transact(change)).succeeded) return
  parts.starts.declarations.distrust(change.conditions)
  for (const later of await readableRunsAt(engine, [run.key])) await handle(parts, handlers, later)
}

/**
 * A newly declared handler is not started for earlier failures. The exception is a run that failed before the work had
 * any worker.
 */
export function appliesTo(handler: DeclaredHandler, { functionName, state, versions }: RunRow): boolean {
  if (handler.functionName !== functionName || !hasEnded(state)) return false
  return state.atMs >= handler.sinceMs || (handler.isOfFirstVersion && versions.length === 0)
}
