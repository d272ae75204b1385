/** Reads a file that the user has chosen, piece by piece. It never leaves the browser. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'

const pieceBytes = 1 << 20

/** @throws CardumenError `trace-invalid` unless the file is UTF-8 text. */
export async function* fileText(file: File, stop: AbortSignal): AsyncGenerator<string> {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  for (let start = 0; start < file.size; start += pieceBytes) {
    const bytes = await bytesOf(file, start, start + pieceBytes)
    stop.throwIfAborted()
    const text = attempt(() => decoder.decode(bytes, { stream: start + pieceBytes < file.size }))
    // UTF-16 without a byte order mark can be valid UTF-8 in which every second character is NUL.
    if (text === undefined || text.includes('\0'))
      throw new CardumenError('trace-invalid', `${file.name} is not UTF-8 text. Save it as UTF-8.`, {
        hint: 'If it is compressed, unpack it.',
      })
    yield text
  }
}

async function bytesOf(file: File, start: number, end: number): Promise<Uint8Array> {
  try {
    return new Uint8Array(await file.slice(start, end).arrayBuffer())
  } catch (cause) {
    const message = `${file.name} cannot be read: it is a folder, or has changed since it was chosen.`
    throw new CardumenError('trace-invalid', message, { cause, hint: 'Choose the file again.' })
  }
}
