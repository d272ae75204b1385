/** The copies of contents on other hosts: makes them, finds them, and replaces those of large values that are gone. */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import type { Member } from '../../kernel/member.ts'
import type { CallOptions } from '../../kernel/service.ts'
import { retryCall } from '../store/retry.ts'
import { digestsPerCallMax } from '../members/content-operations.ts'
import { cacheHostsOf, DrainedHosts } from '../members/drained-hosts.ts'
import type { ContentHost, ContentReference, HostContents } from './interface.ts'
import type { LocalStore } from './local-store.ts'
import { answerMsMax, bytesPerMsMin, failureOfPeer, otherHostsOf, ownEntry, type Peer, transferOf } from './peers.ts'

/** Long enough for the default leases of a dead host to end. */
const copyTimeoutMs = 30_000
/** Long enough to hash some hundred gigabytes. */
const checkMsMax = 3_600_000
export const copiesDefault = 2

export class Copies {
  readonly #member: Member
  readonly #store: LocalStore
  #drained: Promise<DrainedHosts> | undefined

  constructor(member: Member, store: LocalStore) {
    this.#member = member
    this.#store = store
  }

  /**
   * Resolves when `copies - 1` other hosts have synced the content, or all that have a member, if those are fewer.
   * @param content - bytes are sent in one call; with a reference, the other hosts pull the blocks from this one.
   * @throws CardumenError `unreachable`, `cancelled`.
   */
  async make(content: Uint8Array | ContentReference, copies: number, signal?: Signal): Promise<void> {
    const member = this.#member
    if (member.engine.isRemote !== true) return
    const send = ({ service }: Peer): Promise<unknown> =>
      content instanceof Uint8Array
        ? service.putContent(content, transferOf(content.length, signal))
        : service.fetchContent({ ...content, from: member.address }, transferOf(content.sizeBytes, signal))
    const drained = await this.#drainedHosts()
    const made = new Set<string>()
    const elsewhere = copies - Number(!this.isOnCacheHost())
    const asker = { clock: member.clock, hasLeft: () => member.endError !== undefined }
    await retryCall(asker, { mayRunTwice: true, timeoutMs: copyTimeoutMs, signal }, async () => {
      const hosts = this.#keepers().filter(([{ host }]) => !made.has(host))
      const choices = hosts.filter(([{ host }]) => !drained.has(host))
      const needed = elsewhere - made.size
      // The copy here does not count if this host is drained and there is a choice.
      const wanted = needed + Number(drained.has(ownEntry(member)?.host ?? '') && choices.length > needed)
      choices.push(...hosts.filter(([{ host }]) => drained.has(host)))
      let refusal: CardumenError | undefined
      const makeOne = async (): Promise<void> => {
        for (let peers = choices.shift(); peers !== undefined; peers = choices.shift())
          for (const peer of peers) {
            const answer = await send(peer).catch(failureOfPeer)
            if (!isCardumenError(answer)) return void made.add(peer.host)
            refusal = refusalOf(peer, answer)
          }
      }
      await Promise.all(Array.from({ length: Math.min(wanted, choices.length) }, makeOne))
      if (made.size < elsewhere && refusal !== undefined) throw refusal
    })
  }

  /** Copies those of the large values that this host has and no other. Takes up to `digestsPerCallMax` digests. */
  async replenish(digests: readonly string[]): Promise<void> {
    for (const digest of (await this.missingElsewhere(digests)) ?? []) {
      const bytes = await this.#store.readWhole(digest)
      if (bytes instanceof Uint8Array) await this.make(bytes, copiesDefault)
    }
  }

  /** Takes up to `digestsPerCallMax` digests. Undefined if no other host answers. */
  async missingElsewhere(digests: readonly string[]): Promise<readonly string[] | undefined> {
    let missing: readonly string[] | undefined
    for (const peers of this.#keepers())
      for (const { service } of peers) {
        const asked = missing ?? digests
        if (asked.length === 0) return missing
        const answer = await service.missingContents(asked, { timeoutMs: answerMsMax }).catch(failureOfPeer)
        if (isCardumenError(answer)) continue
        missing = answer
        break
      }
    return missing
  }

  /** This host, which `own` serves, and every other one on which a member of this version answers; sorted by name. */
  async hosts(own: HostContents, signal?: Signal): Promise<ContentHost[]> {
    const drained = await this.#drainedHosts()
    const others = otherHostsOf(this.#member).map(async (peers): Promise<ContentHost[]> => {
      for (const peer of peers) {
        const freeBytes = await peer.service.contentSpace(undefined, transferOf(0, signal)).catch(failureOfPeer)
        if (isCardumenError(freeBytes)) continue
        const { host, site } = peer
        return [{ ...contentsOf(peer), host, site, isLocal: false, isDrained: drained.has(host), freeBytes }]
      }
      return []
    })
    const [freeBytes, ...found] = await Promise.all([this.#store.files.freeBytes(), ...others])
    const { host = '', site } = ownEntry(this.#member) ?? {}
    const local = { ...own, host, site, isLocal: true, isDrained: drained.has(host), freeBytes }
    return [local, ...found.flat()].sort((left, right) => (left.host < right.host ? -1 : 1))
  }

  /** Whether the copy on this host does not count. */
  isOnCacheHost(): boolean {
    return cacheHostsOf(this.#member).has(ownEntry(this.#member)?.host ?? '')
  }

  /** The members of the other hosts that may hold copies. */
  #keepers(): (readonly [Peer, ...Peer[]])[] {
    const caches = cacheHostsOf(this.#member)
    return otherHostsOf(this.#member).filter(([{ host }]) => !caches.has(host))
  }

  #drainedHosts(): Promise<DrainedHosts> {
    return (this.#drained ??= DrainedHosts.follow(this.#member, () => {}).then((drained) => {
      void this.#member.ended.then(() => drained.close())
      return drained
    }))
  }
}

function contentsOf({ service }: Peer): HostContents {
  const within = (timeoutMs: number, signal: Signal | undefined): CallOptions => ({
    ...transferOf(0, signal),
    timeoutMs,
  })
  return {
    async missing(digests, signal) {
      const missing: string[] = []
      for (let start = 0; start < digests.length; start += digestsPerCallMax) {
        const page = digests.slice(start, start + digestsPerCallMax)
        missing.push(...(await service.missingContents(page, within(copyTimeoutMs, signal)).catch(throwAsOnHost)))
      }
      return missing
    },
    check: (digest, signal) => service.checkContent(digest, within(checkMsMax, signal)).catch(throwAsOnHost),
    async fetch({ digest, sizeBytes }, bytesPerSecond = Number.POSITIVE_INFINITY, signal) {
      const limit = Number.isFinite(bytesPerSecond) && bytesPerSecond > 0 ? Math.ceil(bytesPerSecond) : undefined
      const options = transferOf(
        sizeBytes,
        signal,
        Math.min(bytesPerMsMin, (limit ?? Number.POSITIVE_INFINITY) / 2_000),
      )
      await service.fetchContent({ digest, sizeBytes, bytesPerSecond: limit }, options).catch(throwAsOnHost)
    },
    drop: (digest, fence, signal) =>
      service.dropContent({ digest, fence }, within(copyTimeoutMs, signal)).catch(throwAsOnHost),
  }
}

/** Another host fails with the same codes as this one. */
function throwAsOnHost(error: unknown): never {
  const cause = isCardumenError(error) && error.code === 'handler-failed' ? error.cause : undefined
  const { code, message = '' } = (cause ?? {}) as { code?: unknown; message?: string }
  const isOfStore = code === 'content-missing' || code === 'disk-full' || code === 'disk-failed'
  throw isOfStore ? new CardumenError(code, message, { cause: error }) : error
}

function refusalOf({ host }: Peer, cause: CardumenError): CardumenError {
  return new CardumenError('unreachable', `Too few other hosts took a copy. ${host}: ${cause.message}`, {
    cause,
    hint: 'Run "cardumen doctor" on that host.',
  })
}
