/**
 * `startMany`, which starts one run for each item of an iterable. It reads the items no faster than their runs are
 * stored, so a long or endless source does not fill the memory.
 */
import { CardumenError, invalidOption, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { holdSource } from '../../base/held-source.ts'

/**
 * Starts are made in batches of this size. Two are in progress at a time: one is encoded while the engine commits the
 * other.
 */
const startsPerWave = 512

/** What `startMany` has done. */
export interface StartedMany {
  /** The runs that it has created. */
  readonly started: number
  /** The items whose key already had a run. */
  readonly existing: number
}

export async function startMany<Target extends { readonly options: object }>(
  runs: { start(target: Target, args: readonly unknown[]): Promise<{ readonly isNew: boolean }> },
  target: Target,
  items: Iterable<unknown> | AsyncIterable<unknown>,
  optionsOf?: (item: unknown, index: number) => object,
): Promise<StartedMany> {
  const source: unknown = items
  if (typeof source !== 'object' || source === null || !(Symbol.iterator in source || Symbol.asyncIterator in source))
    throw new CardumenError('option-invalid', 'startMany needs an array or another iterable of items.')
  if (optionsOf !== undefined && typeof optionsOf !== 'function')
    throw invalidOption('The second argument of startMany', typeof optionsOf, 'a function that returns options')
  const held = holdSource(items, { subject: 'The source of startMany', isShareable: true }).source
  const counts = { started: 0, existing: 0 }
  let failure: { readonly index: number; readonly error: unknown } | undefined
  let earlier: Promise<unknown> | undefined
  let wave: Promise<unknown>[] = []
  let count = 0
  /** Returns a promise when the source must wait. */
  const add = (item: unknown): Promise<unknown> | undefined => {
    const index = count++
    const own =
      optionsOf === undefined ? target : { ...target, options: { ...target.options, ...optionsOf(item, index) } }
    const stored = runs.start(own, [item]).then(
      ({ isNew }) => counts[isNew ? 'started' : 'existing']++,
      (error: unknown) => (failure = failure !== undefined && failure.index < index ? failure : { index, error }),
    )
    if (wave.push(stored) < startsPerWave) return undefined
    const awaited = earlier
    earlier = Promise.all(wave)
    wave = []
    return awaited
  }
  try {
    // Starts share a commit only if nothing is awaited between them.
    if (Symbol.asyncIterator in held) {
      for await (const item of held) {
        await add(item)
        if (failure !== undefined) break
      }
    } else {
      for (const item of held) {
        const room = add(item)
        if (room !== undefined) await room
        if (failure !== undefined) break
      }
    }
  } finally {
    await Promise.all([earlier, ...wave])
  }
  if (failure === undefined) return counts
  const { index, error } = failure
  if (!isCardumenError(error)) throw error
  const message = `startMany stopped at the item with index ${index}; those before it are stored, and some after it may be. ${error.message}`
  throw restated(error, { message, ...(counts.started > 0 && { executed: 'unknown' }) })
}
