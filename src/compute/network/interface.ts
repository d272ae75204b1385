/**
 * The TCP server: a member makes connections for others, to destinations that it has named.
 *
 * A network and its connections are two services. The first has a kept identity, so its capabilities outlive the process.
 * The second has none, so those of connections end with their sockets, and revoking one stores nothing.
 */
import type { Signal } from '../../base/signal.ts'
import { anyCapability, listOf, text, truth } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'

/** The most bytes in one `write`, and about the most that wait at the server for a `read`. */
export const chunkBytesMax = 1_048_576
export const destinationsMax = 256
const destination = text(128)

export const NetworkService = defineService('network', {
  destinations: { right: 'read', output: listOf(destination, destinationsMax), idempotent: true },
  /** The caller becomes the holder of the connection. */
  connect: { right: 'create', input: destination, output: anyCapability() },
})

/** A caller has at most one `read` and one `write` in progress, which orders the bytes and gives back pressure. */
export const ConnectionService = defineService('connection', {
  /** Waits for bytes. An empty result is the end. The argument is ignored. */
  read: { right: 'read', raw: true },
  /** Waits like `read`, but takes nothing. True if the destination has ended its side, and there is nothing to read. */
  peek: { right: 'read', output: truth() },
  /** Answers when the operating system has taken the bytes. */
  write: { right: 'modify', raw: true },
  /** Tells the destination that no more bytes follow. Reading continues. */
  end: { right: 'modify' },
  /** True if the connection was handed on, and the caller is now its holder. Otherwise the caller only shares it. */
  attach: { output: truth() },
  /** For the holder. Its reads fail with `interrupted` from now on. The next reader gets the given bytes first. */
  handOn: { raw: true },
  /** For the holder. */
  close: {},
})

/** A connection to a destination, on the host that offers it. Its methods fail with `connection-failed`. */
export interface TcpSocket {
  /** Takes the bytes that have arrived. Empty at the end; undefined if there are none yet. */
  read(): Uint8Array | undefined
  write(bytes: Uint8Array): Promise<void>
  end(): Promise<void>
  /** Ends the writes in progress too. With `isCut`, the destination gets an error in place of an orderly end. */
  close(isCut: boolean): void
}

/**
 * Connects to one destination.
 * @param onReadable - to be called whenever `read` may have a new result.
 * @throws CardumenError `destination-refused`, `connection-failed`.
 */
export type Dial = (onReadable: () => void, signal: Signal) => Promise<TcpSocket>
