/** Generates what an application does in a week, as plain data. The same seed gives the same calendar. */
import { type Random, seededRandom } from '../../src/base/random.ts'
import { fc } from '../support/seeded-properties.ts'
import { editedIn, type Trial, trials } from '../workflows/trials.ts'

export const minuteMs = 60_000
export const hourMs = 60 * minuteMs

/** How a start or a message reaches the system. The last two are staged. */
export type Route = 'direct' | 'transaction' | 'sql'

export const runControls = ['none', 'cancel', 'cancel by force', 'deadline', 'retry', 'delete', 'queue pause'] as const
export type RunControl = (typeof runControls)[number]

export interface Edit {
  readonly article: string
  readonly version: number
  readonly route: Route
  readonly isLarge: boolean
  readonly isFlaky: boolean
}

export type Happening =
  /** A generated workflow, with the messages that it waits for. */
  | { readonly kind: 'workflow'; readonly key: string; readonly trial: number; readonly route: Route }
  /** Jobs of an ordered queue. Neighbours with the same staged route share a transaction. */
  | { readonly kind: 'edits'; readonly edits: readonly Edit[] }
  /** Many starts in one transaction. */
  | {
      readonly kind: 'bulk'
      readonly key: string
      readonly count: number
      readonly route: Route
      readonly end: BulkEnd
    }
  /** A workflow that meets a control while it sleeps. */
  | { readonly kind: 'order'; readonly key: string; readonly route: Route; readonly control: RunControl }
  | { readonly kind: 'work pause' | 'kill -9' }

/** `cancelled`: a control follows the commit at once. */
type BulkEnd = 'committed' | 'rolled back' | 'cancelled'

export interface Calendar {
  readonly trials: readonly Trial[]
  /** Oldest first. */
  readonly entries: readonly { readonly atMs: number; readonly happening: Happening }[]
  readonly durationMs: number
}

const happeningsPerHour = 12
const routes: readonly Route[] = ['direct', 'transaction', 'sql']
const articles = ['a', 'b', 'c']

export async function calendarOf(seed: number, hours: number): Promise<Calendar> {
  const random = seededRandom(seed)
  const drawn = await fc.sample(fc.noBias(trials), { seed, numRuns: Math.min(hours, 60) + 6 })
  // The code of a work stays the same throughout the week.
  const steady = drawn
    .filter(({ program }) => editedIn(program)?.edit !== 'random')
    .map(({ program, attempts }) => ({ program, attempts, incidents: [] }))
  const durationMs = hours * hourMs
  const times = Array.from({ length: hours * happeningsPerHour }, () => random.below(durationMs))
  const drawer = new Drawer(random, steady.length)
  const entries = times.sort((left, right) => left - right).map((atMs) => ({ atMs, happening: drawer.next() }))
  return { trials: steady, entries, durationMs }
}

class Drawer {
  readonly #random: Random
  readonly #trialCount: number
  #count = 0
  #version = 0

  constructor(random: Random, trialCount: number) {
    this.#random = random
    this.#trialCount = trialCount
  }

  next(): Happening {
    const random = this.#random
    const number = this.#count++
    const route = this.#oneOf(routes)
    const share = random.below(100)
    if (share < 45) return { kind: 'workflow', key: `flow-${number}`, trial: random.below(this.#trialCount), route }
    if (share < 65) return { kind: 'edits', edits: Array.from({ length: 1 + random.below(6) }, () => this.#edit()) }
    if (share < 90) return { kind: 'order', key: `order-${number}`, route, control: this.#oneOf(runControls) }
    if (share < 96) {
      const end = this.#oneOf<BulkEnd>(['committed', 'committed', 'rolled back', 'cancelled'])
      const staged = route === 'direct' ? 'sql' : route
      return { kind: 'bulk', key: `bulk-${number}`, count: 1 + random.below(80), route: staged, end }
    }
    return { kind: share < 97 ? 'work pause' : 'kill -9' }
  }

  #edit(): Edit {
    const [isLarge, isFlaky] = [this.#random.below(6) === 0, this.#random.below(8) === 0]
    return { article: this.#oneOf(articles), version: this.#version++, route: this.#oneOf(routes), isLarge, isFlaky }
  }

  #oneOf<Choice>(choices: readonly Choice[]): Choice {
    return choices[this.#random.below(choices.length)] as Choice
  }
}
