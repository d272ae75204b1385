/**
 * Reads the text of a file. It must be UTF-8, or in the encoding that the user names: a wrong guess would put words into
 * the index that are in no file.
 */
import { isUtf8 } from 'node:buffer'
import { closeSync, openSync, readFileSync, readSync } from 'node:fs'

export interface FileText {
  readonly text: string
  readonly bytes: number
}

/** Why a file is skipped. */
export type NoText = 'binary' | 'otherEncoding' | 'unreadable'

const sniffedBytes = 1_024

/** `encoding` is for files that are not UTF-8. Only the beginning of a binary file is read. */
export function readFileText(path: string, encoding: string | undefined): FileText | NoText {
  try {
    // UTF-16 has zero bytes too, so it counts as binary.
    if (headOf(path).includes(0)) return 'binary'
    const content = readFileSync(path)
    const label = isUtf8(content) ? 'utf-8' : encoding
    return label === undefined
      ? 'otherEncoding'
      : { text: new TextDecoder(label).decode(content), bytes: content.length }
  } catch {
    return 'unreadable'
  }
}

function headOf(path: string): Buffer {
  const head = Buffer.alloc(sniffedBytes)
  const descriptor = openSync(path, 'r')
  try {
    return head.subarray(0, readSync(descriptor, head))
  } finally {
    closeSync(descriptor)
  }
}
