/**
 * The times and random values of one *stretch*: the code that a durable function runs between one step's outcome and
 * the next. They are recorded so that a replay of that code gets the same values (`function-readings.ts`).
 *
 * Each method takes the real value, and returns the one that the function gets. That is the real one, unless an earlier
 * execution has recorded another at this position. Each source counts its own calls, so a logger that reads the time
 * does not shift the random ids.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { type Random, seededRandom } from '../../../base/random.ts'
import { toUtf8 } from '../../../base/text.ts'
import type { StretchRecord, TimeRecord } from '../../model/journal.ts'

/** A stretch records this many values of each source. */
export const readingsMax = 100
/**
 * A replay that reads the time more often than was recorded gets the last time again, but only for this long. The code
 * may be waiting for the time to change.
 */
const standstillMs = 1_000

export class Stretch {
  /** Whether the journal lacks some of its values. */
  isChanged = false
  readonly #after: string
  readonly #times: Times<number>
  readonly #instants: Times<string>
  readonly #numbers: number[]
  readonly #uuids: string[]
  #numberCount = 0
  #uuidCount = 0
  #generators: readonly [Random, Random] | undefined

  /** @param passedAtMs - set if an earlier execution has got past the stretch. It stands in for a time that was not recorded. */
  constructor({ after, times, instants, numbers = [], uuids = [] }: StretchRecord, passedAtMs?: number) {
    const atMs = passedAtMs === undefined ? undefined : Math.floor(passedAtMs)
    const onChange = (): void => void (this.isChanged = true)
    this.#after = after
    this.#times = new Times(times ?? (atMs === undefined ? [] : [[atMs, 0]]), onChange)
    this.#instants = new Times(instants ?? (atMs === undefined ? [] : [[`${atMs}000000`, 0]]), onChange)
    this.#numbers = [...numbers]
    this.#uuids = [...uuids]
  }

  get record(): StretchRecord {
    const [times, instants] = [this.#times.record, this.#instants.record]
    return {
      after: this.#after,
      ...(times.length > 0 && { times }),
      ...(instants.length > 0 && { instants }),
      ...(this.#numbers.length > 0 && { numbers: [...this.#numbers] }),
      ...(this.#uuids.length > 0 && { uuids: [...this.#uuids] }),
    }
  }

  timeMs(realMs: number): number {
    return this.#times.read(realMs, realMs)
  }

  timeNs(realNs: bigint): bigint {
    return BigInt(this.#instants.read(String(realNs), Number(realNs / 1_000_000n)))
  }

  /**
   * After `readingsMax` numbers, further ones are derived from the recorded ones. Replays rely on how, so that must not
   * change.
   */
  number(real: number): number {
    if (this.#numberCount < readingsMax) return this.#take(this.#numbers, this.#numberCount++, real)
    const [first = 0, second = 0] = this.#numbers
    const [high, low] = (this.#generators ??= [seededRandom(first * 2 ** 32), seededRandom(second * 2 ** 32)])
    return (high.below(2 ** 26) * 2 ** 27 + low.below(2 ** 27)) / 2 ** 53
  }

  /** Likewise. Nothing but the recorded ids can predict the further ones. */
  uuid(real: string): string {
    const index = this.#uuidCount++
    if (index < readingsMax) return this.#take(this.#uuids, index, real)
    const hex = sha256(toUtf8(`${this.#uuids[0]} ${this.#uuids[1]} ${this.#uuids[2]} ${index}`)).toHex()
    const variant = '89ab'.charAt(Number.parseInt(hex.charAt(16), 16) % 4)
    return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20, 32)}`
  }

  #take<Value>(values: Value[], index: number, real: Value): Value {
    if (index === values.length) {
      values.push(real)
      this.isChanged = true
    }
    return values[index] as Value
  }
}

/**
 * The readings of one clock. After `readingsMax`, each new time replaces the last, so a replay still ends at the
 * latest.
 */
class Times<Time> {
  readonly #times: [time: Time, count: number][]
  readonly #onChange: () => void
  #isReplaying: boolean
  #index = 0
  /** How often the replay has got the time at `#index`. */
  #count = 0
  #standsSinceMs: number | undefined

  constructor(recorded: readonly TimeRecord<Time>[], onChange: () => void) {
    this.#times = recorded.map(([time, count]) => [time, count])
    this.#isReplaying = recorded.length > 0
    this.#onChange = onChange
  }

  get record(): TimeRecord<Time>[] {
    return this.#times.map(([time, count]) => [time, count])
  }

  read(real: Time, nowMs: number): Time {
    const replayed = this.#isReplaying ? this.#replay(nowMs) : undefined
    if (replayed !== undefined) return replayed
    const last = this.#times.at(-1)
    if (last?.[0] !== real) this.#onChange()
    if (last !== undefined && (last[0] === real || this.#times.length >= readingsMax)) {
      last[0] = real
      last[1]++
    } else this.#times.push([real, 1])
    return real
  }

  #replay(nowMs: number): Time | undefined {
    while (this.#index < this.#times.length - 1 && this.#count >= this.#current[1]) {
      this.#index++
      this.#count = 0
    }
    const [time, count] = this.#current
    if (this.#count >= count && Math.abs(nowMs - (this.#standsSinceMs ??= nowMs)) >= standstillMs) {
      this.#current[1] = this.#count
      this.#isReplaying = false
      return undefined
    }
    this.#count++
    return time
  }

  get #current(): [time: Time, count: number] {
    return this.#times[this.#index] as [Time, number]
  }
}
