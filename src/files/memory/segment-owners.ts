/**
 * Finds and calls the owners of segments, and owns those that have none when this member needs them.
 *
 * Only a member that writes to a segment, and is neither lent nor leaving, keeps writes in its memory. Any other owner
 * writes through, and resigns when such a member asks. A creator counts as a writer once it maps the segment for writing.
 */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { decode } from '../../base/codec/codec.ts'
import type { Address } from '../../base/identifiers.ts'
import { Lazy } from '../../base/lazy.ts'
import { type Signal, signalSource } from '../../base/signal.ts'
import { isTemporaryFor } from '../../base/temporary-errors.ts'
import { productTagsOf } from '../../kernel/member-role.ts'
import { endErrors, refusalAfter } from '../../kernel/member-ending.ts'
import { untilDeleted } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import type { Owned } from '../../kernel/ownership.ts'
import type { CallOptions, Client } from '../../kernel/service.ts'
import { retryCall, retryInBackground } from '../../core/store/retry.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import type { Contents } from '../../core/contents/client.ts'
import { OwnedSegment } from './owned-segment.ts'
import { type Fetch, keyOf, notOwner, PagerService, type SegmentSource } from './pager-protocol.ts'
import { type Head, isLost, ownerKeyOf, type PagerRow, readState, type SegmentState, segmentUnknown } from './rows.ts'
import { unlessAborted } from './memory-waits.ts'

const ownersKnownMax = 4_096
/** Holds last long and other calls wait for them, so they must not use up the handlers. Callers limit their holds. */
const handlersMax = 1_048_576

/** A `hold` precedes a write. Only a `write` must not run twice. */
export type Purpose = 'read' | 'hold' | 'write'

export interface Owner {
  readonly writesThrough: boolean
  readonly address: Address
  readonly client: Client<typeof PagerService.operations>
}

export interface CopyEvents {
  onInvalidated(key: string, pages: readonly number[], owner: Address): void
  /** This member answers no more invalidations. */
  onClosing(): void
}

export class SegmentOwners {
  readonly #member: Member
  readonly #contents: Contents
  readonly #events: CopyEvents
  readonly #known = new BoundedMap<string, Promise<Owner>>(ownersKnownMax)
  readonly #owned = new Map<string, { readonly segment: OwnedSegment; readonly loaded: Promise<void> }>()
  readonly #row = new Lazy(() => this.#serve())
  readonly #closing = signalSource()
  /** The last hold number. It is shared by all segments, so it does not restart if this member owns a segment again. */
  #lastHold = 0

  constructor(member: Member, contents: Contents, events: CopyEvents) {
    this.#member = member
    this.#contents = contents
    this.#events = events
    member.left.add(({ address }) => {
      for (const { segment } of this.#owned.values()) segment.onMemberLeft(address)
    })
    void member.ended.then(() => this.#close())
  }

  /** Tells other members how to call this one. */
  ownRow(): Promise<PagerRow> {
    return this.#row.get()
  }

  /** @throws CardumenError `closed`, or the member's `endError`. */
  checkIsOpen(): void {
    const error = this.#member.endError ?? (this.#closing.signal.aborted ? endErrors.left : undefined)
    if (error !== undefined) throw refusalAfter(error, 'shared memory')
  }

  /** Repeats the work after temporary errors, until the signal aborts. */
  retry<Answer>(
    mayRunTwice: boolean,
    signal: Signal,
    work: (options: CallOptions) => Promise<Answer>,
  ): Promise<Answer> {
    const asker = { clock: this.#member.clock, hasLeft: () => this.#closing.signal.aborted }
    const isWorthAnother = (error: CardumenError): boolean => isTemporaryFor('owner', error)
    return retryCall(asker, { mayRunTwice, signal, isWorthAnother }, async (options) => {
      this.checkIsOpen()
      return await work(options)
    })
  }

  /** @throws CardumenError `segment-lost`, `object-unknown`, `content-missing`, `cancelled`, and what the owner throws. */
  ask<Answer>(
    source: SegmentSource,
    purpose: Purpose,
    signal: Signal,
    call: (owner: Owner, options: CallOptions) => Promise<Answer>,
  ): Promise<Answer> {
    const key = keyOf(source)
    const { clock } = this.#member
    const wantsIt = (): boolean => purpose !== 'read' && this.#mayKeepWrites()
    const forget = (known: Promise<Owner>): void => {
      if (this.#known.get(key) === known) this.#known.delete(key)
    }
    const find = (): Promise<Owner> => {
      const found = this.#find(source, wantsIt())
      this.#known.set(key, found)
      found.catch(() => forget(found))
      return found
    }
    return this.retry(purpose !== 'write', signal, async (options) => {
      let known = this.#known.get(key) ?? find()
      let owner = await unlessAborted(clock, known, signal)
      if (owner.writesThrough && wantsIt()) {
        forget(known)
        known = this.#known.get(key) ?? find()
        owner = await unlessAborted(clock, known, signal)
      }
      try {
        return await call(owner, options)
      } catch (error) {
        forget(known)
        throw error
      }
    })
  }

  /** Claims the segment as a write would. It drops the cached owner, since no call would reveal that it is stale. */
  claimAsWriter(source: SegmentSource, signal: Signal): Promise<void> {
    this.#known.delete(keyOf(source))
    return this.ask(source, 'hold', signal, () => Promise.resolve())
  }

  /** Call this when the member begins to close, so that its running work does not use up the time to flush. */
  async handOver(): Promise<void> {
    const keeping = [...this.#owned.values()].filter(({ segment }) => !segment.writesThrough)
    await Promise.all(keeping.map(({ segment }) => segment.handOver()))
  }

  /** The programs that a lent daemon has started end with it, so its whole host counts as lent. */
  #mayKeepWrites(): boolean {
    if (this.#member.isClosing) return false
    const members = this.#member.members()
    const own = members.find(({ address }) => address === this.#member.address)
    return !members.some((entry) => entry.host === own?.host && productTagsOf(entry)['lent'] !== undefined)
  }

  /** A writer that loses the race for the segment uses the winner, so readers cannot starve it. */
  async #find(source: SegmentSource, wantsIt: boolean): Promise<Owner> {
    try {
      let state = await this.#stateOf(source)
      if (wantsIt && state.owner?.writesThrough === true) {
        await this.ownRow()
        await this.#ownerAt(state.owner).client.resign(keyOf(source), {
          timeoutMs: Infinity,
          signal: this.#closing.signal,
        })
        state = await this.#stateOf(source)
      }
      const row = state.owner ?? (await this.#claim(source, state, !wantsIt)) ?? (await this.#stateOf(source)).owner
      if (row === undefined) throw new CardumenError('try-again', 'The segment is changing its owner.')
      return this.#ownerAt(row)
    } catch (error) {
      // The caller's own request has not been sent.
      throw isCardumenError(error) ? restated(error, { executed: 'no' }) : error
    }
  }

  async #stateOf(source: SegmentSource): Promise<SegmentState> {
    const state = await readState(this.#member.engine, source.id)
    if (state === undefined) throw segmentUnknown()
    if (isLost(state) || state.head.generation !== source.generation) throw lost(state.head, isLost(state))
    return state
  }

  #ownerAt({ address, capability, writesThrough = false }: PagerRow): Owner {
    return { address, writesThrough, client: this.#member.open(PagerService, capability) }
  }

  async #claim(source: SegmentSource, state: SegmentState, writesThrough: boolean): Promise<PagerRow | undefined> {
    const row = { ...(await this.ownRow()), writesThrough }
    const claim = { key: ownerKeyOf(keyOf(source)), value: encodeRow(row) }
    const owned = await this.#member.ownership.tryClaimWith(claim, { conditions: [state.unchanged], then: [] })
    if (owned === undefined) return undefined
    // The member may have begun to close meanwhile.
    await this.#own(source, state.head, owned, writesThrough || !this.#mayKeepWrites())
    return row
  }

  async #own(source: SegmentSource, head: Head, owned: Owned, writesThrough: boolean): Promise<void> {
    const { engine, clock } = this.#member
    const key = keyOf(source)
    const parts = { member: this.#member, contents: this.#contents, id: source.id, head, owned }
    const segment = new OwnedSegment(parts, writesThrough)
    try {
      this.checkIsOpen()
      const loaded = segment.load()
      this.#owned.set(key, { segment, loaded })
      await loaded
    } catch (error) {
      this.#owned.delete(key)
      await owned.release()
      throw error
    }
    const { signal } = this.#closing
    const onEnded = (isDeleted: boolean): void => {
      if (!isDeleted) return
      owned.forget()
      if (this.#owned.get(key)?.segment === segment) this.#owned.delete(key)
    }
    retryInBackground(clock, signal, () => untilDeleted(engine, owned.key, signal)).then(
      onEnded,
      reportAs(engine, 'watch the ownership of a segment'),
    )
  }

  async #segmentAt(key: string): Promise<OwnedSegment> {
    const owned = this.#owned.get(key)
    if (owned === undefined) throw notOwner()
    await owned.loaded
    return owned.segment
  }

  async #serve(): Promise<PagerRow> {
    const at = (key: string): Promise<OwnedSegment> => this.#segmentAt(key)
    const nextHold = (): number => ++this.#lastHold
    const { capability } = await this.#member.serve(
      PagerService,
      {
        async fetch(encoded, { caller, signal }) {
          const request = decode(encoded) as Fetch
          return await (await at(request.key)).fetch(request, caller, signal)
        },
        async *hold(claim, { signal }) {
          yield* (await at(claim.key)).hold(claim, nextHold(), signal)
        },
        commit: async ({ key, changes, hold }, { signal }) => await (await at(key)).commit(changes, hold, signal),
        flush: async (key, { signal }) => await (await at(key)).flush(signal),
        async resign(key) {
          const segment = await at(key)
          if (segment.writesThrough) await segment.leave()
        },
        invalidate: ({ key, pages }, { caller }) => this.#events.onInvalidated(key, pages, caller),
      },
      { speaksForItself: true, closesLast: true, concurrency: handlersMax, onClosing: () => this.#leave() },
    )
    return { address: this.#member.address, capability }
  }

  async #leave(): Promise<void> {
    this.#close()
    await Promise.all(Array.from(this.#owned.values(), ({ segment }) => segment.leave()))
  }

  #close(): void {
    this.#closing.abort()
    this.#events.onClosing()
  }
}

function lost({ path }: Head, isStillLost: boolean): CardumenError {
  const hint = isStillLost
    ? 'Return it to its last flush with system.segments.restore, and map it again.'
    : 'It was restored or created again since. Open and map it again.'
  return new CardumenError('segment-lost', `The segment ${path} has lost writes that were not flushed.`, { hint })
}
