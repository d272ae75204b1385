/**
 * This member's copy of one replicated object. It follows the object's row in the engine, so it sees only committed
 * states, in the order of their commits, and does not depend on the owner.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { ignoreCardumenError } from '../../../base/cardumen-error.ts'
import { signalSource } from '../../../base/signal.ts'
import { watchAfter } from '../../../kernel/follow.ts'
import { decodeRow } from '../../../store/rows.ts'
import type { Contents } from '../../contents/client.ts'
import type { HandlerParts, Snapshot } from './invocation.ts'
import { objectKeyOf, type ObjectRow } from './rows.ts'
import { versionOf } from './state.ts'
import { openState } from './stored-state.ts'

export interface ReplicaParts extends HandlerParts {
  readonly contents: Contents
}

/** One value of the row. It is decoded only if a read needs it. */
interface Version {
  readonly value: Uint8Array | undefined
  opening?: Promise<Snapshot | undefined>
  snapshot?: Snapshot | undefined
}

export class Replica {
  readonly parts: ReplicaParts
  wasRead = true
  readonly #key: string
  readonly #closing = signalSource()
  #version: Version = { value: undefined }
  #revision = -1
  #isWatching = false
  #isCaughtUp = false
  #catchingUp: Promise<void> | undefined

  constructor(parts: ReplicaParts) {
    this.parts = parts
    this.#key = objectKeyOf(parts.id)
  }

  /** Undefined if `load` is needed. */
  get snapshot(): Snapshot | undefined {
    return this.#isCaughtUp ? this.#version.snapshot : undefined
  }

  /** Undefined if the owner must answer: it creates and migrates the state, and reports what is wrong with it. */
  async load(): Promise<Snapshot | undefined> {
    try {
      await (this.#catchingUp ??= this.#catchUp())
      const version = this.#version
      return (version.snapshot = await (version.opening ??= this.#open(version)))
    } catch (error) {
      delete this.#version.opening
      this.invalidate()
      return ignoreCardumenError(error)
    }
  }

  /** Later reads see everything that has been committed by now. */
  invalidate(): void {
    this.#isCaughtUp = false
    this.#catchingUp = undefined
  }

  close(): void {
    this.#closing.abort()
  }

  #catchUp(): Promise<void> {
    const catchingUp = this.parts.member.engine.list(this.#key, { entriesMax: 1 }).then((listing) => {
      this.#advance(listing.revision, listing.entries.find(({ key }) => key === this.#key)?.value)
      if (this.#catchingUp === catchingUp) this.#isCaughtUp = true
      if (!this.#isWatching) this.#watch().catch(ignoreCardumenError)
    })
    return catchingUp
  }

  /** After a failure, the next read lists the row and watches again. */
  async #watch(): Promise<void> {
    this.#isWatching = true
    try {
      await watchAfter(this.parts.member.engine, this.#key, this.#revision, this.#closing.signal, (change, at) => {
        if (change.key === this.#key) this.#advance(at, change.kind === 'put' ? change.value : undefined)
      })
    } finally {
      this.#isWatching = false
      this.invalidate()
    }
  }

  /** The watch may be behind a listing, or ahead of it. */
  #advance(at: number, value: Uint8Array | undefined): void {
    if (at <= this.#revision) return
    this.#revision = at
    const before = this.#version.value
    if (value === undefined || before === undefined || !equalBytes(value, before)) this.#version = { value }
  }

  async #open({ value }: Version): Promise<Snapshot | undefined> {
    const { contents, service } = this.parts
    const row = value && (decodeRow({ key: this.#key, value }) as ObjectRow)
    if (row?.version !== versionOf(service)) return undefined
    const state = await contents.load(row.state)
    // A default that this program's schema adds may differ on each member until an owner has stored it.
    const isComplete = equalBytes(state, (await openState(service, row, state)).state)
    return isComplete ? { state, alarms: row.alarms } : undefined
  }
}
