/** Reads a value that a command gets as JSON, in an operand or on its standard input. */
import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { readText } from '../../admin/text-file.ts'
import { parseExactJson } from '../../base/exact-json.ts'
import { oneLine } from '../../base/safe-text.ts'
import { attempt, messageOf } from '../../base/thrown.ts'
import { note } from './terminal.ts'

/** @param what - the subject of the error. @throws CardumenError `option-invalid` */
export async function jsonOperand(what: string, given: string | undefined, bytesMax: number): Promise<unknown> {
  if (given === undefined) return undefined
  checkEncoding(what, given)
  const source = given === '-' ? await readText('-', bytesMax) : given
  try {
    return parseExactJson(source)
  } catch (cause) {
    const hint =
      process.platform === 'win32'
        ? String.raw`In cmd.exe, write "{\"who\":\"you\"}". In any shell, you can pipe it in, with - as the argument.`
        : `Quote it for the shell: '{"who":"you"}', or '"you"' for a string.`
    throw usageError(`${what} is not valid JSON: ${oneLine(messageOf(cause))}`, hint, cause)
  }
}

/** Node has replaced the bytes of an operand that are not UTF-8. Only Linux still shows them, and not behind `npx`. */
function checkEncoding(what: string, operand: string): void {
  if (!operand.includes('\uFFFD')) return
  if (attempt(() => isUtf8(readFileSync('/proc/self/cmdline'))) === false)
    throw usageError(`${what} is not UTF-8.`, 'Save it as UTF-8, or convert it with iconv.')
  note(`${what} contains the replacement character U+FFFD, so it may not have been UTF-8.`)
}
