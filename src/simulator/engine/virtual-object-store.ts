/**
 * The object store in the virtual engine's database. Its requests use the client's connection, so they meet the engine's
 * faults. As in PostgreSQL, its writes keep no order with transactions, and can take effect after their client has died.
 */
import type { ObjectStore } from '../../platform/object-store.ts'
import { type Distribution, drawMs } from '../faults/fault.ts'
import type { Connection, RemoteEnd } from './engine-connection.ts'

/** The parts of each object. */
export type StoredObjects = Map<string, Uint8Array[]>

const writeDelay: Distribution = { kind: 'pareto', minMs: 0.2, shape: 1, maxMs: 500 }

export class VirtualObjectStore implements ObjectStore {
  readonly name = 'database'
  readonly partBytes = 1_048_576
  readonly objects: StoredObjects
  readonly #server: RemoteEnd
  readonly #connection: Connection

  constructor(objects: StoredObjects, server: RemoteEnd, connection: Connection) {
    this.objects = objects
    this.#server = server
    this.#connection = connection
  }

  async put(object: string, bytes: Uint8Array): Promise<void> {
    await this.putPart(object, '', 0, bytes)
  }

  beginUpload(): Promise<string> {
    return Promise.resolve('')
  }

  async putPart(object: string, _upload: string, index: number, bytes: Uint8Array): Promise<string> {
    const copy = new Uint8Array(bytes)
    await this.#write(copy.length, () => {
      const parts = this.objects.get(object) ?? []
      parts[index] ??= copy
      this.objects.set(object, parts)
    })
    return ''
  }

  completeUpload(): Promise<void> {
    return Promise.resolve()
  }

  read(object: string, offset: number, sizeBytes: number): Promise<Uint8Array | undefined> {
    return this.#connection.ask(false, object.length, (reply) => {
      const part = this.objects.get(object)?.[Math.floor(offset / this.partBytes)]
      const start = offset % this.partBytes
      reply(() => part?.slice(start, start + sizeBytes))
    })
  }

  readAll(objects: readonly string[]): Promise<ReadonlyMap<string, Uint8Array>> {
    return this.#connection.ask(false, objects.join().length, (reply) => {
      const found = new Map<string, Uint8Array>()
      for (const object of objects) {
        const part = this.objects.get(object)?.[0]
        if (part !== undefined) found.set(object, part.slice())
      }
      reply(() => found)
    })
  }

  remove(object: string): Promise<void> {
    return this.#write(object.length, () => this.objects.delete(object))
  }

  #write(sizeBytes: number, apply: () => void): Promise<void> {
    const server = this.#server
    return this.#connection.ask<void>(true, sizeBytes, (reply) => {
      server.time.after(drawMs(writeDelay, server.random), () => {
        // The engine's crash has failed the request.
        if (!server.isUp) return
        apply()
        reply(() => undefined)
      })
    })
  }
}
