/**
 * Rewrites the generated parts of the reference: `npm run reference`. A test fails if that would change a page.
 *
 * The pages are committed, so that they can be read in the repository and in the package.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../tools.ts'
import { rewriteCommands } from './commands.ts'
import { rewriteErrors } from './errors.ts'
import { lessons, rewriteLesson } from './lessons.ts'
import { rewriteLimits } from './limits.ts'
import { rewriteRetryRules } from './retry-rules.ts'
import { textbookTexts } from './textbook-texts.ts'

/** Each page, with the function that brings its text up to date. */
export const generatedPages = {
  'docs/reference/command-line.md': rewriteCommands,
  'docs/reference/errors.md': rewriteErrors,
  'docs/reference/limits.md': rewriteLimits,
  'docs/guides/durable/retry.md': rewriteRetryRules,
  'src/lab/course/textbook-texts.ts': textbookTexts,
  ...Object.fromEntries(lessons.map((path) => [path, rewriteLesson])),
}

if (import.meta.main)
  for (const [path, rewrite] of Object.entries(generatedPages)) {
    const before = readFileSync(join(root, path), 'utf8')
    const after = rewrite(before)
    if (after !== before) writeFileSync(join(root, path), after)
    console.log(`${path} ${after === before ? 'is up to date' : 'was rewritten'}`)
  }
