/**
 * Moves a journal with owed undos to a run of its own, when a new run or a `step.continueAs` needs its place.
 *
 * The copy counts as being removed until the commit that drops the original, so exactly one of the two owes at any time.
 * Its key and its pages depend only on the original, so several members may copy at once.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { toHex } from '../../../../base/bytes.ts'
import { recoverWith } from '../../../../base/cardumen-error.ts'
import { toUtf8 } from '../../../../base/text.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { encodeRow } from '../../../../store/rows.ts'
import type { StoredValue } from '../../../contents/interface.ts'
import type { Values } from '../../../contents/client.ts'
import { changeOfRun, noChange, reservedRow, type RunChange, startOf } from '../state/changes.ts'
import { putOf } from '../state/facts.ts'
import { encodePage } from '../state/journal-page.ts'
import { generationPartOf, holderKeyOf, journalParts, pagePartOf } from '../state/parts.ts'
import {
  type EndedState,
  journalIdOf,
  readRun,
  type RunRow,
  type StoredEntry,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'

const keptCharactersMax = 200
const hashBytes = 6

type Run = Pick<StoredRun, 'key' | 'row'>

export function movedKeyOf(run: Run): string {
  const hash = toHex(sha256(toUtf8(`${run.key} ${journalIdOf(run)}`)).subarray(0, hashBytes))
  return `${run.key.slice(0, keptCharactersMax).toWellFormed()}~owed-${hash}`
}

/** Copies an ended run, and resolves to the change that completes the move. */
export async function moveOf(
  stores: { readonly engine: Engine; readonly contents: Values },
  run: Run,
  nowMs: number,
): Promise<RunChange> {
  const { engine, contents } = stores
  const key = movedKeyOf(run)
  const held = async (value: StoredValue): Promise<StoredValue> => {
    const bytes = await contents.load(value).catch(recoverWith(undefined, 'content-missing'))
    return bytes === undefined ? value : await contents.store(bytes, holderKeyOf(key))
  }
  const { parent, continuation, movedFrom = run.key } = run.row
  const { trigger: _, ...fields } = run.row
  const state = run.row.state as EndedState
  const row: RunRow = {
    ...fields,
    movedFrom,
    input: await held(fields.input),
    state: { ...state, value: await held(state.value) },
    continuation: continuation && { ...continuation, input: await held(continuation.input) },
    parent: parent && { ...parent, awaits: false },
    hasOutput: undefined,
  }
  const empty = { ...row, input: new Uint8Array(0), pages: 0, owedUndos: undefined }
  await engine.transact(startOf(key, reservedRow(empty, nowMs)))
  const reserved = await readRun(engine, key)
  if (reserved === undefined) return await moveOf(stores, run, nowMs)
  if (reserved.row.isBeingRemoved !== true) return noChange
  const ifVersion = reserved.version
  const copyPages = async (): Promise<void> => {
    let page = 0
    for await (const entries of journalParts(engine, run.key, run.row)) {
      if (page === row.pages) return
      const copies: StoredEntry[] = []
      for (const entry of entries) copies.push('value' in entry ? { ...entry, value: await held(entry.value) } : entry)
      await engine.transact(
        changeOfRun({ key, ifVersion, parts: [{ name: pagePartOf(page++), value: encodePage(copies) }] }),
      )
    }
  }
  // With a damaged journal the undos cannot be repeated, but the row still names them.
  await copyPages().catch(unlessUnreadable)
  const parts = continuation && [{ name: generationPartOf(continuation.generation), value: encodeRow([]) }]
  return changeOfRun({ key, ifVersion, put: putOf(row), parts })
}
