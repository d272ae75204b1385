/** The copies of large values on other hosts: makes them, finds them, and replaces those that are gone. */
import { fromHex } from '../../base/bytes.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import type { Member } from '../../kernel/member.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import type { CallOptions, Client } from '../../kernel/service.ts'
import { type ContentFiles, readContent } from '../../platform/content-files.ts'
import { MemberService, memberServiceName } from '../member/interface.ts'
import { untilAnswered } from '../until-answered.ts'
import { type contentOperations, type ContentReference, digestsPerCallMax } from './interface.ts'

const answerMsMax = 5_000
/** The slowest transfer that is waited for: 500 kB a second. */
const bytesPerMsMin = 500
/** Long enough for the default leases of a dead host to end. */
const copyPatienceMs = 30_000

interface Peer extends MemberEntry {
  readonly isElsewhere: boolean
  readonly service: Client<typeof contentOperations>
}

export class Copies {
  readonly #member: Member
  readonly #files: ContentFiles

  constructor(member: Member, files: ContentFiles) {
    this.#member = member
    this.#files = files
  }

  /**
   * Resolves when another host has synced the bytes, or when no other host has a member.
   * @throws CardumenError `unreachable`, `cancelled`.
   */
  make(bytes: Uint8Array, signal?: Signal): Promise<void> {
    const asker = { clock: this.#member.clock, hasLeft: () => this.#member.farewell !== undefined }
    return untilAnswered(asker, { mayRunTwice: true, timeoutMs: copyPatienceMs, signal }, async () => {
      let refusal: CardumenError | undefined
      for (const { service, host } of this.#peers().filter((peer) => peer.isElsewhere)) {
        const answer = await service.putContent(bytes, transferOf(bytes.length, signal)).catch(failureOfPeer)
        if (!isCardumenError(answer)) return
        // A member of an older version keeps no copies.
        if (answer.code === 'operation-unknown') continue
        refusal = new CardumenError(
          'unreachable',
          `No other host took a copy of a large value. ${host}: ${answer.message}`,
          {
            cause: answer,
            hint: 'Run "cardumen doctor" on that host.',
          },
        )
      }
      if (refusal !== undefined) throw refusal
    })
  }

  /** Undefined if no member answers with an intact copy. */
  async fetch({ digest, sizeBytes }: ContentReference, signal?: Signal): Promise<Uint8Array | undefined> {
    const asked = fromHex(digest) as Uint8Array
    for (const { service } of this.#peers()) {
      const answer = await service.getContent(asked, transferOf(sizeBytes, signal)).catch(failureOfPeer)
      if (!isCardumenError(answer) && (await this.#files.digestOf(answer)) === digest) return answer
    }
    return undefined
  }

  /** Copies those of this host's files that no other host has. */
  async replenish(digests: readonly string[]): Promise<void> {
    for (let start = 0; start < digests.length; start += digestsPerCallMax) {
      const single = await this.missingElsewhere(digests.slice(start, start + digestsPerCallMax))
      if (single === undefined) return
      for (const digest of single) {
        const bytes = await readContent(this.#files, digest)
        if (bytes !== undefined) await this.make(bytes)
      }
    }
  }

  /** Takes up to `digestsPerCallMax` digests. Undefined if no other host answers. */
  async missingElsewhere(digests: readonly string[]): Promise<readonly string[] | undefined> {
    let missing: readonly string[] | undefined
    const answered = new Set<string>()
    for (const { service, host, isElsewhere } of this.#peers()) {
      const asked = missing ?? digests
      if (!isElsewhere || answered.has(host) || asked.length === 0) continue
      const answer = await service.missingContents(asked, { timeoutMs: answerMsMax }).catch(failureOfPeer)
      if (isCardumenError(answer)) continue
      answered.add(host)
      missing = answer
    }
    return missing
  }

  /**
   * Members that answer come first, and among them those of other sites, then of other hosts; equals are in random order.
   * Members of this host are included because, without enrolment, they may have other state folders.
   */
  #peers(): Peer[] {
    const member = this.#member
    const members = member.engine.isRemote === true ? member.members() : []
    const self = members.find(({ address }) => address === member.address)
    const rankOf = ({ address, site, host }: MemberEntry): number =>
      3 * Number(member.isSilent(address)) + Number(site === self?.site) + Number(host === self?.host)
    return members
      .filter((entry) => entry !== self)
      .map((entry) => ({
        ...entry,
        rank: rankOf(entry) + member.random.next(),
        isElsewhere: entry.host !== self?.host,
        service: member.open(MemberService, memberServiceName(entry.id)),
      }))
      .sort((left, right) => left.rank - right.rank)
  }
}

/** The priority lets ordinary calls overtake the transfer. */
function transferOf(sizeBytes: number, signal: Signal | undefined): CallOptions {
  return { timeoutMs: answerMsMax + Math.ceil(sizeBytes / bytesPerMsMin), priority: 2, ...(signal && { signal }) }
}

/** Returns an error after which another peer is worth asking, and throws any other. */
function failureOfPeer(error: unknown): CardumenError {
  if (isCardumenError(error) && !['cancelled', 'closed', 'lease-lost'].includes(error.code)) return error
  throw error
}
