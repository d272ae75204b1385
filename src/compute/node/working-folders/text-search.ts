/** Looks for a text in bytes that come piece by piece. */
import { createReadStream } from 'node:fs'
import { readlink } from 'node:fs/promises'

export class TextSearch {
  isFound = false
  readonly #text: Buffer
  #tail = Buffer.alloc(0)

  constructor(text: string) {
    this.#text = Buffer.from(text)
  }

  add(piece: Uint8Array): void {
    const bytes = Buffer.concat([this.#tail, piece])
    this.isFound ||= bytes.includes(this.#text)
    this.#tail = bytes.subarray(-this.#text.length)
  }
}

/** Resolves to one of the texts that the file contains, if any. */
export async function findInFile(
  file: string,
  isSymbolicLink: boolean,
  texts: readonly string[],
): Promise<string | undefined> {
  if (texts.length === 0) return undefined
  const searches = texts.map((text) => ({ text, search: new TextSearch(text) }))
  for await (const piece of isSymbolicLink ? [await readlink(file, 'buffer')] : createReadStream(file)) {
    for (const { text, search } of searches) {
      search.add(piece as Buffer)
      if (search.isFound) return text
    }
  }
  return undefined
}
