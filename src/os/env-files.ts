/** Reads the files of `--env-file`, with Node's own parser. Values are secrets, so no error quotes a file. */
import { parseEnv } from 'node:util'
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import { excerptOf } from '../base/excerpt.ts'
import { messageOf } from '../base/thrown.ts'
import { linesOf, readTextSync } from './text-decoding.ts'

const bytesMax = 1_048_576

/**
 * The variables of the files. As in Node, a later file replaces the values of an earlier one. Unlike Node, it also reads
 * lines that end in CR alone, and skips a byte order mark.
 * @throws CardumenError `option-invalid` if a file is missing or is not text.
 */
export function readEnvFiles(paths: readonly string[]): Record<string, string> {
  return Object.fromEntries(
    paths.flatMap((path) => Object.entries(parseEnv(envFileText(path)) as Record<string, string>)),
  )
}

function envFileText(path: string): string {
  try {
    return linesOf(readTextSync(path, bytesMax)).join('\n')
  } catch (cause) {
    if (isCardumenError(cause)) throw cause
    const isMissing = (cause as NodeJS.ErrnoException).code === 'ENOENT'
    const reason = isMissing ? 'does not exist' : `cannot be read: ${messageOf(cause)}`
    throw new CardumenError('option-invalid', `The environment file ${excerptOf(path)} ${excerptOf(reason)}.`, {
      cause,
    })
  }
}
