/**
 * Reads contents from this host or from others, and repairs this host's copy. No byte is handed out unverified: a small
 * content is compared with its SHA-256, and each block of a larger one with its checksum on the host that reads it.
 */
import { fromHex } from '../../base/bytes.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import type { Member } from '../../kernel/member.ts'
import { sleep } from '../../kernel/sleep.ts'
import { blockBytes } from '../members/content-operations.ts'
import { Draft } from './draft.ts'
import { blockCountOf, type ContentReference, sizeOfBlock } from './interface.ts'
import { asCardumenError, type LocalStore, throwIfCancelled } from './local-store.ts'
import { failureOfPeer, peersOf, transferOf } from './peers.ts'

/** How many blocks are read ahead of the consumer. */
const blocksInFlightMax = 4
/** A host that has lost the sums reads the whole content before it answers, at least this many times faster than a transfer. */
const diskSpeedup = 100

interface PullOptions {
  readonly bytesPerSecond?: number | undefined
  /** The address of the member to ask first. */
  readonly from?: string | undefined
  readonly signal?: Signal | undefined
}

export class Reader {
  readonly #member: Member
  readonly #store: LocalStore
  /** The last pull of each content. They run one at a time, since they share a draft. */
  readonly #pulls = new Map<string, Promise<unknown>>()

  constructor(member: Member, store: LocalStore) {
    this.#member = member
    this.#store = store
  }

  /**
   * Reads a content into memory. Undefined if no host has it intact.
   * @param keeps - whether to keep a copy also if this host had none.
   */
  async whole(reference: ContentReference, keeps: boolean, signal?: Signal): Promise<Uint8Array | undefined> {
    const own = await this.#store.readWhole(reference.digest, reference.sizeBytes).catch(asCardumenError)
    if (own instanceof Uint8Array) return own
    const fetched = await this.#wholeFromPeers(reference, signal)
    if (fetched === undefined && isCardumenError(own)) throw own
    // A full disk must not prevent reading.
    if (fetched !== undefined && (keeps || own !== 'missing'))
      await this.#store.write(reference.digest, fetched).catch(asCardumenError)
    return fetched
  }

  /** Yields the blocks from `first` up to, but not including, `end`. @throws CardumenError `content-missing`. */
  async *blocks(
    reference: ContentReference,
    first: number,
    end: number,
    options: PullOptions,
  ): AsyncGenerator<Uint8Array> {
    const opened = await this.#store.open(reference).catch(asCardumenError)
    await using copy = isCardumenError(opened) ? undefined : opened
    const fromPeers = this.#blockSource(reference, options)
    const read = async (index: number): Promise<Uint8Array> => {
      const own = copy === undefined ? opened : await copy.block(index).catch(asCardumenError)
      if (own instanceof Uint8Array) return own
      const fetched = await fromPeers(index)
      if (fetched === undefined) throw isCardumenError(own) ? own : contentMissing(reference)
      if (opened !== undefined && (await copy?.mend(index, fetched).catch(asCardumenError)) !== true) repair()
      return fetched
    }
    let isRepairing = this.#pulls.has(reference.digest)
    const repair = (): void => {
      if (!isRepairing) this.pull(reference, {}).catch(asCardumenError)
      isRepairing = true
    }
    // The reads use the open file.
    yield* readAhead(first, end, read, options.signal, copy !== undefined)
  }

  /**
   * Resolves when this host has a synced copy that matches its SHA-256. The content must have a reference. A pull that was
   * interrupted continues where it stopped.
   * @throws CardumenError `content-missing`, `disk-full`, `disk-failed`, `cancelled`.
   */
  pull(reference: ContentReference, options: PullOptions): Promise<void> {
    const { digest } = reference
    const pulling = Promise.resolve(this.#pulls.get(digest)).then(() => this.#pull(reference, options))
    const forget = (): void => void (this.#pulls.get(digest) === ended && this.#pulls.delete(digest))
    const ended: Promise<void> = pulling.then(forget, forget)
    this.#pulls.set(digest, ended)
    return pulling
  }

  async #pull(reference: ContentReference, options: PullOptions): Promise<void> {
    const { digest, sizeBytes } = reference
    const { bytesPerSecond = 0, signal } = options
    const { clock, id } = this.#member
    const store = this.#store
    if ((await store.checkFile(digest, digest, signal)) === 'intact' && (await store.sync(digest)))
      return await store.files.syncNames()
    let dueMs: number = clock.now()
    const pace = async (bytes: Uint8Array): Promise<void> => {
      if (bytesPerSecond === 0) return
      dueMs += (1_000 * bytes.length) / bytesPerSecond
      if (dueMs > clock.now()) await sleep(clock, Math.max(0, dueMs - clock.now()), signal)
    }
    if (sizeBytes <= blockBytes) {
      const own = await store.readWhole(digest, sizeBytes).catch(asCardumenError)
      const bytes = own instanceof Uint8Array ? own : await this.#wholeFromPeers(reference, signal)
      if (bytes === undefined) throw contentMissing(reference)
      await store.write(digest, bytes)
      return await pace(bytes)
    }
    const draft = await Draft.open(store, `copy of ${digest} by ${id}`, false)
    try {
      const first = blockCountOf(draft.sizeBytes)
      for await (const block of this.blocks(reference, first, blockCountOf(sizeBytes), options)) {
        if (this.#member.endError !== undefined) throw this.#member.endError
        await draft.append(block)
        await pace(block)
      }
      const { name } = await draft.stage(true, digest)
      if (!(await store.install(name, digest))) throw contentMissing(reference)
    } catch (error) {
      const { code } = asCardumenError(error)
      await (code === 'disk-full' ? draft.discard() : draft.close())
      throw code === 'digest-mismatch' ? contentMissing(reference) : error
    }
  }

  async #wholeFromPeers({ digest, sizeBytes }: ContentReference, signal?: Signal): Promise<Uint8Array | undefined> {
    const asked = fromHex(digest) as Uint8Array
    for (const { service } of peersOf(this.#member)) {
      const answer = await service.getContent(asked, transferOf(sizeBytes, signal)).catch(failureOfPeer)
      if (!isCardumenError(answer) && (await this.#store.files.digestOf(answer)) === digest) return answer
    }
    return undefined
  }

  /** Asks the member that answered last, and then all others, so that copies with different damage add up. */
  #blockSource({ digest, sizeBytes }: ContentReference, { from, signal }: PullOptions) {
    let preferred = from
    const options = transferOf(blocksInFlightMax * blockBytes + sizeBytes / diskSpeedup, signal)
    return async (index: number): Promise<Uint8Array | undefined> => {
      const peers = peersOf(this.#member)
      peers.sort((left, right) => Number(right.address === preferred) - Number(left.address === preferred))
      for (const { service, address } of peers) {
        const answer = await service.getContentBlock({ digest, sizeBytes, index }, options).catch(failureOfPeer)
        if (isCardumenError(answer) || answer.length !== sizeOfBlock(sizeBytes, index)) continue
        preferred = address
        return answer
      }
      return undefined
    }
  }
}

/** Yields `read(index)` in order. @param awaitsRest - whether a consumer that stops waits for the reads that have begun. */
export async function* readAhead(
  first: number,
  end: number,
  read: (index: number) => Promise<Uint8Array>,
  signal: Signal | undefined,
  awaitsRest = false,
): AsyncGenerator<Uint8Array> {
  const ahead: Promise<Uint8Array>[] = []
  try {
    for (let next = first; next < end || ahead.length > 0;) {
      throwIfCancelled(signal)
      while (next < end && ahead.length < blocksInFlightMax) {
        const reading = read(next++)
        // Its error is thrown when the reader reaches it.
        reading.catch(() => undefined)
        ahead.push(reading)
      }
      yield await (ahead.shift() as Promise<Uint8Array>)
    }
  } finally {
    if (awaitsRest) await Promise.allSettled(ahead)
  }
}

export function contentMissing({ digest }: ContentReference): CardumenError {
  return new CardumenError('content-missing', `No running host has an intact copy of the content ${digest}.`, {
    hint: 'Start the hosts that are down, or restore a backup.',
  })
}
