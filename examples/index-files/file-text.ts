/**
 * Reads the text of a file in one of the common encodings.
 *
 * UTF-8 and UTF-16 can be recognised by their bytes. Legacy code pages cannot be told apart, so such files are read only in the encoding that
 * the user names; a wrong guess would put words into the index that are in no file.
 */
import { isAscii, isUtf8 } from 'node:buffer'
import { closeSync, openSync, readFileSync, readSync } from 'node:fs'

export interface FileText {
  readonly text: string
  readonly bytes: number
}

/** Why a file is skipped. */
export type NoText = 'binary' | 'otherEncoding' | 'unreadable'

const sniffedBytes = 1_024
/** Control characters, and code points that are not characters. */
const notText = /[^\P{C}\p{Cf}\t\n\f\r]/u

/** `encoding` is for files that are neither UTF-8 nor UTF-16. Only the beginning of a binary file is read. */
export function readFileText(path: string, encoding: string | undefined): FileText | NoText {
  try {
    const head = headOf(path)
    const utf16 = utf16Of(head)
    if (utf16 === undefined && head.includes(0)) return 'binary'
    const content = readFileSync(path)
    const bytes = content.length
    if (utf16 !== undefined) return { text: new TextDecoder(utf16).decode(content), bytes }
    if (isAscii(content)) return { text: content.toString('latin1'), bytes }
    if (isUtf8(content)) return { text: content.toString('utf8'), bytes }
    if (notText.test(head.toString('latin1').replace(/[\u0080-\u009F]/g, ''))) return 'binary'
    return encoding === undefined ? 'otherEncoding' : { text: new TextDecoder(encoding).decode(content), bytes }
  } catch {
    return 'unreadable'
  }
}

/** Detects the encoding by its byte order mark or, without one, when no other encoding fits the bytes. */
function utf16Of(head: Buffer): 'utf-16le' | 'utf-16be' | undefined {
  if (head[0] === 0xff && head[1] === 0xfe) return 'utf-16le'
  if (head[0] === 0xfe && head[1] === 0xff) return 'utf-16be'
  if (!head.includes(0)) return undefined
  return (['utf-16le', 'utf-16be'] as const).find((encoding) => {
    const decoded = new TextDecoder(encoding).decode(head)
    // If the file is longer, the last character may be cut off.
    const text = head.length < sniffedBytes ? decoded : decoded.slice(0, -1)
    return /[\t -~]/.test(text) && !text.includes('\uFFFD') && !notText.test(text)
  })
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
