/**
 * Revokes the leases of processes that have died on this host, so that the system need not wait for them to expire.
 *
 * Each lease has a key that names its process. An engine follows only the keys of its own host, and watches those
 * processes as the embedded engine does (`../death-watch.ts`). Processes of an earlier boot are dead. Those of another PID
 * namespace cannot be seen; their leases expire.
 */
import { hash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { engineOutage } from '../../base/temporary-errors.ts'
import { attempt } from '../../base/thrown.ts'
import type { LeaseId } from '../../platform/engine.ts'
import { isSameProcess, ownIdentity, ProcessProbe } from '../../os/process-life.ts'
import { DeathWatch, type WatchedHolder } from '../death-watch.ts'
import { reportFromThread } from '../engine-thread.ts'
import { closeLifeFile, openLifeFile } from '../life-file.ts'
import { type KeyValue, prefixEnd, range, rangeAnswer, revisionOf } from './kv-messages.ts'
import { objectIn } from './etcd-layout.ts'
import { watchPrefix } from './prefix-watch.ts'
import type { StoredSystem } from './etcd-system.ts'

const tickMs = 500
/** The shorter interval while a process is watched whose death the operating system does not report. */
const pollingTickMs = 50

export interface HostDeathsOptions {
  readonly folder: string
  readonly user: string | undefined
  revoke(id: LeaseId): Promise<void>
  /** A lease of this host has ended, possibly one of this engine. */
  onEnded(id: LeaseId): void
}

export class HostDeaths {
  /** The key of a holder is this prefix and its lease; the value is `own` as JSON. */
  readonly prefix: string
  readonly own: WatchedHolder
  readonly #system: StoredSystem
  readonly #options: HostDeathsOptions
  readonly #watch: DeathWatch
  readonly #holders = new Map<LeaseId, WatchedHolder>()
  readonly #revoking = new Set<LeaseId>()
  readonly #stopper = new AbortController()
  #timer: NodeJS.Timeout | undefined

  constructor(system: StoredSystem, options: HostDeathsOptions) {
    this.#system = system
    this.#options = options
    this.own = { ...ownIdentity(), lifeHandle: openLifeFile(options.folder) }
    this.prefix = `${system.layout.holders}${hostKeyOf(options.user, this.own)}/`
    this.#watch = new DeathWatch(this.own, () => this.#tick())
  }

  /** Resolves when the processes that died earlier are reported, so that their names are free. */
  async start(): Promise<void> {
    const listed = await this.#list()
    await Promise.all(Array.from(this.#holders.keys(), (id) => this.suspect(id)))
    void this.#follow(listed)
  }

  async suspect(id: LeaseId): Promise<void> {
    const holder = this.#holders.get(id)
    if (holder === undefined) return
    const probe = new ProcessProbe(holder, this.own)
    const isDead = probe.look() === 'dead'
    probe.close()
    if (isDead) await this.#revoke(id)
  }

  close(): void {
    this.#stopper.abort()
    clearTimeout(this.#timer)
    this.#watch.close()
    closeLifeFile(this.own.lifeHandle)
  }

  async #list(): Promise<number> {
    const answer = await this.#system.call('KV/Range', range(this.prefix, { end: prefixEnd(this.prefix) }))
    this.#holders.clear()
    for (const found of rangeAnswer(answer).found) this.#learn(found, false)
    return revisionOf(answer)
  }

  async #follow(first: number): Promise<void> {
    const { signal } = this.#stopper
    let listed: number | undefined = first
    while (!signal.aborted) {
      try {
        listed ??= await this.#list()
        this.#onHoldersChanged()
        for await (const events of watchPrefix(
          this.#system,
          { key: this.prefix, end: prefixEnd(this.prefix) },
          listed + 1,
          signal,
        )) {
          for (const event of events) this.#learn(event, event.isDelete)
          this.#onHoldersChanged()
        }
      } catch (error) {
        reportFromThread('follow the leases of this host', error, engineOutage)
        await sleep(pollingTickMs)
      }
      listed = undefined
    }
  }

  #learn({ key, value }: KeyValue, isDelete: boolean): void {
    const id = key.slice(this.prefix.length)
    const holder = holderIn(value)
    if (holder === undefined) this.#holders.delete(id)
    else this.#holders.set(id, holder)
    if (isDelete) this.#options.onEnded(id)
  }

  #onHoldersChanged(): void {
    this.#watch.setHolders(this.#holders.values())
    this.#tick()
  }

  #tick(): void {
    if (this.#stopper.signal.aborted) return
    for (const dead of this.#watch.findDead())
      for (const [id, holder] of this.#holders) if (isSameProcess(holder, dead)) void this.#revoke(id)
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#tick(), this.#watch.needsPolling ? pollingTickMs : tickMs)
  }

  /** After a failure, the next tick tries again. */
  async #revoke(id: LeaseId): Promise<void> {
    if (this.#revoking.has(id)) return
    this.#revoking.add(id)
    await this.#options.revoke(id).then(
      () => this.#holders.delete(id),
      (error: unknown) => reportFromThread('end the lease of a dead process', error, engineOutage),
    )
    this.#revoking.delete(id)
  }
}

function holderIn(value: Buffer): WatchedHolder | undefined {
  const holder = objectIn<WatchedHolder>(value)
  const isValid =
    [holder.pid, holder.lifeHandle].every(Number.isInteger) &&
    [holder.startTime, holder.pidNamespace, holder.bootId].every((text) => typeof text === 'string')
  return isValid ? (holder as WatchedHolder) : undefined
}

/**
 * Names this host across boots. Two running machines with one key would take each other's processes for those of an
 * earlier boot, so the key includes the network cards, in which even clones differ. If it changes, old leases just expire.
 */
function hostKeyOf(user: string | undefined, { bootId }: WatchedHolder): string {
  const net = '/sys/class/net'
  const cards = (attempt(() => readdirSync(net)) ?? []).filter((name) => existsSync(`${net}/${name}/device`))
  const files = ['/etc/machine-id', ...cards.map((name) => `${net}/${name}/address`)]
  const contents = files.map((path) => attempt(() => readFileSync(path, 'latin1')) ?? '').sort()
  const facts = JSON.stringify([user, hostname(), bootId === '', contents])
  return hash('sha256', facts).slice(0, 24)
}
