/**
 * Tracks which kinds of calls, messages, timers and outcomes occurred during a search, and which did not. A model in
 * which nothing happens violates no invariant, but proves nothing.
 *
 * The possible kinds are those of the calls the model plans, those the machine sent, set or reported, and those listed
 * in the model's `kinds`.
 */
import { kindOf } from './choices.ts'
import type { AnyModel, OccurrenceName } from './exploration.ts'

const occurrenceNames: readonly OccurrenceName[] = ['call', 'message', 'timer', 'outcome']
type Kinds = Readonly<Record<OccurrenceName, Set<string>>>

export class Occurrences {
  readonly #possible = noKinds()
  readonly #met = noKinds()

  constructor({ kinds = {}, calls }: AnyModel) {
    for (const name of occurrenceNames) for (const kind of kinds[name] ?? []) this.#possible[name].add(kind)
    for (const { call } of calls) this.onPossible('call', call)
  }

  onPossible(name: OccurrenceName, value: unknown): void {
    this.#possible[name].add(kindOf(value))
  }

  onMet(name: OccurrenceName, value: unknown): void {
    this.#met[name].add(kindOf(value))
  }

  /**
   * What never occurred, such as `message ACK` or `timer resend`; `any call` if there was no call at all, and so on.
   */
  get never(): readonly string[] {
    const hasEffect = occurrenceNames.some((name) => name !== 'call' && this.#met[name].size > 0)
    return occurrenceNames.flatMap((name) => {
      const missing = [...this.#possible[name]].filter((kind) => !this.#met[name].has(kind))
      if (missing.length > 0) return missing.map((kind) => `${name} ${kind}`)
      const isEmpty = this.#met[name].size === 0 && !hasEffect
      return isEmpty ? [`any ${name}`] : []
    })
  }
}

function noKinds(): Kinds {
  return { call: new Set(), message: new Set(), timer: new Set(), outcome: new Set() }
}
