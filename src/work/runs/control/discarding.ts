/**
 * Ends every run of a copied system, so that none of its code runs: no step, cleanup, undo or failure handler.
 *
 * A run is cancelled rather than deleted, so that its key stays taken and a repeated start does not begin its work again.
 * Parents and children all end, so none is told of another.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { encode } from '../../../base/codec/codec.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import { detachedWork } from '../../../platform/processes.ts'
import type { RunEntry, RunSelector } from '../../../platform/run-store.ts'
import { workModuleOf } from '../../../platform/work-modules.ts'
import type { Participant } from '../../../core/store/participant.ts'
import type { Discarded, DiscardedKind, Discarding } from '../../../core/members/discard-report.ts'
import { type DeclaredHandler, readDeclaration } from '../code/declarations.ts'
import { asHandled, isUnhandled } from '../end/failure-handlers.ts'
import { appliesTo } from '../end/unhandled-failures.ts'
import { changeOfRun, noChange, notificationOf, type RunChange, together, updateOf } from '../state/run-transactions.ts'
import { readableJournal } from '../state/run-parts.ts'
import { foundPages, hasEnded, readableRunOf, type RunRow, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { noticePrefix } from '../undos/notices.ts'
import { listOfOwed, mayOwe } from '../undos/owed-undos.ts'
import { waiveUndos } from './retry-and-waive.ts'

const runsPerPage = 512
/** A step that was running at the pause may start a child behind the page that is read. */
const passesMax = 3
const unfinished: RunSelector = { states: ['ready', 'running', 'waiting', 'stopped'] }

interface Verdict {
  /** Unset for a change that discards nothing that is due now. */
  readonly kind: DiscardedKind | undefined
  readonly change: RunChange
  readonly owesUndos?: boolean
}

export async function* discardRuns(member: Participant, isDryRun: boolean): Discarding {
  const { engine, clock } = member
  const declarations = new Map<string, ReturnType<typeof readDeclaration>>()
  const handlersOf = async (module: string): Promise<readonly DeclaredHandler[]> => {
    const declaration = declarations.getOrInsertComputed(module, () => readDeclaration(engine, module))
    return (await declaration).row?.handlers ?? []
  }
  const discard = async (entry: RunEntry): Promise<Discarded[]> => {
    const { key, version } = entry
    const run = readableRunOf(entry)
    // A later release might read it, and continue it.
    const verdict: Verdict | undefined =
      run === undefined
        ? { kind: 'runs', change: changeOfRun({ key, ifVersion: version, removes: true }) }
        : verdictOf(run, await endedRow(engine, run, clock.wallMs()), await handlersOf(run.row.module))
    if (verdict === undefined) return []
    if (!isDryRun && !(await engine.transact(verdict.change)).succeeded) {
      const [later] = await engine.runs.read([key])
      return later === undefined ? [] : await discard(later)
    }
    // If this is interrupted, the next call finds the run among those that owe undos.
    if (!isDryRun && verdict.owesUndos === true) await waiveUndos(member, key, engine, {})
    return verdict.kind === undefined ? [] : [{ kind: verdict.kind, name: key }]
  }
  const discardAll = async function* (selector: RunSelector, isMeant: (entry: RunEntry) => boolean): Discarding {
    for await (const page of foundPages(engine.runs, selector, { by: 'key', runsMax: runsPerPage }))
      yield (await Promise.all(page.filter(isMeant).map(discard))).flat()
  }

  for (let pass = 0; pass < (isDryRun ? 1 : passesMax); pass++) yield* discardAll(unfinished, () => true)
  // Each run counts once in a dry run too. One that has ended and cannot be read does nothing, and stays.
  const isEnded = (entry: RunEntry): boolean => {
    const run = readableRunOf(entry)
    return run !== undefined && hasEnded(run.row.state)
  }
  yield* discardAll({ flag: 'owing' }, isEnded)
  yield* discardAll({ states: ['failed'] }, (entry) => entry.facts.flag !== 'owing' && isEnded(entry))
  if (isDryRun) return
  for await (const { entries } of pagesOf(engine, noticePrefix))
    await Promise.all(entries.map(({ key }) => engine.delete(key)))
}

/** Undefined if nothing of the run is left to do. */
function verdictOf(run: StoredRun, ended: RunRow, handlers: readonly DeclaredHandler[]): Verdict | undefined {
  const { key, row } = run
  const owesUndos = ended.owedUndos !== undefined
  const change = together(
    updateOf(run, isUnhandled(ended) ? asHandled(ended) : ended),
    // The owner, if it belongs to this system and lives, then finds out that it is fenced.
    row.state.kind === 'running' ? notificationOf(key, row.state.owner) : noChange,
  )
  if (!hasEnded(row.state)) {
    const isProgram = row.module === workModuleOf(detachedWork) && row.parent === undefined
    return { kind: isProgram ? 'programs' : 'runs', change, owesUndos }
  }
  if (owesUndos) return { kind: 'undos', change, owesUndos }
  if (!isUnhandled(row)) return undefined
  if (handlers.some((handler) => appliesTo(handler, row))) return { kind: 'handlers', change }
  // A run that has waited in vain for its work's first worker would get that worker's handler.
  return row.versions.length === 0 ? { kind: undefined, change } : undefined
}

/** A run that only repeats undos gets its outcome back. */
async function endedRow(engine: Engine, run: StoredRun, nowMs: number): Promise<RunRow> {
  const { row } = run
  if (hasEnded(row.state)) return row
  const message = 'The run was discarded with "cardumen work discard", without cleaning up.'
  const value = encode(new CardumenError('cancelled', message, { executed: 'unknown' }))
  const state = enter.ended('abort', row.endedAs?.atMs ?? nowMs, row.endedAs ?? { kind: 'cancelled', value })
  const ended = { ...row, state, endedAs: undefined }
  return mayOwe(row) ? { ...ended, owedUndos: listOfOwed(await readableJournal(engine, run), ended) } : ended
}
