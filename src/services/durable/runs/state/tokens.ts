/**
 * The tokens of a run (`../replay/token-text.ts`). An answer is a message, stored together with the mark that uses the token up.
 *
 *     durable/journal/"KEY"/token-ID    written with the record of the step that has created the token
 *
 * The row is among the pages of the journal and has their form, so every release removes it with its run.
 */
import { asRead, entriesBelow } from '../../../../kernel/engine-rows.ts'
import type { Engine, Entry, Operation } from '../../../../platform/engine.ts'
import { isCardumenError } from '../../../../base/cardumen-error.ts'
import type { WriteGuard } from '../../../../store/request.ts'
import { decodeRow, encodeRow } from '../../../../store/rows.ts'
import { type Token, tokenRefusal } from '../../replay/token-text.ts'
import type { RunChange } from './changes.ts'
import { type MessageParts, storeMessage } from './messages.ts'
import { journalPrefixOf, runIdOf, type StoredRun } from './rows.ts'

interface TokenRow {
  readonly kind: 'open' | 'used'
  readonly runId: string
}

export function tokenWriteOf(key: string, id: string, row: TokenRow): Operation {
  return { kind: 'put', key: tokenKeyOf(key, id), value: encodeRow([row]) }
}

/**
 * @param answer - its key lets a repeated attempt recognise its own write.
 * @throws CardumenError `callback-unknown`, `callback-used`, `callback-expired`, `run-ended`.
 */
export async function completeToken(
  parts: MessageParts,
  { id, runKey, expiresAtMs, messageName }: Token,
  answer: { readonly key: string; readonly bytes: Uint8Array },
  progress: WriteGuard,
  heldUntilMs: number,
): Promise<void> {
  const { engine, clock } = parts.member
  const use = async ({ row }: StoredRun): Promise<RunChange | Error> => {
    const entry = await engine.get(tokenKeyOf(runKey, id))
    const runId = runIdOf(row)
    if (entry === undefined || tokenRowOf(entry).runId !== runId) return tokenRefusal('callback-unknown')
    if (tokenRowOf(entry).kind === 'used') return tokenRefusal('callback-used')
    if (expiresAtMs <= clock.wallMs()) return tokenRefusal('callback-expired')
    return { conditions: [asRead(entry.key, entry)], then: [tokenWriteOf(runKey, id, { kind: 'used', runId })] }
  }
  // Check the token first: a caller without the secret must learn nothing, not even that the run's row is damaged.
  if ((await engine.get(tokenKeyOf(runKey, id))) === undefined) throw tokenRefusal('callback-unknown')
  await storeMessage(parts, runKey, { ...answer, name: messageName }, progress, { heldUntilMs, admit: use }).catch(
    (error: unknown) => {
      throw isCardumenError(error, 'run-unknown') ? tokenRefusal('callback-unknown') : error
    },
  )
}

/** The keys of the used tokens' rows, which `continueAs` deletes with the journal. */
export async function usedTokenKeys(engine: Engine, key: string): Promise<string[]> {
  const entries = await entriesBelow(engine, tokenKeyOf(key, ''))
  return entries.filter((entry) => tokenRowOf(entry).kind === 'used').map((entry) => entry.key)
}

function tokenKeyOf(key: string, id: string): string {
  return `${journalPrefixOf(key)}token-${id}`
}

function tokenRowOf(entry: Entry): Partial<TokenRow> {
  return (decodeRow(entry) as TokenRow[])[0] ?? {}
}
