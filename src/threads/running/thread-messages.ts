/**
 * Messages between the threads of a process and its service thread.
 *
 * thread ──[ start | keep | release | hear-errors ]─────▶ service    about another thread
 * thread ──[ ask ]──▶ service ──[ answer | refusal ]──▶ thread     `withdraw`: the caller no longer waits
 * thread ──[ ended ]────────────────────────────────────▶ service    about itself, once
 * thread ──[ adopt ]────────────────────────────────────▶ service    about a worker of its own, as pools have
 * thread ──[ worker-failed ]────────────────────────────▶ service    about such a worker, if an error ended it
 * service ──[ live ]──▶ main thread         whether any thread must keep the process alive
 * service ──[ thread-error ]──▶ thread      to each thread that listens for errors
 *
 * Each thread that `Thread` started has a port of its own. A worker that the program started itself has none, and uses
 * broadcast channels, which cannot transfer objects.
 */
import type { MessagePort } from 'node:worker_threads'
import type { WantedOutput } from '../../platform/workers.ts'
import { arenaName } from '../memory/arena.ts'
import type { PackedArguments } from '../sending/arguments.ts'
import type { FunctionOutcome } from '../sending/function-outcome.ts'
import type { PackedError } from '../../base/codec/tagged.ts'

/** Name of the broadcast channel on which workers without a port send messages to the service of their arena. */
export function serviceChannelName(): string {
  return `cardumen.threads.service.${arenaName()}`
}

/** Identifies a thread: the number of a party is reused, with a new generation. */
export interface ThreadKey {
  /** Number of the thread among all threads that this process ever had. */
  readonly id: number
  readonly party: number
  readonly generation: number
}

/** Everything that the service needs to start a thread. */
export interface ThreadStart extends ThreadKey {
  readonly name: string
  readonly isDaemon: boolean
  readonly module: string
  readonly functionName: string
  readonly memoryMegabytesMax: number | undefined
  readonly stackMegabytes: number | undefined
  /**
   * A port that contains the arguments, so that they are cloned only once; or the arguments themselves, if the sender
   * cannot transfer a port.
   */
  readonly args: MessagePort | PackedArguments
  /** If output is wanted, the last argument is the port for it. */
  readonly wanted: WantedOutput | undefined
}

/** How a thread ended. */
export type Outcome =
  FunctionOutcome<PackedArguments> | { readonly kind: 'exited'; readonly how: string; readonly isReported: boolean }

export type ToService =
  | { readonly kind: 'start'; readonly start: ThreadStart }
  /** Other threads may ask for the thread's outcome. */
  | { readonly kind: 'keep'; readonly thread: number }
  /** The only handle that could ask for the thread's outcome is gone. */
  | { readonly kind: 'release'; readonly thread: number }
  | { readonly kind: 'ended'; readonly outcome: Outcome }
  /** Starts or stops sending errors that end threads to this thread, instead of printing them. */
  | { readonly kind: 'hear-errors'; readonly isOn: boolean }
  /**
   * The sender is starting a worker of its own, which was entered as this party and has the other end of the port. The
   * port closes when the worker is gone.
   */
  | { readonly kind: 'adopt'; readonly party: number; readonly port: MessagePort }
  /** An error ended a worker of the sender that has no port to report it. */
  | { readonly kind: 'worker-failed'; readonly name: string; readonly id: number; readonly error: PackedError }
  | Ask
  | { readonly kind: 'withdraw'; readonly ask: number }

export interface Ask {
  readonly kind: 'ask'
  readonly ask: number
  readonly operation: string
  readonly payload: unknown
  /** The caller is asleep on its wait row, and must be woken. */
  readonly isBlocking: boolean
}

export type FromService =
  | { readonly kind: 'answer'; readonly ask: number; readonly value: unknown }
  | { readonly kind: 'refusal'; readonly ask: number; readonly error: PackedError }
  | { readonly kind: 'live'; readonly count: number; readonly startsSeen: number }
  | { readonly kind: 'thread-error'; readonly name: string; readonly id: number; readonly error: PackedError }

/** A message from a worker without a port, sent over the service's channel. */
export interface Broadcast {
  readonly from: string
  readonly party: number
  readonly message: ToService
}

/** Worker data of a thread. */
export interface ThreadData {
  readonly start: ThreadStart
  readonly port: MessagePort
}

/** Worker data of the service thread. */
export interface ServiceData {
  readonly party: number
  /** The main thread's party. */
  readonly mainParty: number
  readonly port: MessagePort
}
