/**
 * Checks linearizability (Herlihy & Wing, 1990): every operation appears to take effect at one moment between its
 * invocation and its return.
 *
 * Each object is checked separately, because a history is linearizable exactly when the part of each object is (the
 * locality of Herlihy & Wing; P-compositionality, Horn & Kroening, 2015). `point-search.ts` does the search, and
 * `shrink-part.ts` reduces a violation to a small part of the history. If the search reaches its limit, the verdict is
 * undecided; it is never a guess.
 */
import { checkOptionalNumber, checkOptionNames } from '../../base/option-checks.ts'
import { textOf } from './history-values.ts'
import type { Model } from './models/sequential-model.ts'
import { actorText, operationText, timelineText } from './operation-text.ts'
import type { Operation } from './history-operation.ts'
import { type Budget, type PointSearch, searchPoints } from './point-search.ts'
import { shrinkPart } from './shrink-part.ts'
import { held, undecided, type Verdict, type Violated } from './verdict.ts'

/** The number of configurations that one check may visit, over all objects. */
export const configurationsMax = 1_000_000
/** The number of configurations visited in the first look at each object. */
const firstLookConfigurations = 1_000
/** The number of additional configurations that shrinking a violation may visit. */
const shrinkConfigurationsMax = 1_000_000
/** The number of configurations that one search for the culprit may visit. */
const culpritConfigurationsMax = 200_000
/** How many operations of the longest valid order the report shows, counted from its end. */
const shownOrderMax = 12

const claim = 'linearizable'

/** Limits the search of a checker, and follows its progress. */
export interface CheckOptions {
  /** The number of configurations the check may visit; default 1,000,000. */
  readonly configurationsMax?: number
  /** Called after each object has been checked. */
  readonly onProgress?: (checkedOperations: number, operations: number) => void
}

/** Checks that each operation seems to happen at one moment between its invocation and its return. */
export function checkLinearizable(history: readonly Operation[], model: Model, options: CheckOptions = {}): Verdict {
  checkOptionNames('A check of a history', options, ['configurationsMax', 'onProgress'])
  checkOptionalNumber('configurationsMax', options.configurationsMax, { kind: 'count', allowsInfinity: true })
  const bound = options.configurationsMax ?? configurationsMax
  let open = [...objectsOf(history)]
  for (const [, operations] of open) {
    const unexplained = model.unexplained?.(operations)
    if (unexplained !== undefined) return unexplainedAlone(unexplained)
  }
  let checked = 0
  /** Searches the undecided objects again, with up to `ofEach` configurations for each. */
  const look = (budget: Budget, ofEach: number): Violated | undefined => {
    const stuck: typeof open = []
    for (const object of open) {
      const [, operations] = object
      const own = { configurations: Math.min(ofEach, budget.configurations) }
      budget.configurations -= own.configurations
      const search = own.configurations > 0 ? searchPoints(operations, model, own) : { kind: 'undecided' as const }
      budget.configurations += Math.max(0, own.configurations)
      if (search.kind === 'broken') return violationOf(search, operations, model)
      if (search.kind === 'undecided') stuck.push(object)
      else options.onProgress?.((checked += operations.length), history.length)
    }
    open = stuck
    return undefined
  }
  // All objects get short looks first, so that one hard object cannot hide a clear violation in another.
  const short: Budget = { configurations: bound }
  for (let ofEach = firstLookConfigurations; ofEach < bound && open.length > 0; ofEach *= 10) {
    const violation = look(short, ofEach)
    if (violation !== undefined) return violation
  }
  const violation = look({ configurations: bound }, bound)
  if (violation !== undefined) return violation
  const [hard] = open
  if (hard === undefined) return held
  return undecided(claim, `Not decided within ${bound} configurations; the search was at the object ${hard[0]}.`)
}

/**
 * Checks each object on its own after the search of the whole history was undecided. A violation in one object is a
 * violation of the whole. Uses at most as much work again as the first search.
 */
export function brokenAlone(
  history: readonly Operation[],
  options: CheckOptions,
  check: (object: readonly Operation[], options: CheckOptions) => Verdict,
): Violated | undefined {
  const objects = objectsOf(history)
  if (objects.size < 2) return undefined
  const ofEach = Math.ceil((options.configurationsMax ?? configurationsMax) / objects.size)
  for (const object of objects.values()) {
    const verdict = check(object, { configurationsMax: ofEach })
    if (verdict.holds === false) return verdict
  }
  return undefined
}

/** Groups the operations by key (as text). Failed operations did not happen and are left out. */
export function objectsOf(history: readonly Operation[]): ReadonlyMap<string, readonly Operation[]> {
  const happened = history.filter((each) => each.type !== 'fail')
  return Map.groupBy(happened, (each) => textOf(each.key))
}

type Broken = PointSearch & { readonly kind: 'broken' }

/** Reports an operation that is impossible on its own. It is already the smallest violation. */
function unexplainedAlone(culprit: Operation): Violated {
  const text = ['It returned a value that was never written:', '', ...timelineText([culprit], culprit)].join('\n')
  return { holds: false, claim, text, part: [culprit], culprit }
}

/**
 * Finds the culprit and shrinks the violation. A search that looks ahead proves the violation but may blame an earlier
 * operation, so the search is repeated without looking ahead.
 */
function violationOf(first: Broken, operations: readonly Operation[], model: Model): Violated {
  const budget: Budget = { configurations: shrinkConfigurationsMax }
  const whole = searchPoints(operations, model, { configurations: culpritConfigurationsMax }, false)
  if (whole.kind === 'broken') return shrunkOf(whole, operations, model, budget)
  let last = first
  const part = shrinkPart(operations, model, (smaller) => {
    const search = searchPoints(smaller, model, budget)
    if (search.kind === 'broken') last = search
    return search.kind === 'broken'
  })
  const exact = searchPoints(part, model, { configurations: culpritConfigurationsMax }, false)
  if (exact.kind === 'broken') return shrunkOf(exact, part, model, budget)
  return { holds: false, claim, text: textOfBroken(last, part), part, culprit: last.culprit }
}

function shrunkOf(first: Broken, operations: readonly Operation[], model: Model, budget: Budget): Violated {
  // Operations invoked after the culprit returned cannot be to blame. Operations in progress keep their results.
  const prefix = operations.filter((each) => each.invokedAt < (first.culprit.returnedAt ?? Infinity))
  let last = first
  const part = shrinkPart(prefix, model, (smaller) => {
    const search = searchPoints(smaller, model, budget, false)
    if (search.kind === 'broken') last = search
    return search.kind === 'broken'
  })
  const small = part.filter((each) => each.invokedAt < (last.culprit.returnedAt ?? Infinity))
  return { holds: false, claim, text: textOfBroken(last, small), part: small, culprit: last.culprit }
}

function textOfBroken({ culprit, order, state }: Broken, part: readonly Operation[]): string {
  const shown = order.slice(-shownOrderMax).map(operationText)
  return [
    `No order of these operations explains what they returned (${part.length} of the history):`,
    '',
    ...timelineText(part, culprit),
    '',
    `The longest order that fits: ${order.length > shownOrderMax ? '… ' : ''}${shown.join(', ') || 'none'}.`,
    `After it the object is ${state.trimEnd() === '' ? 'empty' : state.trimEnd().replaceAll('\n', ', ')}, and ${operationText(culprit)} of ${actorText(culprit)} has no place.`,
  ].join('\n')
}
