/**
 * `step.map`, which runs one ordinary step for each item of a list, with a limit on how many are pending at a time.
 *
 * The next item is asked for when an outcome is delivered, and a replay delivers them in the same order. Each step is
 * named after its index, so its key does not depend on that order or on the concurrency.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkNumber, type Refusal } from '../../base/option-checks.ts'
import { adviceFor } from '../model/foreign-names.ts'
import { checkOptions } from '../model/job-options.ts'
import { entriesMax } from '../model/journal.ts'
import { bodySourceKey, type StepContext, type StepMapOptions, type StepOptions, type WithSource } from './step.ts'

const hints = adviceFor('stepOptions')
const concurrencyDefault = 10
/** The limit exists because every turn of the replayer looks at all pending steps. */
const concurrencyMax = 1_000

export interface Mapper {
  /** How many steps the function has asked for. Unlike the length of the journal, this is the same in a replay. */
  readonly askedCount: number
  readonly invalid: Refusal
  /** @throws CardumenError if no step could have this name or these options. */
  askerOf(lastName: string, options: StepOptions): (name: string, body: WithSource) => Promise<unknown>
}

export function itemStepName(name: string, index: number): string {
  return `${name}.${index}`
}

/** @throws CardumenError at once, if an argument is not valid. */
export function mapSteps<Item>(
  mapper: Mapper,
  name: string,
  source: Iterable<Item>,
  body: (item: Item, context: StepContext, index: number) => unknown,
  options: StepMapOptions,
): Promise<unknown[]> {
  const { invalid } = mapper
  if (Object(source) !== source || typeof source[Symbol.iterator] !== 'function')
    throw invalid('The list of items', `of type ${typeof source}`, 'an array or another iterable')
  if (typeof body !== 'function') throw invalid('The body', `of type ${typeof body}`, 'a function')
  checkOptions(
    options,
    [
      'concurrency',
      'attempts',
      'backoff',
      'timeoutMs',
      'once',
      'repeatable',
      'cancellable',
      'undo',
      'undoUnknown',
      'undoOptions',
    ],
    invalid,
    hints,
  )
  const { concurrency = concurrencyDefault, ...stepOptions } = options
  checkNumber('concurrency', concurrency, { kind: 'count', least: 1, most: concurrencyMax }, invalid)
  const itemsMax = Math.floor((entriesMax - 1 - mapper.askedCount) / (stepOptions.once === true ? 2 : 1))
  const items: Item[] = []
  for (const item of source) {
    items.push(item)
    if (items.length > itemsMax) throw tooMany(name, itemsMax)
  }
  const ask = mapper.askerOf(itemStepName(name, Math.max(0, items.length - 1)), stepOptions)

  const results: unknown[] = Array.from({ length: items.length })
  const errors: unknown[] = []
  let next = 0
  const work = async (): Promise<void> => {
    while (next < items.length && errors.length === 0) {
      const index = next++
      const run: WithSource = (context) => body(items[index] as Item, context, index)
      try {
        run[bodySourceKey] = [items[index]]
        results[index] = await ask(itemStepName(name, index), run)
      } catch (error) {
        errors.push(error)
      }
    }
  }
  return Promise.all(Array.from({ length: Math.min(concurrency, items.length) }, work)).then(() => {
    if (errors.length === 0) return results
    throw errors[0]
  })
}

function tooMany(name: string, itemsMax: number): CardumenError {
  return new CardumenError(
    'too-large',
    `step.map "${name}" has more than the ${itemsMax} items that its run can record.`,
    {
      hint: 'Let each item be a batch, or give parts of the list to children with step.call.',
    },
  )
}
