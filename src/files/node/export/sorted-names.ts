/**
 * Lists a host's folder in the order of a directory, with bounded memory.
 *
 * A file system lists in no order, so one scan keeps only the first batch of names after a position. The following pages
 * are taken from that batch as long as the folder has not changed.
 */
import { Buffer } from 'node:buffer'
import { rowNameOf } from '../../storage/interface.ts'
import type { HostEntry, HostFolder } from './host-folder.ts'

const batchNamesDefault = 32_768
const batchesMax = 4

/** A name is kept as its UTF-8 bytes, one in each character, so that texts compare as the directory's names do. */
interface Batch {
  readonly after: string
  readonly keys: readonly string[]
  readonly isLast: boolean
}

export class SortedNames {
  readonly #host: Pick<HostFolder, 'names'>
  readonly #batchNames: number
  readonly #batches = new Map<string, Batch>()

  constructor(host: Pick<HostFolder, 'names'>, batchNames = batchNamesDefault) {
    this.#host = host
    this.#batchNames = batchNames
  }

  /** Yields names of rows. A listing from the start always reads the folder again. */
  async *of(folder: HostEntry, prefix: string, afterName: string): AsyncGenerator<string> {
    const id = `${folder.stamp}/${prefix}`
    for (let after = keyOf(afterName); ;) {
      let batch = this.#batches.get(id)
      if (batch === undefined || after === '' || !covers(batch, after)) batch = await this.#scan(folder, prefix, after)
      this.#batches.delete(id)
      if (batch.keys.length > 0) this.#batches.set(id, batch)
      for (const oldest of [...this.#batches.keys()].slice(0, -batchesMax)) this.#batches.delete(oldest)
      for (const key of batch.keys) {
        if (key <= after) continue
        after = key
        yield Buffer.from(key, 'latin1').toString()
      }
      if (batch.isLast) return
    }
  }

  async #scan(folder: HostEntry, prefix: string, after: string): Promise<Batch> {
    const keys: string[] = []
    let isLast = true
    const trim = (): void => {
      if (keys.sort().splice(this.#batchNames).length > 0) isLast = false
    }
    for await (const name of this.#host.names(folder)) {
      const rowName = rowNameIfAny(name)
      if (rowName === undefined || !rowName.startsWith(prefix)) continue
      const key = keyOf(rowName)
      if (key > after && keys.push(key) >= 2 * this.#batchNames) trim()
    }
    trim()
    return { after, keys, isLast }
  }
}

function covers(batch: Batch, after: string): boolean {
  return batch.after <= after && (batch.isLast || after < (batch.keys.at(-1) ?? ''))
}

function keyOf(name: string): string {
  return Buffer.from(name).toString('latin1')
}

/** Undefined for a text that is not a valid file name. */
export function rowNameIfAny(name: string): string | undefined {
  try {
    return rowNameOf(name)
  } catch {
    return undefined
  }
}
