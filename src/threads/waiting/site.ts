/**
 * What locks, semaphores, channels and the other primitives have in common.
 *
 * A `Site` says where a primitive is: in a row of this process's arena, or in another process. `Primitive` is the public
 * base class over it. The two are separate so that programs see nothing of rows and connections.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionalName, checkOptionNames } from '../../base/option-checks.ts'
import { arena, wordsPerRow } from '../memory/arena.ts'
import {
  addPrimitive,
  isOpen,
  ownWordsAt,
  type PrimitiveHandle,
  primitive,
  type PrimitiveKind,
  primitiveName,
  publishPrimitive,
  removePrimitive,
} from '../memory/primitives.ts'
import { type Remote, serve, type Served } from '../sending/remote.ts'
import { assertMayBlock, holderDied, mayBlock, type Waiting } from './block.ts'
import type { AsyncWaitOptions } from './wait-options.ts'
import { raiseAll, raiseIn, raising, waitIn } from './wait-table.ts'
import { pack, type Packed, type Shareable } from '../sending/shareable.ts'

/** The handle of a remote primitive. Row 0 is never assigned, so it never counts as open. */
const nowhere: PrimitiveHandle = { index: 0, generation: -1 }

/** The name of a primitive, which errors and reports of deadlocks show. */
export interface NamedOptions {
  /** Name in messages and in `cardumen threads`; at most 62 bytes are kept. */
  readonly name?: string
}

/** What another thread needs in order to use a primitive. Kinds add the settings that never change. */
export interface PrimitiveState {
  readonly handle: PrimitiveHandle
}

const existingKey = Symbol('cardumen.threads.existing')

/** Options that make a constructor use an existing primitive instead of creating one. */
export function existing(source: PrimitiveState | Remote): object {
  return { [existingKey]: source }
}

/** Returns what was passed to `existing`, or undefined for the options of a program. */
function existingIn(options: object): PrimitiveState | Remote | undefined {
  return (options as { readonly [existingKey]?: PrimitiveState | Remote })[existingKey]
}

export class Site<State extends PrimitiveState = PrimitiveState> {
  /** Exactly one of `remote` and `state` is defined. */
  readonly remote: Remote | undefined
  readonly state: State | undefined
  readonly handle: PrimitiveHandle
  readonly words: Int32Array<SharedArrayBuffer>
  /** Index of the first word that belongs to the primitive's kind. */
  readonly at: number
  readonly #label: string

  /** Calls `create` unless the options name an `existing` primitive. `label` is the kind's name in messages. */
  constructor(label: string, options: object, optionNames: readonly string[], create: () => State) {
    const existing = existingIn(options)
    if (existing === undefined) checkOptionNames(`The new ${label}`, options, optionNames)
    const source = existing ?? create()
    this.#label = label
    this.remote = 'ask' in source ? source : undefined
    this.state = 'ask' in source ? undefined : (source as State)
    this.handle = this.state?.handle ?? nowhere
    this.words = arena().words
    this.at = ownWordsAt(this.handle.index)
  }

  get name(): string {
    return this.remote?.name ?? primitiveName(this.handle.index)
  }

  /** The primitive's name in messages. */
  get text(): string {
    return `${this.#label} "${this.name}"`
  }

  get isOpen(): boolean {
    return Atomics.load(this.words, this.at - primitive.own + primitive.generation) === this.handle.generation
  }

  /** @throws CardumenError `closed` */
  assertOpen(): void {
    if (!this.isOpen) throw new CardumenError('closed', `${this.text} was closed.`)
  }

  /** Reads one of the kind's own words, wherever the primitive lives. @throws CardumenError `closed` */
  load(word = 0): number {
    if (this.remote !== undefined) return Number(this.remote.askNow('load', word))
    this.assertOpen()
    return Atomics.load(this.words, this.at + word)
  }

  /** @throws CardumenError `would-block` */
  assertMayBlock(method: string): void {
    if (!mayBlock) assertMayBlock(`${method}() of ${this.text}`, `….${method}Async()`)
  }

  /**
   * Tells the first thread that asks that a holder has died. `word` is where `reportDeadHolder` recorded that. For a
   * thread that does not wait.
   */
  throwIfAbandoned(word: number): void {
    const culprit = Atomics.exchange(this.words, this.at + word, 0)
    if (culprit !== 0) throw holderDied(this.text, culprit)
  }

  /**
   * The same for the wait in `row`; returns whether a holder has died. The wait is raised before the word is cleared:
   * from then on others can take the lock, and could grant it to a wait that is about to fail.
   */
  raiseIfAbandoned(word: number, row: number): boolean {
    const culprit = Atomics.load(this.words, this.at + word)
    if (culprit === 0) return false
    const found = waitIn(row)
    if (found !== undefined && raiseIn(found, raising.holderDied, culprit))
      Atomics.compareExchange(this.words, this.at + word, culprit, 0)
    return true
  }

  /** Describes a wait for this primitive. */
  waiting(attempt: Waiting['attempt'], more?: Partial<Waiting>): Waiting {
    return {
      primitive: this.handle.index,
      generation: this.handle.generation,
      what: () => this.text,
      attempt: (row, isSignalled) => {
        // The wait row is already open, so `close` will find it from now on.
        this.assertOpen()
        return attempt(row, isSignalled)
      },
      ...more,
    }
  }
}

/** What all synchronisation primitives have: a name, and a way to close them. */
export abstract class Primitive implements Shareable, Served {
  readonly #kind: string
  readonly #site: Site

  /** @param kind - the key in `kinds.ts` */
  protected constructor(kind: string, site: Site) {
    this.#kind = kind
    this.#site = site
  }

  get name(): string {
    return this.#site.name
  }

  /** Frees the primitive. Current waiters and later calls fail with `closed`. */
  close(): void {
    const { remote, handle } = this.#site
    if (remote !== undefined) return void remote.askNow('close')
    if (!isOpen(handle)) return
    removePrimitive(handle)
    raiseAll(handle.index, raising.closed)
  }

  [pack](): Packed {
    return this.#site.remote?.packed ?? { kind: this.#kind, state: this.#site.state }
  }

  /** Serves the operations that all kinds have. A kind overrides this to add its own. */
  [serve](_party: number, operation: string, argument: unknown, _options: AsyncWaitOptions): unknown {
    if (operation === 'close') return this.close()
    if (operation !== 'load')
      throw new CardumenError('operation-unknown', `${this.#site.text} has no operation "${operation}".`)
    checkCount('The word', argument, 0, wordsPerRow - primitive.own - 1)
    return this.#site.load(argument)
  }
}

/**
 * Takes a row for a new primitive. `own` has the initial values of the kind's own words.
 * @throws CardumenError `capacity-reached`
 */
export function newHandle(kind: PrimitiveKind, name: string | undefined, own: readonly number[] = []): PrimitiveHandle {
  checkOptionalName(name)
  const handle = addPrimitive(kind, name)
  const at = ownWordsAt(handle.index)
  own.forEach((value, word) => Atomics.store(arena().words, at + word, value))
  publishPrimitive(handle, kind)
  return handle
}
