/**
 * Decides which pages of the manual the package contains, and what becomes of their links to the others.
 *
 * The package has the pages for users, because `cardumen new` and many hints point to them. Pages for maintainers stay in the
 * repository and on the site. So does the reference of the commands, since `--help` prints the same text.
 */
import { posix } from 'node:path'
import { sourceFiles } from './source-files.ts'

const onlyInRepository: readonly string[] = [
  ...['ARCHITECTURE.md', 'CONTRIBUTING.md', 'bench/', 'scripts/', 'site/', 'src/', 'test/'],
  ...['docs/contributing/', 'docs/explanation/decisions/', 'docs/explanation/how-it-is-tested.md'],
  ...['benchmarks.md', 'command-line.md', 'engine-keys.md', 'protocols/', 'stored-formats.md'].map(
    (name) => `docs/reference/${name}`,
  ),
]
const codeOrLink = /^```[^]*?^```|\[((?:[^[\]\n]|\[[^[\]\n]*\])*)\]\(([^)#:]+)(?:#[^)]*)?\)/gm

/** @param path - a file or folder, from the root of the checkout. */
export function isPackaged(path: string): boolean {
  return !onlyInRepository.some((start) => `${path}/`.startsWith(start))
}

/** Returns the files and folders that a page links to, as paths from the root of the checkout. */
export function linkTargetsOf(path: string, text: string): readonly string[] {
  return [...text.matchAll(codeOrLink)].flatMap(([, , link]) => (link === undefined ? [] : targetOf(path, link)))
}

/** Returns a page as the package has it: a link to something that is only in the repository becomes plain text. */
export function packagedText(path: string, text: string): string {
  return text.replace(codeOrLink, (whole, words: string, link: string | undefined) =>
    link === undefined || isPackaged(targetOf(path, link)) ? whole : words,
  )
}

/** Counts the words of the manual in the package, without the course and the lab. */
export function packagedWordsIn(root: string): number {
  return sourceFiles(root, ['docs'], ['.md'])
    .filter(({ path }) => isPackaged(path) && !/^docs\/(?:course|lab)\//.test(path))
    .reduce((sum, { text }) => sum + (text.match(/\S+/g)?.length ?? 0), 0)
}

function targetOf(path: string, link: string): string {
  return posix.join(posix.dirname(path), link)
}
