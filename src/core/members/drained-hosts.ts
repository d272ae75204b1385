/**
 * The hosts that take no new work. `cardumen drain` writes the row `drained/<host>`, which has no lease, so it outlasts a
 * reboot. `<host>` is the `host` of a member's entry.
 */
import { productTagsOf } from '../../kernel/member-role.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import { follow, type Following } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import { inUseMark } from '../../kernel/ports/server-rows.ts'
import type { Engine, Entry, LeaseId } from '../../platform/engine.ts'
import { retryWhile } from '../store/retry.ts'

export const drainedPrefix = 'drained/'
const drainFeature = 'drain'
const retryMs = 200
/** The bytes of a mark that are 1 if `host serve` removes it when it starts, and if detached programs may finish. */
const untilRestartByte = 0
const awaitsProgramsByte = 1

export function drainedKeyOf(host: string): string {
  return drainedPrefix + host
}

/** A mark until the restart never replaces another one. */
export async function markDrained(
  engine: Engine,
  host: string,
  {
    untilRestart = false,
    awaitsPrograms = false,
    lease,
  }: {
    readonly awaitsPrograms?: boolean | undefined
    readonly untilRestart?: boolean | undefined
    readonly lease?: LeaseId | undefined
  } = {},
): Promise<void> {
  const key = drainedKeyOf(host)
  const flags = [untilRestart, awaitsPrograms]
  // The stored value ends with its last 1.
  const value = Uint8Array.from(flags.slice(0, flags.lastIndexOf(true) + 1), Number)
  await engine.transact({
    conditions: untilRestart ? [{ kind: 'absent', key }] : [],
    then: [{ kind: 'put', key, value, ...(lease !== undefined && { lease }) }, inUseMark(drainFeature)],
  })
}

export async function removeMarkUntilRestart(engine: Engine, host: string): Promise<void> {
  const key = drainedKeyOf(host)
  const mark = await engine.get(key)
  if (mark?.value[untilRestartByte] !== 1) return
  await engine.transact({
    conditions: [{ kind: 'value', key, equals: mark.value }],
    then: [{ kind: 'delete', key }],
  })
}

export async function isDrainedUntilRestart(engine: Engine, host: string): Promise<boolean> {
  return (await engine.get(drainedKeyOf(host)))?.value[untilRestartByte] === 1
}

/** Whether detached programs stay on the host: they do unless a drain moves them. */
export async function keepsPrograms(engine: Engine, host: string): Promise<boolean> {
  const mark = await engine.get(drainedKeyOf(host))
  return mark === undefined || mark.value[awaitsProgramsByte] === 1
}

export async function readDrainedHosts(engine: Pick<Engine, 'list'>): Promise<Set<string>> {
  const entries: Entry[] = []
  for await (const page of pagesOf(engine, drainedPrefix)) entries.push(...page.entries)
  return new Set(entries.map(hostOf))
}

/** The hosts whose disk is only a cache. For copies of contents, they count as drained. */
export function cacheHostsOf(member: Member): Set<string> {
  return new Set(member.members().flatMap((entry) => (productTagsOf(entry)['disk'] === 'cache' ? entry.host : [])))
}

/** Follows the rows. In a system in which no host was ever drained, it neither reads nor watches. */
export class DrainedHosts {
  readonly #member: Member
  readonly #onChange: () => void
  #hosts = new Set<string>()
  #following: Promise<Following | undefined> | undefined
  #isClosed = false

  /** Resolves when `has` is up to date. `onChange` is called after each change, possibly before that. */
  static async follow(member: Member, onChange: () => void): Promise<DrainedHosts> {
    const drained = new DrainedHosts(member, onChange)
    member.onceInUse(drainFeature, () => void (drained.#following ??= drained.#start()))
    await drained.#following
    return drained
  }

  private constructor(member: Member, onChange: () => void) {
    this.#member = member
    this.#onChange = onChange
  }

  has(host: string): boolean {
    return this.#hosts.has(host)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await (await this.#following)?.close()
  }

  /** Undefined if this or the member was closed first. */
  #start(): Promise<Following | undefined> {
    const isOpen = (): boolean => !this.#isClosed && this.#member.endError === undefined
    return retryWhile(this.#member, 'follow the drained hosts', retryMs, isOpen, () =>
      follow(this.#member, drainedPrefix, {
        onListing: (entries) => void (this.#hosts = new Set(entries.map(hostOf))),
        onChange: (change) => void this.#hosts[change.kind === 'put' ? 'add' : 'delete'](hostOf(change)),
        onRevision: () => void (this.#isClosed || this.#onChange()),
      }),
    )
  }
}

function hostOf({ key }: Pick<Entry, 'key'>): string {
  return key.slice(drainedPrefix.length)
}
