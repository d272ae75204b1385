/**
 * Stores the records of `uptime.ts`. The keeper writes them under its fence, but no decision waits for them.
 *
 *     service-uptime/ID     the record of one service
 *     service-watched       the last time at which a keeper had all records up to date
 */
import { ignoreStop, reportAs } from '../../base/background-errors.ts'
import { encode } from '../../base/codec/codec.ts'
import { linkedSignal, type Signal, signalSource } from '../../base/signal.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { Owned } from '../../kernel/ownership.ts'
import { finiteNumber } from '../../kernel/schemas.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { Operation } from '../../platform/engine.ts'
import { valueOf } from '../../core/store/row-formats.ts'
import type { View } from './rows.ts'
import { recorded, resumed, standingOf, type UptimeRecord, uptimeRecord } from './uptime.ts'

const uptimePrefix = 'service-uptime/'
const watchedKey = 'service-watched'
/** An outage that no daemon survives is dated at most this much too early. */
const watchedEveryMs = 10_000
const writesAtOnce = 32

type Records = Map<string, UptimeRecord | undefined>

/**
 * Returns the records by service id, brought up to date. Records of removed services are returned as stored. A damaged
 * record is started afresh.
 * @param changesMs - when the caller saw the number of ready copies change.
 */
export async function readRecords(
  { engine, clock }: Pick<Member, 'engine' | 'clock'>,
  view: View,
  changesMs?: ReadonlyMap<string, number>,
): Promise<Records> {
  // The view changes during the reads, since a new keeper begins to start copies.
  const nowMs = clock.wallMs()
  const known = Array.from(view.services, ([id, row]) => [id, standingOf(row, view), changesMs?.get(id)] as const)
  const watchedMs = valueOf(finiteNumber(), await engine.get(watchedKey)) ?? 0
  const records: Records = new Map()
  for await (const { entries } of pagesOf(engine, uptimePrefix))
    for (const entry of entries) records.set(entry.key.slice(uptimePrefix.length), valueOf(uptimeRecord, entry))
  for (const [id, standing, changedMs] of known)
    records.set(id, resumed(records.get(id), standing, { watchedMs, changedMs, nowMs }))
  return records
}

/** Every daemon has a recorder, so that the next keeper knows when the previous keeper's copies ended. */
export class UptimeRecorder {
  readonly #member: Member
  readonly #view: View
  readonly #ready = new Map<string, number>()
  readonly #changesMs = new Map<string, number>()
  /** Set while this daemon is the keeper. */
  #records: Records | undefined
  readonly #unwritten = new Set<string>()
  #woken = signalSource()

  constructor(member: Member, view: View) {
    this.#member = member
    this.#view = view
  }

  onChange(): void {
    const { services } = this.#view
    const nowMs = this.#member.clock.wallMs()
    for (const id of this.#ready.keys()) {
      if (services.has(id)) continue
      this.#ready.delete(id)
      this.#changesMs.delete(id)
    }
    for (const id of this.#records?.keys() ?? []) if (!services.has(id)) this.#set(id, undefined)
    for (const [id, row] of services) {
      const standing = standingOf(row, this.#view)
      if ((this.#ready.get(id) ?? standing.ready) !== standing.ready) this.#changesMs.set(id, nowMs)
      this.#ready.set(id, standing.ready)
      const before = this.#records?.get(id)
      const after = this.#records && recorded(before, standing, nowMs)
      if (after !== before) this.#set(id, after)
    }
  }

  /** Records until the signal aborts. After a failure it goes on from what is stored. Rejects only for a bug. */
  async record(owned: Owned, signal: Signal): Promise<void> {
    while (!signal.aborted) {
      await this.#record(owned, signal).catch(reportAs(this.#member, 'record the uptime of services', engineOutage))
      this.#records = undefined
      await sleep(this.#member.clock, watchedEveryMs, signal, { background: true }).catch(ignoreStop)
    }
  }

  async #record(owned: Owned, signal: Signal): Promise<void> {
    const { clock, ownership } = this.#member
    const records = await readRecords(this.#member, this.#view, this.#changesMs)
    this.#records = records
    for (const id of records.keys()) this.#unwritten.add(id)
    this.onChange()
    while (!signal.aborted) {
      using woken = linkedSignal(signal)
      this.#woken = woken
      const then = [...this.#unwritten].slice(0, writesAtOnce).map((id): Operation => {
        const key = uptimePrefix + id
        const record = records.get(id)
        this.#unwritten.delete(id)
        return record === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: encode(record) }
      })
      const isComplete = this.#unwritten.size === 0
      if (isComplete && records.size > 0) then.push({ kind: 'put', key: watchedKey, value: encode(clock.wallMs()) })
      if (then.length > 0) await ownership.transact({ conditions: [owned.fence], then }, signal)
      if (isComplete) await sleep(clock, watchedEveryMs, woken.signal, { background: true }).catch(ignoreStop)
    }
  }

  #set(id: string, record: UptimeRecord | undefined): void {
    if (record === undefined) this.#records?.delete(id)
    else this.#records?.set(id, record)
    this.#unwritten.add(id)
    this.#woken.abort()
  }
}
