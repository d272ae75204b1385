/**
 * Implements `runs.completeToken`, with which a webhook answers a waiting run. A *token* is a secret that the run has
 * created with `step.createToken()`, and that can be used once (`../../replay/values/token-text.ts`). The answer is
 * stored as a message to the run, in the same transaction that marks the token as used. The token's state is here:
 *
 *     journal/token-ID    a part of the run, written with the record of the step that has created the token
 *
 * Only the run has the schema for the answer. If it refuses the answer, it opens the token again. So a second,
 * different answer waits briefly for that check. If the check does not come in time, the answer is stored as a *spare*,
 * since its sender may never try again. It counts only if the first is refused.
 */
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { RunPart } from '../../../platform/run-store.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { decodeRow } from '../../../core/store/row-formats.ts'
import { type Token, tokenRefusal } from '../../replay/values/token-text.ts'
import { changeOfRun, partUnchanged, type RunChange, together } from '../state/run-transactions.ts'
import { type MessageParts, storeMessage } from './inbox-messages.ts'
import { runsMovedFrom } from '../state/moved-runs.ts'
import { partsBelow, readPart, rowOfPart, tokenPrefix, type TokenRow, tokenWriteOf } from '../state/run-parts.ts'
import { runIdOf, type StoredRun } from '../state/rows.ts'

const pollMs = 100
const awaitsVerdict = new CardumenError('try-again', 'The run has not checked the earlier answer yet.')

/**
 * @param answer - its key lets a repeated attempt recognise its own write.
 * @throws CardumenError `callback-unknown`, `callback-used`, `callback-expired`, `run-ended`.
 */
export async function completeToken(
  parts: MessageParts,
  token: Token,
  answer: { readonly key: string; readonly bytes: Uint8Array },
  progress: WriteGuard,
  heldUntilMs: number,
): Promise<'stored' | 'spare'> {
  const { engine, clock, crypto } = parts.member
  const { id, expiresAtMs, messageName } = token
  // Check the token first: a caller without the secret must learn nothing, not even that the run's row is damaged.
  const runKey = await keyOfRunWith(engine, token)
  const digest = crypto.sha256(answer.bytes).toHex()
  let isSpare = false
  const use = async ({ row }: StoredRun): Promise<RunChange | Error> => {
    const part = await readPart(engine, runKey, tokenPrefix + id)
    const runId = runIdOf(row)
    if (part === undefined || tokenRowOf(runKey, part).runId !== runId) return tokenRefusal('callback-unknown')
    const { kind, unchecked = digest } = tokenRowOf(runKey, part)
    if (kind === 'used' && unchecked === digest) return tokenRefusal('callback-used')
    if (kind === 'used' && !isSpare) return awaitsVerdict
    if (expiresAtMs <= clock.wallMs()) return tokenRefusal('callback-expired')
    const used = changeOfRun({ key: runKey, parts: [tokenWriteOf(id, { kind: 'used', runId, unchecked: digest })] })
    return together(partUnchanged(runKey, part.name, part), used)
  }
  for (;;) {
    // A spare has a receipt of its own, so that a repeated attempt does not take it for the answer that counts.
    const message = { key: isSpare ? `${answer.key} spare` : answer.key, name: messageName, bytes: answer.bytes }
    try {
      await storeMessage(parts, runKey, message, progress, { heldUntilMs, admit: use })
      return isSpare ? 'spare' : 'stored'
    } catch (error) {
      if (error !== awaitsVerdict)
        throw isCardumenError(error, 'run-unknown') ? tokenRefusal('callback-unknown') : error
    }
    isSpare = clock.now() >= heldUntilMs
    if (!isSpare) await sleep(clock, pollMs, progress.signal)
  }
}

/** A run that was retried after it had moved aside has its former key in its tokens. */
async function keyOfRunWith(engine: Engine, { id, runKey }: Token): Promise<string> {
  const hasToken = async (key: string): Promise<boolean> =>
    (await readPart(engine, key, tokenPrefix + id)) !== undefined
  if (await hasToken(runKey)) return runKey
  for await (const moved of runsMovedFrom(engine, runKey))
    for (const { key, row } of moved) if (row.keepsMessages && row.hasTokens && (await hasToken(key))) return key
  throw tokenRefusal('callback-unknown')
}

/** The parts of the used tokens, which `continueAs` deletes with the journal. */
export async function usedTokenParts(engine: Engine, key: string): Promise<string[]> {
  const parts = await partsBelow(engine, key, tokenPrefix)
  return parts.flatMap((part) => {
    const { kind, unchecked } = tokenRowOf(key, part)
    return kind === 'used' && unchecked === undefined ? part.name : []
  })
}

export function isOpenToken(key: string, part: RunPart): boolean {
  return part.name.startsWith(tokenPrefix) && tokenRowOf(key, part).kind === 'open'
}

function tokenRowOf(key: string, part: RunPart): Partial<TokenRow> {
  return (decodeRow(rowOfPart(key, part)) as TokenRow[])[0] ?? {}
}
