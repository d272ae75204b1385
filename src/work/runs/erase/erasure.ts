/**
 * `runs.erase`: removes all that the runs with a tag have stored, and names what it cannot remove.
 *
 *     runs       staged starts are dropped, and runs are cancelled, awaited and deleted (`erased-runs.ts`)
 *     traces     calls, rows and receipts that outlive those runs (`erased-calls.ts`, `erased-traces.ts`, `erased-receipts.ts`)
 *     values     the shared stores and all hosts remove the bytes that have lost their references
 *     history    the engine forgets its log of changes, and SQLite rewrites its file
 *
 * Every stage is done even if an earlier one has left something, and may be repeated (`erasure-notes.ts`).
 */
import { CardumenError, invalidOption, isCardumenError } from '../../../base/cardumen-error.ts'
import { checkFlag, checkList, checkOptionNames, checkWait } from '../../../base/option-checks.ts'
import type { Signal } from '../../../base/signal.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { tagCharactersMax } from '../../model/job-options.ts'
import { type Query, queryOf } from '../../../platform/sql-libraries.ts'
import { checkText, request, type WriteGuard } from '../../../core/store/engine-request.ts'
import type { Uncollected } from '../../../core/contents/interface.ts'
import type { Erasure, ErasureOptions, ErasureProgress, IncompleteErasure, Leftover } from '../../run-types.ts'
import type { CommittedStarts } from '../start/committed-starts.ts'
import { eraseCalls } from './erased-calls.ts'
import { eraseReceipts } from './erased-receipts.ts'
import { ErasedRuns } from './erased-runs.ts'
import { eraseTraces } from './erased-traces.ts'
import { ErasureScope, type ScopeParts } from './erasure-scope.ts'

const timeoutMsDefault = 30_000
/** The watches of other processes get this long to read the log before it is cut. One that is later must list again. */
const watchesCatchUpMs = 1_000
const namedInMessageMax = 10

export interface ErasureParts extends ScopeParts {
  readonly committed: CommittedStarts
  /** See `Contents.collectEverywhere`. */
  collectValues(this: void, signal: Signal): Promise<readonly Uncollected[]>
  readonly replacedStates?: (() => readonly string[]) | undefined
}

export async function erase(
  parts: ErasureParts,
  runs: { readonly tag: string },
  options: ErasureOptions,
): Promise<Erasure> {
  const databases = checkedDatabases(runs, options)
  const { member, committed } = parts
  const { force = false, signal, timeoutMs = timeoutMsDefault } = options
  const scope = new ErasureScope(parts, runs.tag)
  const report = (stage: ErasureProgress['stage'], unfinished = 0): void =>
    options.onProgress?.({ stage, runs: scope.runCount, unfinished })
  const erased = new ErasedRuns(scope, { force, timeoutMs, onProgress: (unfinished) => report('runs', unfinished) })
  const subject = 'erase runs'
  // The caller's time is for the runs, so that it learns which of them have not ended.
  const inPieces = {
    subject,
    signal,
    timeoutMs: Math.max(timeoutMs, timeoutMsDefault),
    piecesDone: () => scope.piecesDone,
  }
  const atOnce = { subject, signal, timeoutMs: Infinity, executedIfGivenUp: 'unknown' } as const
  const note = { what: 'erased', who: member.address, name: scope.result.id } as const
  const endAudit = await request(member, inPieces, (guard) => guard.write(() => member.audit.begin(note)))
  const audit = (failed?: string): Promise<void> =>
    request(member, { subject }, () => endAudit({ name: auditNameOf(scope.result), ...(failed && { failed }) }))
  try {
    await request(member, { ...inPieces, executedIfGivenUp: 'unknown' }, async (guard) => {
      report('runs')
      await eraseCalls(scope, new Set(), guard)
      await committed.apply({ signal: guard.signal, timeoutMs: Infinity }, () => false)
      await erased.erase(guard)
      report('traces')
      for await (const batch of scope.notes.batches()) {
        await eraseCalls(scope, batch.owners, guard)
        await eraseTraces(scope, batch, (run) => erased.has(run), guard)
        await eraseReceipts(scope, batch.owners, databases, guard)
      }
    })
    report('values')
    await request(member, atOnce, (guard) => collectValues(parts, scope, guard))
    await request(member, { ...inPieces, executedIfGivenUp: 'unknown' }, async (guard) => {
      await erased.nameLeft(guard)
      if (scope.left.length === 0) await scope.notes.clear()
    })
    report('history')
    await request(member, atOnce, (guard) => forgetHistory(scope, guard))
    for (const name of parts.replacedStates?.() ?? [])
      scope.leave({ kind: 'backup', name, message: 'A restore has kept this earlier state. Remove the file.' })
    if (scope.left.length > 0) throw incompleteErasure(scope.result, scope.left)
  } catch (error) {
    // If this write fails too, the entry stays `unfinished`.
    await Promise.allSettled([audit(isCardumenError(error) ? error.code : 'internal')])
    throw error
  }
  await audit()
  return scope.result
}

/** @throws CardumenError `option-invalid`, `name-invalid`. */
function checkedDatabases(runs: { readonly tag: string }, options: ErasureOptions): Query[] | undefined {
  if (Object(runs) !== runs)
    throw invalidOption('The first argument of runs.erase', `of type ${typeof runs}`, '{ tag }')
  checkOptionNames('runs.erase', runs, ['tag'])
  if ((runs.tag ?? '') === '') throw invalidOption('tag', runs.tag, 'the tag of the runs to erase')
  checkText('The tag', runs.tag, tagCharactersMax)
  checkOptionNames('runs.erase', options, ['force', 'databases', 'onProgress', 'signal', 'timeoutMs'])
  checkWait(options)
  const { force, databases, onProgress } = options
  if (force !== undefined) checkFlag('force', force)
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalidOption('onProgress', `of type ${typeof onProgress}`, 'a function')
  if (databases !== undefined) checkList('databases', databases)
  return databases?.map((database) => {
    const query = queryOf(database)
    if (query === undefined) throw invalidOption('databases', 'not valid', 'a list of what step.transaction takes')
    return query
  })
}

/** The audit has neither the tag nor a key. */
function auditNameOf({ id, runs, calls, waived }: Erasure): string {
  return `${id} runs=${runs} calls=${calls}${waived.length > 0 ? ' waivedUndos=true' : ''}`
}

/** A host matters only if a value of the erasure was on the disks. */
async function collectValues(parts: ErasureParts, scope: ErasureScope, guard: WriteGuard): Promise<void> {
  const needsHosts = await scope.notes.hadValuesOnDisks()
  for (const { kind, name, message } of await parts.collectValues(guard.signal))
    if (kind === 'store' || needsHosts)
      scope.leave({ kind, name, message: `It may still have large values. ${message}` })
}

async function forgetHistory(scope: ErasureScope, guard: WriteGuard): Promise<void> {
  const { engine, clock } = scope.parts.member
  if (engine.forgetHistory === undefined) return
  const { revision } = await engine.transact({ then: [] })
  await sleep(clock, watchesCatchUpMs, guard.signal)
  await engine.forgetHistory(revision).catch((error: unknown) => {
    if (!isCardumenError(error) || error.code === 'closed') throw error
    const message = `It may still have deleted values: ${error.message}. ${error.hint ?? ''}`.trim()
    scope.leave({ kind: 'history', name: 'the engine', message })
  })
}

/** The error does not name the tag, since it may be stored with the run that has asked for the erasure. */
function incompleteErasure(erasure: Erasure, left: readonly Leftover[]): IncompleteErasure {
  const lines = left.slice(0, namedInMessageMax).map(({ kind, name, message }) => `\n  ${name} (${kind}): ${message}`)
  const more = left.length > namedInMessageMax ? '\n  The field "left" names more.' : ''
  const error = new CardumenError('erasure-incomplete', `The erasure has left these:${lines.join('')}${more}`, {
    executed: 'unknown',
    hint: 'Deal with them, and repeat the erasure.',
  })
  return Object.assign(error, { left, erasure })
}
