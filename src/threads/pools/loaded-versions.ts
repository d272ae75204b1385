/**
 * Records, in shared memory, which version of each file the threads of a pool have loaded.
 *
 * Threads compare versions themselves, so they can start working without the pool's event loop. An entry combines a
 * hash of the path and a hash of the content in a single word; the first thread to write it determines the version.
 */
import { hash } from 'node:crypto'

/** Further files are not compared. An installed package counts as one file. */
const filesComparedMax = 4_096
const pathDigits = 10
const contentDigits = 6
const contentBits = 24n

export class LoadedVersions {
  readonly #entries: BigUint64Array<SharedArrayBuffer>

  constructor(memory = new SharedArrayBuffer(filesComparedMax * BigUint64Array.BYTES_PER_ELEMENT)) {
    this.#entries = new BigUint64Array(memory)
  }

  get memory(): SharedArrayBuffer {
    return this.#entries.buffer
  }

  /**
   * Returns the path of a file of which another thread has loaded a different version. All threads check files in the
   * same order, so one of them always wins.
   */
  conflictWith(digests: Readonly<Record<string, string>>): string | undefined {
    return Object.keys(digests)
      .toSorted()
      .find((path) => !this.#isSame(path, digests[path] as string))
  }

  /** Call this only while the pool has no threads. */
  clear(): void {
    this.#entries.fill(0n)
  }

  #isSame(path: string, digest: string): boolean {
    const entry = BigInt(`0x${digitsOf(path, pathDigits)}${digitsOf(digest, contentDigits)}`)
    const first = Number(entry >> contentBits) % filesComparedMax
    for (let step = 0; step < filesComparedMax; step++) {
      const before = Atomics.compareExchange(this.#entries, (first + step) % filesComparedMax, 0n, entry)
      if (before === 0n || before === entry) return true
      if (before >> contentBits === entry >> contentBits) return false
    }
    return true
  }
}

function digitsOf(text: string, count: number): string {
  return hash('sha1', text).slice(0, count)
}
