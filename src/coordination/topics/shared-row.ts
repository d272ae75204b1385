/**
 * A row that many members change by compare-and-set. It has no owner, so a member that is blocked holds up no other.
 *
 * The last writer knows the newest revision first, and could win every time. So a writer that keeps losing leaves a
 * note in a second row, and the winner that finds it pauses before its next write.
 */
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { Lazy } from '../../base/lazy.ts'
import { follow, type Following } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { Engine, Operation } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import { resourceKeyOf } from '../../core/naming/resources/client.ts'
import type { Row, TopicLocation } from './rows.ts'

/** The first loss usually means only that the remembered row was old. */
const quietLosses = 2
const pauseMsMax = 500

export interface Decision<Result> {
  readonly result: Result
  /** Nothing is written if it is left out, or the row has it already. */
  readonly value?: Uint8Array
  readonly also?: readonly Operation[]
}

type Decide<Result> = (row: Row | undefined) => Decision<Result> | Promise<Decision<Result>>
export type Writer = Pick<Engine, 'transact'>

export class SharedRow {
  readonly key: string
  /** When a write last found that another member had changed the row. */
  lostAtMs = Number.NEGATIVE_INFINITY
  /** How long the last write took. */
  commitMs = 0
  readonly #member: Member
  readonly #resource: TopicLocation
  readonly #noteKey: string
  /** The row as it was at the revision `#knownAt`. */
  #row: Row | undefined
  #knownAt = -1
  #learntAtMs = -Infinity
  readonly #listeners = new Set<() => void>()
  readonly #following = new Lazy(() => this.#follow())
  #isInDoubt = false
  #pausedUntil = -Infinity
  #lastUpdate: Promise<unknown> = Promise.resolve()

  constructor(member: Member, resource: TopicLocation, key: string, noteKey: string) {
    this.#member = member
    this.#resource = resource
    this.key = key
    this.#noteKey = noteKey
  }

  /** The newest row that this object has read, written or been told of. */
  get known(): Row | undefined {
    return this.#row
  }

  /** The time since `known` was last confirmed. */
  get ageMs(): number {
    return this.#member.clock.now() - this.#learntAtMs
  }

  async read(): Promise<Row | undefined> {
    const { entries, revision } = await this.#member.engine.list(this.key, { entriesMax: 1 })
    this.#learn(entries[0], revision)
    return this.#row
  }

  /** All listeners share one watch. Safe to repeat; call `unfollow` even if it fails. */
  async follow(onChanged: () => void): Promise<void> {
    this.#listeners.add(onChanged)
    await this.#following.get()
  }

  unfollow(onChanged: () => void): void {
    this.#listeners.delete(onChanged)
    const { started } = this.#following
    const closeIfUnused = async (following: Following): Promise<void> => {
      if (this.#listeners.size > 0 || this.#following.started !== started) return
      this.#following.reset()
      await following.close()
    }
    void started?.then(closeIfUnused, () => undefined)
  }

  #follow(): Promise<Following> {
    let row: Row | undefined
    return follow(this.#member, this.key, {
      onListing: (entries) => ([row] = entries),
      onChange: (change, revision) => (row = change.kind === 'put' ? { ...change, revision } : undefined),
      onRevision: (reached) => {
        this.#learn(row, reached)
        for (const listener of this.#listeners) listener()
      },
    })
  }

  /** Runs after earlier updates. `decide` gets the known row, and runs again if it writes and that was out of date. */
  update<Result>(decide: Decide<Result>, writer: Writer = this.#member.engine): Promise<Result> {
    const updated = this.#lastUpdate.then(() => this.#update(decide, writer))
    this.#lastUpdate = updated.catch(() => undefined)
    return updated
  }

  async #update<Result>(decide: Decide<Result>, writer: Writer): Promise<Result> {
    const { clock, address } = this.#member
    const { key } = this
    const resourceKey = resourceKeyOf(this.#resource.object)
    const restMs = this.#pausedUntil - clock.now()
    if (restMs > 0) await sleep(clock, restMs, undefined)
    if (this.#knownAt < 0 || this.#isInDoubt) await this.read()
    const startedAt = clock.now()
    for (let losses = 0; ; losses++) {
      const row = this.#row
      const { result, value, also = [] } = await decide(row)
      if (value === undefined || (row !== undefined && equalBytes(value, row.value))) return result
      const otherwise: Operation[] = [
        { kind: 'get', key },
        { kind: 'get', key: resourceKey },
      ]
      const pauseMs = Math.min(pauseMsMax, clock.now() - startedAt)
      if (losses >= quietLosses)
        otherwise.push({ kind: 'put', key: this.#noteKey, value: encodeRow({ address, pauseMs }) })
      this.#isInDoubt = true
      const sentAtMs = clock.now()
      const { succeeded, revision, reads } = await writer.transact({
        conditions: [
          row === undefined ? { kind: 'absent', key } : { kind: 'revision', key, equals: row.revision },
          { kind: 'present', key: resourceKey },
        ],
        then: [
          { kind: 'get', key: this.#noteKey },
          { kind: 'delete', key: this.#noteKey },
          { kind: 'put', key, value },
          ...also,
        ],
        otherwise,
      })
      this.#isInDoubt = false
      this.commitMs = clock.now() - sentAtMs
      if (succeeded) {
        this.#learn({ key, value, revision }, revision)
        const note = reads[0] && (decodeRow(reads[0]) as { address: string; pauseMs: number })
        if (note !== undefined && note.address !== address) this.#pausedUntil = clock.now() + note.pauseMs
        return result
      }
      this.lostAtMs = clock.now()
      this.#learn(reads[0], reads[0]?.revision ?? revision)
      if (reads[1] === undefined) throw new CardumenError('object-unknown', `${this.#resource.path} was destroyed.`)
    }
  }

  #learn(row: Row | undefined, at: number): void {
    if (at < this.#knownAt) return
    this.#row = row
    this.#knownAt = at
    this.#learntAtMs = this.#member.clock.now()
  }
}
