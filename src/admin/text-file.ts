/** Reads the text files that a command is given, and its standard input. They must be UTF-8. */
import { createReadStream } from 'node:fs'
import { registerHooks } from 'node:module'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { isCardumenError } from '../base/cardumen-error.ts'
import { parseExactJson } from '../base/exact-json.ts'
import { moduleFailed } from '../base/module-errors.ts'
import { oneLine } from '../base/safe-text.ts'
import { messageOf } from '../base/thrown.ts'
import { checkModuleText, checkSize, FileDecoder, linesOf, nameOf } from '../os/text-decoding.ts'
import { systemErrorText, usageError } from './errors.ts'

/**
 * Returns the whole text of a file; "-" means stdin.
 * @throws CardumenError `option-invalid` if it cannot be read, is not text, or is larger than `bytesMax`.
 */
export async function readText(path: string, bytesMax: number): Promise<string> {
  let text = ''
  for await (const piece of textPieces(path, bytesMax)) text += piece
  return text
}

/**
 * Returns the lines of a file, and throws like `readText`. A byte order mark inside it begins a file that `cat` has
 * appended, and so a new line.
 */
export async function readTextLines(path: string, bytesMax: number): Promise<string[]> {
  return linesOf(await readText(path, bytesMax)).flatMap((line) => line.replace(/^\uFEFF+/, '').split(/\uFEFF+/))
}

/** Yields the same text in pieces, for files that may be larger than memory. A piece may end between any two characters. */
export async function* textPieces(path: string, bytesMax = Infinity): AsyncGenerator<string> {
  const decoder = new FileDecoder(path)
  let sizeBytes = 0
  for await (const chunk of chunksOf(path)) {
    sizeBytes += chunk.length
    checkSize(path, sizeBytes, bytesMax)
    yield decoder.decode(chunk)
  }
  yield decoder.end()
}

async function* chunksOf(path: string): AsyncGenerator<Buffer> {
  try {
    yield* (path === '-' ? process.stdin : createReadStream(path)) as AsyncIterable<Buffer>
  } catch (cause) {
    throw usageError(`${systemErrorText(cause, nameOf(path))}.`, undefined, cause)
  }
}

/** @param what - the subject of the error. @throws CardumenError `option-invalid` */
export async function readJson(what: string, path: string, bytesMax: number, hint?: string): Promise<unknown> {
  const text = await readText(path, bytesMax)
  try {
    return parseExactJson(text)
  } catch (cause) {
    // The message quotes the file, which has many lines.
    const reason = oneLine(messageOf(cause))
    throw usageError(`${what} cannot be read: ${reason}.`, hint, cause)
  }
}

/**
 * Imports a module whose values a command stores or serves, such as a configuration. Its own files must be UTF-8.
 * @throws CardumenError `option-invalid`, `module-failed`.
 */
export async function importSettings(url: string): Promise<object> {
  const hooks = registerHooks({
    load(loaded, context, next) {
      if (loaded.startsWith('file:') && !loaded.includes('/node_modules/') && context.format !== 'addon')
        checkModuleText(fileURLToPath(loaded))
      return next(loaded, context)
    },
  })
  try {
    return (await import(url)) as object
  } catch (error) {
    throw isCardumenError(error, 'option-invalid') ? error : moduleFailed(url, error)
  } finally {
    hooks.deregister()
  }
}
