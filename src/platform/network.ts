/**
 * Streams of bytes between members: what Unix sockets, TCP and TLS have in common.
 *
 * A connection delivers bytes in order or breaks; it never loses a byte in the middle. The receiver owns the chunks that
 * arrive, and they are not written to again, except for lent chunks, which save memory when much data arrives. Chunks
 * passed to `write` must not be changed until the connection is closed.
 */
import type { LeaseId } from './engine.ts'

export interface Network {
  /**
   * Accepts connections at an endpoint that the network chooses.
   * @param onMoved - called with the new endpoints when the old one has vanished; called again until it resolves.
   * @param lease - the member's, for what the network keeps in the engine.
   * @throws CardumenError `state-unwritable` if no socket can be created.
   */
  listen(
    name: string,
    onConnection: (connection: Connection) => void,
    onMoved?: (endpoints: readonly Endpoint[]) => Promise<void>,
    lease?: LeaseId,
  ): Promise<Listener>
  /** @throws CardumenError `unreachable` if nothing listens there, or there is no answer within `timeoutMs`. */
  dial(endpoint: Endpoint, options: { readonly timeoutMs: number }): Promise<Connection>
  /**
   * Opens a connection that a third party carries, for when dialling fails. Undefined if the member with these endpoints cannot
   * be reached that way. Only the handshake shows whether it is there.
   */
  relay?(endpoints: readonly Endpoint[]): Connection | undefined
  /**
   * Whether the member with these endpoints runs on another host, so that links to it need heartbeats. Both members must
   * get the same answer. Default: false.
   */
  isRemote?(endpoints: readonly Endpoint[]): boolean
}

/** With the name of a listener, this is its endpoint for other containers that share its state folder. */
export const volumeScheme = 'volume:'

/** Only the network reads it: `unix:/path/of/socket`, `tcp:host:port`, `tls:host:port`, …. */
export type Endpoint = string

export interface Listener {
  readonly endpoints: readonly Endpoint[]
  close(): Promise<void>
}

export interface Connection {
  /** If true, write nothing before `onEncrypted`. */
  readonly isEncrypted?: boolean
  /** If true, every write is costly, so the link has no heartbeats and gives way to a direct one. */
  readonly isRelayed?: boolean
  /** Bytes that have arrived so far, if some can arrive long before `onData` delivers them. */
  readonly arrivedBytes?: number
  /** Bytes of small messages to gather before a write, unless the turn ends first. Default: a few KiB. */
  readonly batchBytes?: number
  /** The owner must call this immediately after it gets the connection; earlier events are kept for it. */
  handle(events: ConnectionEvents): void
  /** Sends the chunks in order as one batch. False if the buffer is full: wait for `onDrain` before writing more. */
  write(chunks: readonly Uint8Array[]): boolean
  /** Bytes passed to `write` that have not left this process yet. */
  readonly bufferedBytes: number
  /** `pause` and `resume` stop and restart reading, for back-pressure. */
  pause(): void
  resume(): void
  /** Sends everything written so far, then closes. `onClose` follows. */
  end(): void
  /** Closes immediately. `onClose` follows. */
  destroy(): void
}

/** What an encrypted connection has learnt from its peer's certificate. */
export type Certification =
  | {
      readonly kind: 'certified'
      /** The key in the certificate, 32 raw bytes. */
      readonly publicKey: Uint8Array
      /** The same at both ends of this connection, and different for every other. */
      readonly binding: Uint8Array
    }
  | { readonly kind: 'refused'; readonly reason: string }

export interface ConnectionEvents {
  /** Comes before the first data of an encrypted connection. The owner must close one that is `refused`. */
  onEncrypted?(peer: Certification): void
  /** The bytes of a lent chunk are valid only until this method returns. */
  onData(chunk: Uint8Array, isLent?: boolean): void
  onDrain(): void
  /** The last event, called once. `error` is the reason if the connection broke. */
  onClose(error: unknown): void
}
