/**
 * An object of another process, as the threads of this process use it: through the service thread.
 *
 * A wait can end early, before the home answers. If the home then still grants the operation, the service thread undoes
 * it. The home also gets the time limit, and this side waits slightly longer, so that a limit of 0 ms still allows one
 * attempt.
 */
import { isMainThread } from 'node:worker_threads'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { partyText, self } from '../memory/parties.ts'
import { whenLong } from '../waiting/block.ts'
import { askService, askServiceBlocking, askServiceNow } from '../running/service-client.ts'
import type { Remote } from '../sending/remote.ts'
import type { Packed } from '../sending/shareable.ts'
import { type AsyncWaitOptions, deadlineOf, type WaitOptions } from '../waiting/wait-options.ts'
import { currentProcess } from './current-process.ts'
import { type HomeReference, settledOperation } from './home-messages.ts'
import type { RemoteOperation } from './cross-process-operations.ts'

/** Additional time for the round trip, beyond the time limit of the operation itself. */
const tripMsMax = 1_000
/**
 * Time limit for operations that do not wait in the home process. If the home is stopped, the caller is blocked for
 * this long. On a busy machine even a `release` can take seconds, since the first operation starts the service thread;
 * if it failed, other threads would wait forever.
 */
const answerMsMax = 30_000

/** Codes of errors that end a wait on this side, before the home has answered. */
const endsEarly: ReadonlySet<string> = new Set(['cancelled', 'interrupted', 'timed-out'])

/** The form in which an object of another process is sent. */
export interface RemoteState {
  readonly home: HomeReference
  readonly number: number
  /** Kind of the object in its home process. */
  readonly kind: string
  readonly name: string
}

const remotePrefix = 'remote '

/** Returns the key in `kinds.ts` for an object of this kind in another process. */
export function remoteKindOf(kind: string): string {
  return remotePrefix + kind
}

export function isRemoteKind(kind: string): boolean {
  return kind.startsWith(remotePrefix)
}

export class RemotePrimitive implements Remote {
  readonly #state: RemoteState

  constructor(state: RemoteState) {
    this.#state = state
  }

  get name(): string {
    return this.#state.name
  }

  get packed(): Packed {
    return { kind: remoteKindOf(this.#state.kind), state: this.#state }
  }

  async ask(operation: string, argument?: unknown, options: AsyncWaitOptions = {}): Promise<unknown> {
    const { home } = this.#state
    const stop = whenLong((stack) => void askService('remote-stack', { home, stack }).catch(() => undefined))
    try {
      return await askService('remote', this.#operation(operation, argument, options, false), withRoundTrip(options))
    } catch (error) {
      if (this.#mustSettle(operation, error))
        await askService('remote', this.#operation(settledOperation, undefined, {}, false), { timeoutMs: answerMsMax })
      throw error
    } finally {
      stop()
    }
  }

  askBlocking(operation: string, argument?: unknown, options: WaitOptions = {}): unknown {
    try {
      return askServiceBlocking('remote', this.#operation(operation, argument, options, true), withRoundTrip(options))
    } catch (error) {
      if (this.#mustSettle(operation, error)) this.askNow(settledOperation)
      throw error
    }
  }

  askNow(operation: string, argument?: unknown): unknown {
    return askServiceNow('remote', this.#operation(operation, argument, {}, true), { timeoutMs: answerMsMax })
  }

  /**
   * A thread that gives up waiting for a condition must hold the condition's lock again, and only the home knows when
   * it does.
   */
  #mustSettle(operation: string, error: unknown): boolean {
    return (
      this.#state.kind === 'condition' && operation === 'wait' && isCardumenError(error) && endsEarly.has(error.code)
    )
  }

  #operation(operation: string, argument: unknown, options: WaitOptions, isBlocking: boolean): RemoteOperation {
    deadlineOf(options)
    const { home, number, name } = this.#state
    const { timeoutMs } = options
    return { home, number, name, operation, argument, timeoutMs, isBlocking, threadName: threadName() }
  }
}

function withRoundTrip<Options extends WaitOptions>(options: Options): Options {
  return options.timeoutMs === undefined ? options : { ...options, timeoutMs: options.timeoutMs + tripMsMax }
}

/** Name of this thread in messages of the home process. */
function threadName(): string {
  return isMainThread ? `"${currentProcess().name}"` : `${partyText(self())} of "${currentProcess().name}"`
}
