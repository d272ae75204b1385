/**
 * The rows of kept services. They share a prefix, so that one watch sees them in the order in which they were written.
 *
 *     service/row/ID              the declaration, and the copies that should exist; clients and the keeper compare and set
 *     service/ready/ID/COPY       written by a copy under its lease: where it serves
 *     service/report/ID/COPY      written by its daemon under its lease: its process, and how that ended
 *     service/daemon/ADDRESS      written by a daemon that runs copies, under its lease
 *     service-bundle/ID/DRAWN     empty; keeps the stored module of a version
 *     service-keeper              the address of the keeper, under its lease
 *
 * `uptime-recorder.ts` has two more.
 */
import type { Address, Revision } from '../../base/identifiers.ts'
import { isDaemon } from '../../kernel/member-role.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import { follow, type Following } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import type { Condition, Engine, Entry, Operation, Transaction } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import type { BundleReference } from '../bundles/interface.ts'

export const servicePrefix = 'service/'
export const rowPrefix = 'service/row/'
export const readyPrefix = 'service/ready/'
export const reportPrefix = 'service/report/'
export const daemonPrefix = 'service/daemon/'
export const holderPrefix = 'service-bundle/'
export const keeperKey = 'service-keeper'

/** Settings that can change without new processes. */
export interface Placement {
  readonly copies: number
  readonly spread: 'members' | 'hosts'
  /** The hosts on which copies may run. Empty means all hosts. */
  readonly hosts: readonly string[]
  /** Infinity: no limit. */
  readonly failuresMax: number
  /** Undefined: the default. */
  readonly probationMs?: number
}

/** Settings that are fixed when a process starts. */
export interface Launch {
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly capabilities: string
  readonly readyTimeoutMs: number
  readonly hangTimeoutMs: number
  readonly stopTimeoutMs: number
  /** The modules that the bundle loads first, as they were declared. Left out if there are none. */
  readonly imports?: readonly string[]
}

/** The service that the path leads to, or a service of durable objects. */
export interface Contract {
  readonly service: string
  readonly operations: readonly string[]
  readonly hasPath: boolean
}

export interface Version {
  readonly number: number
  readonly module: string
  readonly bundle: BundleReference
  /** The key of the row that keeps the bundle. */
  readonly holder: string
  readonly launch: Launch
  /** What its copies have served. */
  readonly contracts?: readonly Contract[]
  /** Set while an upgrade is on trial. Unset for a restart or rollback, which skip the contract check and probation. */
  readonly upgrade?: { readonly allowRemoval: readonly string[] }
  /** Since when a ready copy on trial has lacked a contract, by the keeper's wall clock. */
  readonly awaitedSinceMs?: number | undefined
}

export interface Copy {
  /** `ID/COPY`; never used again. */
  readonly id: string
  readonly version: number
  readonly daemon: Address
  readonly host: string
  /** The service's failures in a row when this copy was started. Copies that fail together thus count once. */
  readonly attempt: number
  readonly isStopping: boolean
}

export interface Failure {
  /** Completes "The copy …". */
  readonly how: string
  readonly output: string
  /** Whether it had been ready long enough for earlier failures not to count. */
  readonly wasSteady: boolean
}

export interface Dependency {
  readonly id: string
  readonly path: string
}

export interface ServiceRow {
  readonly id: string
  readonly path: string
  /** A random id from the first declaration. A service that is removed and declared again gets new copies. */
  readonly life: string
  readonly after: readonly Dependency[]
  readonly placement: Placement
  /** The version that takes calls. */
  readonly current: Version
  /** The version that is on trial. */
  readonly next?: Version | undefined
  /** The version before the current one, for a rollback by hand. */
  readonly previous?: Version | undefined
  /** Set while a failure of the current version brings `fallback` back. `sinceMs` is by the keeper's wall clock. */
  readonly probation?: { readonly fallback: Version; readonly sinceMs?: number | undefined } | undefined
  readonly versionsMade: number
  readonly copies: readonly Copy[]
  readonly copiesMade: number
  readonly failures: number
  readonly failuresInARow: number
  /** The last failure of either version. `atMs` is by the keeper's wall clock. */
  readonly lastFailure?: (Failure & Pick<Copy, 'host' | 'version'> & { readonly atMs: number }) | undefined
}

export interface ReadyRow {
  readonly address: Address
  /** Undefined if the copy serves nothing, or only durable objects. */
  readonly capability?: Capability | undefined
  readonly contracts?: readonly Contract[]
  /** The concurrency of the service that the path leads to. Undefined for the default. */
  readonly concurrency?: number | undefined
}

export type ReportRow =
  | { readonly kind: 'started'; readonly pid: number }
  | { readonly kind: 'stopped' }
  | ({ readonly kind: 'failed' } & Failure)

export interface DaemonRow {
  readonly address: Address
  readonly host: string
  readonly isLeaving: boolean
  /** Opens `SupervisorService`. */
  readonly capability: Capability
}

export interface StoredService {
  readonly row: ServiceRow
  readonly unchanged: Condition
}

export function versionsOf(row: ServiceRow | undefined): Version[] {
  return [row?.current, row?.next, row?.previous, row?.probation?.fallback].filter((version) => version !== undefined)
}

/** Writes or deletes the row unless it has changed since it was read, and keeps the holders of its bundles in step. */
export function replacementOf(
  id: string,
  before: StoredService | undefined,
  after: ServiceRow | undefined,
  also: readonly Operation[],
): Transaction {
  const key = rowPrefix + id
  const holdersOf = (row: ServiceRow | undefined): Set<string> => new Set(versionsOf(row).map(({ holder }) => holder))
  const from = holdersOf(before?.row)
  const to = holdersOf(after)
  const then: Operation[] = [after ? { kind: 'put', key, value: encodeRow(after) } : { kind: 'delete', key }, ...also]
  for (const holder of from) if (!to.has(holder)) then.push({ kind: 'delete', key: holder })
  for (const holder of to) if (!from.has(holder)) then.push({ kind: 'put', key: holder, value: new Uint8Array(0) })
  return { conditions: [before?.unchanged ?? { kind: 'absent', key }], then }
}

type Row = Pick<Entry, 'key' | 'value' | 'revision'>

/** The rows of all kept services in memory: read once, or followed. */
export class View {
  /** Each map is keyed by the row's key without its prefix. */
  readonly services = new Map<string, ServiceRow>()
  readonly ready = new Map<string, ReadyRow>()
  readonly reports = new Map<string, ReportRow>()
  readonly daemons = new Map<string, DaemonRow>()
  readonly #revisions = new Map<string, Revision>()
  readonly #tables: readonly (readonly [prefix: string, rows: Map<string, object>])[] = [
    [rowPrefix, this.services],
    [readyPrefix, this.ready],
    [reportPrefix, this.reports],
    [daemonPrefix, this.daemons],
  ]

  /** @throws CardumenError `state-newer`, `state-damaged`. */
  static async read(engine: Engine): Promise<View> {
    const view = new View()
    for await (const { entries } of pagesOf(engine, servicePrefix)) for (const entry of entries) view.#put(entry)
    return view
  }

  /** Keeps this view up to date, and calls `onChange` after the first listing and after each revision. */
  follow(member: Member, onChange: () => void): Promise<Following> {
    return follow(member, servicePrefix, {
      onListing: (entries) => {
        this.#revisions.clear()
        for (const [, rows] of this.#tables) rows.clear()
        for (const entry of entries) this.#putIfReadable(member, entry)
      },
      onChange: (change, revision) =>
        change.kind === 'put' ? this.#putIfReadable(member, { ...change, revision }) : this.#delete(change.key),
      onRevision: onChange,
    })
  }

  stored(id: string): StoredService | undefined {
    const key = rowPrefix + id
    const row = this.services.get(id)
    const equals = this.#revisions.get(key)
    return row && equals !== undefined ? { row, unchanged: { kind: 'revision', key, equals } } : undefined
  }

  #put(entry: Row): void {
    for (const [prefix, rows] of this.#tables)
      if (entry.key.startsWith(prefix)) rows.set(entry.key.slice(prefix.length), decodeRow(entry))
    this.#revisions.set(entry.key, entry.revision)
  }

  /** One row that cannot be read must not stop the other services. */
  #putIfReadable(member: Member, entry: Row): void {
    try {
      this.#put(entry)
    } catch (error) {
      member.background.report('read a kept service', error)
    }
  }

  #delete(key: string): void {
    this.#revisions.delete(key)
    for (const [prefix, rows] of this.#tables) if (key.startsWith(prefix)) rows.delete(key.slice(prefix.length))
  }
}

export function daemonCountOf(member: Member): number {
  return member.members().filter(isDaemon).length
}
