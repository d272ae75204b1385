/** Writes the codes of docs/reference/errors.md from src/base/error-codes.ts, whose comments have the cures. */
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { errorCodes, isErrorCode } from '../../src/base/error-codes.ts'
import { root } from '../tools.ts'
import { fillMarkers } from './markers.ts'

const table = 'src/base/error-codes.ts'

/** @throws Error if a code has no cure. */
export function rewriteErrors(page: string): string {
  const paragraphs: string[] = []
  const withoutCure = new Set(Object.keys(errorCodes))
  let cure: string[] = []
  for (const line of readFileSync(join(root, table), 'utf8').split('\n')) {
    const comment = /^ {2}\/\/ (.+)$/.exec(line)?.[1]
    const code = /^ {2}'?([\w-]+)'?:/.exec(line)?.[1] ?? ''
    if (comment?.startsWith('# ') === true) paragraphs.push(`#${comment}`)
    else if (comment !== undefined) cure.push(comment)
    else if (isErrorCode(code) && cure.length > 0) {
      const linked = cure.join(' ').replace(/(?<=\]\()docs\/[^)]+/g, (path) => posix.relative('docs/reference', path))
      paragraphs.push(`### ${code}`, errorCodes[code], linked)
      withoutCure.delete(code)
      cure = []
    }
  }
  for (const code of withoutCure) throw new Error(`Say what to do about "${code}" in a comment above it in ${table}.`)
  return fillMarkers(page, () => paragraphs)
}
