/**
 * The service of the scenario `calls`: its contract, and handlers that record each execution and each corrupted body.
 *
 * Variants with a planted fault show that the checkers find it.
 */
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { bytes, objectOf, text, wholeNumber } from '../../kernel/schemas.ts'
import { defineService, type Handlers } from '../../kernel/service.ts'
import type { System } from '../../system/system.ts'
import { textHash } from '../../simulator/digest.ts'
import { ExecutionLedger } from '../compute/execution-ledger.ts'

const nameCharactersMax = 100
const bodyBytesMax = 1_048_576
const itemsMax = 1_000
const delayMsMax = 60_000

const order = objectOf({ call: text(nameCharactersMax), delayMs: wholeNumber(delayMsMax), body: bytes(bodyBytesMax) })
/** The answer's body has the size of the order's but different content. */
const answer = objectOf({ call: text(nameCharactersMax), body: bytes(bodyBytesMax) })
const streamed = objectOf({
  call: text(nameCharactersMax),
  items: wholeNumber(itemsMax),
  delayMs: wholeNumber(delayMsMax),
})
const item = objectOf({ call: text(nameCharactersMax), number: wholeNumber(itemsMax) })

export const Tally = defineService('tally', {
  append: { input: order, output: answer },
  look: { input: order, output: answer, idempotent: true },
  fail: { input: order, output: answer },
  count: { input: streamed, output: item, stream: true },
})

/** Faults planted in the service; `right` has none. */
export type TallyVariant = 'right' | 'runs-twice' | 'wrong-answer' | 'skips-item' | 'never-answers' | 'mixes-bodies'

/** The owner for the content of an answer's body. */
export function answerTo(call: string): string {
  return `the answer to ${call}`
}

export function tallyHandlers(
  system: System,
  ledger: ExecutionLedger,
  corrupted: string[],
  variant: TallyVariant,
): Handlers<(typeof Tally)['operations']> {
  const run = async ({ call, delayMs, body }: { call: string; delayMs: number; body: Uint8Array }) => {
    ledger.note(call)
    if (!isContentOf(call, body)) corrupted.push(call)
    if (delayMs > 0) await system.sleep(delayMs)
    return { call, body: contentOf(variant === 'mixes-bodies' ? call : answerTo(call), body.length) }
  }
  return {
    append: async (input) => {
      if (variant === 'runs-twice') ledger.note(input.call)
      if (variant === 'never-answers') await new Promise<never>(() => undefined)
      return run(input)
    },
    look: async (input) => ({ ...(await run(input)), ...(variant === 'wrong-answer' && { call: 'another' }) }),
    fail: async (input) => {
      await run(input)
      // An error thrown by a handler may claim that nothing ran; that claim is not about this call.
      if (input.body.length % 2 === 0) throw new CardumenError('option-invalid', 'no', { executed: 'no' })
      throw new RangeError('no')
    },
    count: async function* ({ call, items, delayMs }) {
      ledger.note(call)
      for (let number = 0; number < items; number++) {
        if (variant === 'skips-item' && number === 2) continue
        yield { call, number }
        if (delayMs > 0) await system.sleep(delayMs)
      }
    },
  }
}

/**
 * An odd number with well-distributed bits, so that neighbouring words differ in all bytes (Knuth's multiplicative
 * hashing).
 */
const step = 0x9e3779b1

/**
 * Creates message bodies whose every word depends on their owner, so that lost, duplicated or mixed-up bytes are
 * detected even if the length is right.
 */
export function contentOf(owner: string, sizeBytes: number): Uint8Array {
  const words = new Uint32Array(Math.ceil(sizeBytes / 4))
  let word = textHash(owner)
  for (let index = 0; index < words.length; index++) {
    words[index] = word
    word = (word + step) | 0
  }
  return new Uint8Array(words.buffer, 0, sizeBytes)
}

export function isContentOf(owner: string, body: Uint8Array): boolean {
  const words = new Uint32Array(Math.ceil(body.length / 4))
  new Uint8Array(words.buffer).set(body)
  const expected = new Uint32Array(contentOf(owner, words.length * 4).buffer)
  const whole = Math.floor(body.length / 4)
  for (let index = 0; index < whole; index++) if (words[index] !== expected[index]) return false
  const rest = body.subarray(whole * 4)
  return equalBytes(rest, new Uint8Array(expected.buffer, whole * 4, rest.length))
}
