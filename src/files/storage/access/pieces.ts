/** Gets pieces of files for the handles of one member: from a cache, or with a call to the server of the files. */
import type { CardumenError } from '../../../base/cardumen-error.ts'
import { isServerGone, isTemporary } from '../../../base/temporary-errors.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Member } from '../../../kernel/member.ts'
import { retryCall } from '../../../core/store/retry.ts'
import type { DiskCache } from '../../../core/contents/client.ts'
import type { PieceName } from '../../../core/contents/interface.ts'
import { FileService } from '../interface.ts'
import { collected } from '../file-options.ts'
import { MemoryCache } from './caches.ts'
import type { Policy } from './policy.ts'
import { failUnchanged, type Version } from './path-versions.ts'

const clientCacheBytesMax = 128 * 1_048_576
/** For one piece, including the time until another member has taken over from a server that died. */
const fetchMsMax = 120_000

export class Pieces {
  readonly #member: Member
  readonly #ensureServed: (capability: Capability) => Promise<unknown>
  readonly #caches: { readonly [Name in Policy['cache']]?: MemoryCache | DiskCache | undefined }
  #isServed = false

  constructor(member: Member, disk: DiskCache | undefined, ensureServed: (capability: Capability) => Promise<unknown>) {
    this.#member = member
    this.#ensureServed = ensureServed
    this.#caches = { 'client-memory': new MemoryCache(clientCacheBytesMax), 'client-disk': disk }
  }

  /** The result may be shared with a cache, and must not be changed. */
  async get(version: Version, offset: number, { pieceBytes, cache }: Policy): Promise<Uint8Array> {
    const name = { digest: version.digest, offset, sizeBytes: Math.min(pieceBytes, version.sizeBytes - offset) }
    const cached = await this.#caches[cache]?.get(name)
    if (cached !== undefined) return cached
    const bytes = await this.fetch(version.capability, name, cache === 'server-memory').catch(failUnchanged)
    await this.#caches[cache]?.set(name, bytes)
    return bytes
  }

  /** For a version of one piece that this member has written. */
  async keep({ digest, sizeBytes }: Version, { cache }: Policy, bytes: Uint8Array): Promise<void> {
    if (sizeBytes > 0) await this.#caches[cache]?.set({ digest, offset: 0, sizeBytes }, bytes)
  }

  fetch(capability: Capability, { offset, sizeBytes }: PieceName, cache: boolean): Promise<Uint8Array> {
    const member = this.#member
    const asker = { clock: member.clock, hasLeft: () => member.endError !== undefined }
    const isWorthAnother = (error: CardumenError): boolean => {
      if (isServerGone(error)) this.#isServed = false
      return isTemporary(error)
    }
    return retryCall(asker, { mayRunTwice: true, timeoutMs: fetchMsMax, isWorthAnother }, async (options) => {
      if (!this.#isServed) await this.#ensureServed(capability)
      this.#isServed = true
      return await collected(
        member.open(FileService, capability).read({ offset, sizeBytes, cache }, options),
        sizeBytes,
      )
    })
  }
}
