/** Reads the files that people write. They must be UTF-8, because a guess at another encoding could silently change letters. */
import { closeSync, openSync, readSync } from 'node:fs'
import { CardumenError } from '../base/cardumen-error.ts'
import { attempt } from '../base/thrown.ts'

const pieceBytes = 65_536
export const moduleBytesMax = 67_108_864
export const credentialBytesMax = 16_777_216

/** @throws CardumenError `option-invalid` if it is not text or is larger than `bytesMax`; the errors of `node:fs`. */
export function readTextSync(path: string, bytesMax: number): string {
  return new FileDecoder(path).end(readBytesSync(path, bytesMax))
}

/** Reads certificates, keys or passwords. Throws like `readTextSync`. */
export function readCredentialFile(path: string): string {
  return readTextSync(path, credentialBytesMax)
}

/** Node loads every module as UTF-8, and silently replaces the letters of another encoding. Throws like `readTextSync`. */
export function checkModuleText(path: string): void {
  readTextSync(path, moduleBytesMax)
}

/** Reads a file that need not be text. It may be endless, as a pipe or a device is. Throws like `readTextSync`. */
export function readBytesSync(path: string, bytesMax: number): Buffer {
  const pieces: Buffer[] = []
  let sizeBytes = 0
  const descriptor = openSync(path, 'r')
  try {
    for (;;) {
      const piece = Buffer.allocUnsafe(pieceBytes)
      const readBytes = readSync(descriptor, piece)
      if (readBytes === 0) return Buffer.concat(pieces)
      sizeBytes += readBytes
      checkSize(path, sizeBytes, bytesMax)
      pieces.push(piece.subarray(0, readBytes))
    }
  } finally {
    closeSync(descriptor)
  }
}

export function checkSize(path: string, sizeBytes: number, bytesMax: number): void {
  if (sizeBytes > bytesMax)
    throw new CardumenError('option-invalid', `${nameOf(path)} is larger than ${bytesMax.toLocaleString('en')} bytes.`)
}

/** Decodes one file, and drops its byte order mark. Its methods throw `option-invalid` unless the bytes are UTF-8 text. */
export class FileDecoder {
  readonly #path: string
  readonly #decoder = new TextDecoder('utf-8', { fatal: true })

  constructor(path: string) {
    this.#path = path
  }

  /** The piece may end inside a character. */
  decode(piece: Uint8Array): string {
    return this.#textOf(piece, { stream: true })
  }

  end(lastPiece?: Uint8Array): string {
    return this.#textOf(lastPiece, { stream: false })
  }

  #textOf(piece: Uint8Array | undefined, options: { readonly stream: boolean }): string {
    const text = attempt(() => this.#decoder.decode(piece, options))
    // UTF-16 without a byte order mark can be valid UTF-8 in which every second character is NUL.
    if (text !== undefined && !text.includes('\0')) return text
    const reason = text === undefined ? '' : ': it contains zero bytes'
    throw new CardumenError('option-invalid', `${nameOf(this.#path)} is not UTF-8 text${reason}. Save it as UTF-8.`)
  }
}

/** Splits at LF, CRLF and CR. A program that converts CRLF once more writes CR CR LF, which is one line end too. */
export function linesOf(text: string): string[] {
  return text.split(/\r{0,2}\n|\r/)
}

export function nameOf(path: string): string {
  return path === '-' ? 'The standard input' : path
}
