/**
 * Brings the items and progress of a function to its caller, from a thread, a task of a pool or a process.
 *
 *     function ──[ item | progress ]──▶ caller
 *     function ◀──[ credit | cancel ]── caller     one credit for each item that the loop has taken
 *
 * Between threads, each call has a message port for this. The function's result is sent separately.
 */
import { MessageChannel, type MessagePort, receiveMessageOnPort, type Transferable } from 'node:worker_threads'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { Wakeup } from '../../base/wakeup.ts'
import { type OutputKind, overtimeMs, RunningJob, throwIfCancelled } from '../../platform/running-job.ts'
import type { WantedOutput } from '../../platform/workers.ts'
import { hostClock } from '../../os/host-clock.ts'
import { currentJob } from '../../os/workers/current-job.ts'
import { HandedOver } from '../pools/hand-over.ts'
import { packArguments, type PackedArguments, unpackArguments, unpackNow } from './arguments.ts'
import type { Destination } from './sendable-check.ts'

/** Receives what a function gives to `reportProgress`. */
export interface ProgressOptions {
  /** Receives what the function passes to `reportProgress`. If it throws, the function is ended with that error. */
  onProgress?(this: void, progress: unknown): void
}

export interface Output {
  readonly kind: OutputKind
  readonly value: PackedArguments
}

export type OutputReply = 'credit' | 'cancel'

/** The function's side: sends items and progress. */
export class OutputWriter {
  readonly job: RunningJob
  readonly wanted: WantedOutput
  /** Resolves when a generator first has to wait for its reader. */
  readonly paused: Promise<void>

  constructor(wanted: WantedOutput, to: Destination, post: (output: Output, moved: readonly Transferable[]) => void) {
    const send = (kind: OutputKind, given: unknown): void => {
      try {
        const { value, transfer } =
          given instanceof HandedOver ? (given as HandedOver<unknown>) : new HandedOver(given, [])
        const packed = packArguments([value], { what: () => `The ${kind}`, transfer, to })
        const mayShare = kind === 'item' && to === 'thread'
        const shared = mayShare ? undefined : packed.shared[0]
        if (shared) throw new CardumenError('cannot-travel', `The ${kind} contains a ${shared.kind}; send plain data.`)
        post({ kind, value: packed }, transfer)
      } catch (error) {
        throw unsendable(error)
      }
    }
    const { promise, resolve } = Promise.withResolvers<void>()
    this.paused = promise
    this.wanted = wanted
    this.job = new RunningJob({ clock: hostClock, send, onPause: resolve })
  }

  static overPort(wanted: WantedOutput, port: MessagePort): OutputWriter {
    const writer = new OutputWriter(wanted, 'thread', (output, moved) =>
      port.postMessage(output, moved as Transferable[]),
    )
    port.on('message', (reply: OutputReply) => writer.onReply(reply))
    // The caller's thread may end without cancelling.
    port.on('close', () => writer.job.cancel())
    if (wanted === 'progress') port.unref()
    return writer
  }

  onReply(reply: OutputReply): void {
    if (reply === 'credit') this.job.grant()
    else this.job.cancel()
  }

  /** Calls the function, and resolves to its result once all output has been sent. */
  async run(call: () => unknown): Promise<unknown> {
    try {
      return await currentJob.run(this.job, () => (this.wanted === 'items' ? this.job.stream(call()) : call()))
    } finally {
      this.job.finish()
    }
  }
}

/** The caller's side: receives items and progress. */
export class OutputReader {
  /** Sends a reply to the function. Set by `openPort`, or else by the owner. */
  reply: (reply: OutputReply) => void = () => undefined
  readonly #options: ProgressOptions
  readonly #kill: () => void
  readonly #items: PackedArguments[] = []
  #port: MessagePort | undefined
  #failure: { readonly error: unknown } | undefined
  readonly #wakeup = new Wakeup()

  /** @param kill - ends the function by force, so that the wait for its result ends. */
  constructor(options: ProgressOptions, kill: () => void) {
    this.#options = options
    this.#kill = kill
  }

  /** Returns the port for `OutputWriter.overPort`. */
  openPort(): MessagePort {
    const { port1, port2 } = new MessageChannel()
    this.#port = port1
    this.reply = (reply) => port1.postMessage(reply)
    port1.on('message', (output: Output) => this.onOutput(output)).unref()
    return port2
  }

  onOutput({ kind, value }: Output): void {
    if (this.#failure !== undefined) return
    try {
      if (kind === 'item') this.#items.push(value)
      else this.#options.onProgress?.(unpackNow(value)[0])
    } catch (error) {
      this.#failure = { error }
      this.#kill()
    }
    this.#wakeup.wake()
  }

  /**
   * Call this when the function has ended: it reads output that the result has overtaken.
   * @throws the error of `onProgress`, if it threw
   */
  close(): void {
    while (this.#port !== undefined) {
      const received = receiveMessageOnPort(this.#port)
      if (received === undefined) break
      this.onOutput(received.message as Output)
    }
    this.#port?.close()
    this.#port = undefined
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /**
   * Yields the items, and then ends as `result` does, which must settle after `close`. Leaving the loop closes the
   * generator and waits for that.
   */
  async *items(result: Promise<unknown>, signal?: AbortSignal): AsyncGenerator<unknown, unknown, void> {
    let hasEnded = false
    const ended = Promise.allSettled([result]).then(() => {
      hasEnded = true
      this.#wakeup.wake()
    })
    try {
      for (;;) {
        const item = this.#items.shift()
        if (item !== undefined) {
          throwIfCancelled(signal)
          this.reply('credit')
          yield (item.shared.length === 0 ? unpackNow(item) : await unpackArguments(item))[0]
        } else if (hasEnded) return await result
        else await this.#wakeup.next()
      }
    } finally {
      this.reply('cancel')
      const timer = setTimeout(this.#kill, overtimeMs)
      await ended
      clearTimeout(timer)
    }
  }
}

/** `executed` is always `yes`: the function ran, whatever the cause says. */
export function unsendable(cause: unknown): CardumenError {
  if (!isCardumenError(cause, 'cannot-travel') && !isCardumenError(cause, 'too-large')) {
    const text = `The result cannot be sent: ${messageOf(cause)}`
    return new CardumenError('cannot-travel', text, { executed: 'yes', cause })
  }
  const { code, message, hint } = cause
  return new CardumenError(code, message, { executed: 'yes', ...(hint === undefined ? {} : { hint }) })
}
