/**
 * Finds in a source text what matters to a bundle besides literal imports. It uses patterns instead of a parser, so a
 * computed import that it misses fails only when it runs.
 */
import { unescape } from 'node:querystring'
import { comments } from '../../../os/workers/imported-files.ts'

const commentsAndStrings = /\/\/.*|\/\*[^]*?\*\/|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"|`(?:\\.|[^`\\])*`/g
const importCall = /(?<![\w$.#])(?:import|require) ?\(/
const literalArgument = /\s*(?:'+\s*[,)]|new URL\(\s*'+\s*,\s*import\.meta\.url|\))/
/** The rest of a method's head, such as `import(file: string): void`. */
const parameters = /[^()]*\)(?: *\{|:)/
const computedImport = new RegExp(`${importCall.source}(?!${literalArgument.source}|${parameters.source})`)
const ownUrls = /\bnew URL\(\s*['"`]([^'"`$:\n/][^'"`$:\n]*)['"`]\s*,\s*import\.meta\.url/g
const quotedCharactersMax = 60

/** The beginning of the first `import()` or `require()` without a literal name. */
export function computedImportIn(source: string): string | undefined {
  // Comments become spaces and strings become quotes, of the same length, so that positions stay the same.
  const code = source.replace(commentsAndStrings, (found) => {
    if (found.startsWith('`') && found.includes('${')) return found.replace(/\$\{[^}]*\}|[^]/g, maskedText)
    return (found.startsWith('/') ? ' ' : "'").repeat(found.length)
  })
  const at = code.search(computedImport)
  return at === -1 ? undefined : source.slice(at, at + quotedCharactersMax).split('\n')[0]
}

/** The files in `new URL('…', import.meta.url)`, as relative paths that begin with `./`. Folders are left out. */
export function urlsIn(source: string): string[] {
  return [...source.replace(comments, '').matchAll(ownUrls)]
    .map((found) => `./${unescape((found[1] as string).replace(/[?#].*/, ''))}`)
    .filter((path) => !/\/\.{0,2}$/.test(path))
}

/** Keeps the substitutions of a template, which are code. */
function maskedText(part: string): string {
  return part.length === 1 ? "'" : part
}
