/**
 * The canonical form of a global state, which is equal for equal states: a 64-bit hash, or a whole text in exact mode.
 *
 * A state is treated as a bag of parts (members, messages, history and faults used), and the hashes of the parts are
 * added. Unchanged parts therefore cost nothing, and the order in which messages were sent does not matter. With
 * interchangeable members, the form is the smallest over all their permutations. This merges up to n! states into one
 * but takes n! times the work for each changed part.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { MemberId } from '../../base/identifiers.ts'
import { bagText, canonicalText, type Wording } from './canonical-text.ts'
import type { AnyModel } from './exploration.ts'
import type { AnyFlight, AnyGlobal, AnyMember, Part, Recorded, Spent } from './global-state.ts'

export interface CanonicalForm {
  readonly low: number
  readonly high: number
  /** The whole text in exact mode, otherwise empty. */
  readonly text: string
}

/** The largest number of interchangeable members; 5 have 120 permutations. */
export const symmetricMax = 5

export class CanonicalForms {
  readonly #wordings: readonly Wording[]
  readonly #isExact: boolean
  readonly #isOrdered: boolean
  readonly #hasClock: boolean

  constructor(model: AnyModel, isExact: boolean) {
    const isSorted = model.collections !== 'as-inserted'
    this.#wordings = renamings(model).map((renamed) => ({ renamed, isSorted }))
    this.#isExact = isExact
    this.#isOrdered = model.links === 'ordered'
    this.#hasClock = model.time === 'by-timers'
  }

  of(global: AnyGlobal): CanonicalForm {
    let least = this.#under(global, 0)
    for (let permutation = 1; permutation < this.#wordings.length; permutation++) {
      const form = this.#under(global, permutation)
      if (isBefore(form, least)) least = form
    }
    return least
  }

  #under(global: AnyGlobal, permutation: number): CanonicalForm {
    const bag = new Bag()
    for (const member of global.members) bag.add(this.#member(member, permutation))
    const { inFlight } = global
    inFlight.forEach((flight, index) => bag.add(this.#flight(flight, permutation), this.#placeOf(inFlight, index)))
    bag.add(this.#history(global.history, permutation))
    bag.add(this.#spent(global.spent, permutation))
    return bag.form()
  }

  #member(member: AnyMember, permutation: number): CanonicalForm {
    return this.#form(member, permutation, (wording) => {
      const { address, state, timers, records, outbox, calls, nowMs } = member
      const armed = timers.map(({ timer, dueAtMs }) => (this.#hasClock ? [timer, dueAtMs] : timer))
      const waits = outbox.map((output) => (output.kind === 'send' ? [output.to, output.message] : output))
      const waiting = calls.map(({ call, endsWithLife }) => [call, endsWithLife])
      const texts = [address, state, records, waits, nowMs].map((each) => canonicalText(each, wording))
      return `m${texts.join('')}${bagText(armed, wording)}${bagText(waiting, wording)}`
    })
  }

  #flight(flight: AnyFlight, permutation: number): CanonicalForm {
    const { from, to, message } = flight
    return this.#form(flight, permutation, (wording) => `f${canonicalText([from, to, message], wording)}`)
  }

  #history(history: Recorded<unknown>, permutation: number): CanonicalForm {
    return this.#form(history, permutation, (wording) => `h${canonicalText(history.value, wording)}`)
  }

  #spent(spent: Spent, permutation: number): CanonicalForm {
    const { losses, duplicates, crashes, timerFirings, persistFailures } = spent
    return this.#form(spent, permutation, () =>
      ['s', losses, duplicates, crashes, timerFirings, persistFailures].join(),
    )
  }

  #form(part: Part, permutation: number, textOf: (wording: Wording) => string): CanonicalForm {
    const known = part.forms[permutation]
    if (known !== undefined) return known
    const wording = this.#wordings[permutation] ?? { renamed: undefined, isSorted: true }
    const text = textOf(wording)
    const { low, high } = hash64(text)
    const form = { low, high, text: this.#isExact ? text : '' }
    part.forms[permutation] = form
    return form
  }

  /** The number of earlier messages on the same link; 0 if links do not keep order. */
  #placeOf(inFlight: readonly AnyFlight[], index: number): number {
    if (!this.#isOrdered) return 0
    const flight = inFlight[index]
    let place = 0
    for (let before = 0; before < index; before++) {
      const other = inFlight[before]
      if (other?.from === flight?.from && other?.to === flight?.to) place++
    }
    return place
  }
}

/** Adds hashes, so that the order of the parts does not matter but their number does. */
class Bag {
  #low = 0
  #high = 0
  readonly #texts: string[] = []

  add({ low, high, text }: CanonicalForm, place = 0): void {
    this.#low = (this.#low + spread(low + Math.imul(place, 0x3c6ef372))) | 0
    this.#high = (this.#high + spread(high ^ Math.imul(place, 0x1b873593) ^ 0x5bf03635)) | 0
    if (text !== '') this.#texts.push(`${place}@${text}`)
  }

  form(): CanonicalForm {
    return { low: this.#low, high: this.#high, text: this.#texts.length === 0 ? '' : this.#texts.sort().join('|') }
  }
}

function isBefore(left: CanonicalForm, right: CanonicalForm): boolean {
  if (left.text !== right.text) return left.text < right.text
  return left.high === right.high ? left.low < right.low : left.high < right.high
}

/** Returns one renaming for each permutation of the interchangeable members. The first renames nothing. */
function renamings({ symmetric = [], members }: AnyModel): (ReadonlyMap<string, string> | undefined)[] {
  const isKnown = symmetric.every((name) => members.includes(name))
  if (symmetric.length > symmetricMax || !isKnown) {
    throw new CardumenError('option-invalid', `At most ${symmetricMax} members of a model can be interchangeable.`)
  }
  if (symmetric.length < 2) return [undefined]
  return permutationsOf(symmetric).map((order, index) =>
    index === 0 ? undefined : new Map(symmetric.map((name, place) => [name, order[place] ?? name])),
  )
}

/** Returns all permutations, starting with the given order. */
function permutationsOf(names: readonly MemberId[]): MemberId[][] {
  if (names.length === 0) return [[]]
  return names.flatMap((first) =>
    permutationsOf(names.filter((name) => name !== first)).map((rest) => [first, ...rest]),
  )
}

/**
 * A 64-bit hash of a text, as two 32-bit numbers that are computed differently.
 *
 * If the hash behaves like a random one, the chance that any two of a million states collide is about one in 37 million
 * (the birthday bound, n² / 2^65). It is not a cryptographic hash.
 */
export function hash64(text: string): Omit<CanonicalForm, 'text'> {
  let low = 0x2545f491
  let high = 0x9e3779b9
  for (let index = 0; index < text.length; index++) {
    const unit = text.charCodeAt(index)
    low = Math.imul(low ^ unit, 0x2c9277b5)
    low = (low << 13) | (low >>> 19)
    high = Math.imul(high ^ unit, 0x5f356495)
    high ^= high >>> 15
  }
  return { low: spread(low ^ text.length), high: spread(high + text.length) }
}

/**
 * Mixes a number so that each input bit affects every output bit (constants from the hash prospector, Wellons, 2018).
 */
function spread(value: number): number {
  let mixed = Math.imul(value ^ (value >>> 16), 0x21f0aaad)
  mixed = Math.imul(mixed ^ (mixed >>> 15), 0x735a2d97)
  return mixed ^ (mixed >>> 15)
}
