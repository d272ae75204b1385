/** A journal of a mount, on the local disk. */
import { close, fstatSync, fsyncSync, ftruncateSync, openSync, readSync, rmSync, writeSync } from 'node:fs'
import type { Journal } from '../../mount/interface.ts'

export class JournalFile implements Journal {
  readonly #path: string
  readonly #descriptor: number

  constructor(path: string, flags: 'r' | 'r+' | 'wx+') {
    this.#path = path
    this.#descriptor = openSync(path, flags, 0o600)
  }

  sizeBytes(): number {
    return fstatSync(this.#descriptor).size
  }

  read(position: number, target: Uint8Array): number {
    return readSync(this.#descriptor, target, 0, target.length, position)
  }

  write(position: number, bytes: Uint8Array): void {
    for (let done = 0; done < bytes.length;)
      done += writeSync(this.#descriptor, bytes, done, bytes.length - done, position + done)
  }

  truncate(sizeBytes: number): void {
    ftruncateSync(this.#descriptor, sizeBytes)
  }

  sync(): void {
    fsyncSync(this.#descriptor)
  }

  unlink(): void {
    rmSync(this.#path, { force: true })
  }

  /** Freeing a large file takes long, so it happens in the background. */
  close(): Promise<void> {
    return new Promise((resolve) => close(this.#descriptor, () => resolve()))
  }
}
