/**
 * Turns the files of the repository into the pages of the site.
 *
 * README.md is the overview, and docs/ keeps its paths. Any other file or folder that a page links to gets a page under
 * source/, so that the site needs no host of the repository.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { sourceFiles } from '../scripts/source-files.ts'
import { root } from '../scripts/tools.ts'
import { withExercises } from './exercise-pages.ts'
import { entriesOf, maintainersHeading, type Section } from './navigation.ts'

export interface Page {
  /** The path of its Markdown file within the site. */
  readonly route: string
  readonly text: string
  /** Only these pages are searched. */
  readonly isForUsers: boolean
}

export interface Image {
  readonly path: string
  readonly route: string
}

/** A folder with more files is listed instead of shown. */
const shownFilesMax = 40
const imageName = /\.(?:png|svg|jpg|gif)$/
const languages: Readonly<Record<string, string>> = {
  ...Object.fromEntries(['ts', 'tsx', 'js', 'json', 'yaml', 'sql', 'sh', 'html', 'css'].map((each) => [each, each])),
  mts: 'ts',
  mjs: 'js',
  yml: 'yaml',
  py: 'python',
  pnml: 'xml',
  service: 'ini',
  Dockerfile: 'dockerfile',
}

/** @throws Error if a link leads to a file that does not exist. */
export function collectPages(navigation: readonly Section[]): { pages: readonly Page[]; images: readonly Image[] } {
  const listed = navigation.flatMap(entriesOf).flatMap(({ path, related }) => [path, ...related])
  const forUsers = new Set(['README.md', 'CHANGELOG.md', ...listed])
  const paths = new Set(['README.md', ...sourceFiles(root, ['docs'], ['.md']).map(({ path }) => path)])
  const pages: Page[] = []
  const images: Image[] = []
  const dead: string[] = []
  // The loop also visits the paths that it adds.
  for (const path of paths) {
    const route = routeOf(path)
    if (imageName.test(path)) {
      images.push({ path, route })
      continue
    }
    const folder = isFolder(path) ? path : posix.dirname(path)
    const text = withLinks(markdownOf(path), (written) => {
      const target = pageAt(posix.join(folder, written).replace(/\/$/, ''))
      if (target === undefined) {
        dead.push(`${path}: ${written}`)
        return written
      }
      paths.add(target)
      return `./${posix.relative(posix.dirname(route), routeOf(target))}`
    })
    pages.push({ route, text, isForUsers: forUsers.has(path) })
  }
  if (dead.length > 0) throw new Error(`These links lead nowhere:\n${dead.join('\n')}`)
  return { pages: withExercises(pages), images }
}

/** The route of a file or folder of the repository. */
export function routeOf(path: string): string {
  if (path === 'README.md') return 'overview.md'
  if (path === 'docs/README.md') return 'contents.md'
  // Vite leaves out hidden folders.
  const route = path.startsWith('docs/') ? path.slice('docs/'.length) : `source/${path.replace(/(^|\/)\./g, '$1dot-')}`
  if (isFolder(path)) return `${route}/index.md`
  if (imageName.test(path)) return route
  return path.endsWith('.md') ? route.replace(/README\.md$/, 'index.md') : `${route.replaceAll('.', '-')}.md`
}

/** The file or folder whose page shows the path. The README of an example is shown with its files. */
function pageAt(path: string): string | undefined {
  if (statSync(join(root, path), { throwIfNoEntry: false }) === undefined) return undefined
  const folder = isFolder(path) ? path : posix.basename(path) === 'README.md' ? posix.dirname(path) : undefined
  if (folder === undefined || /^(?:examples|deploy)\b/.test(folder)) return folder ?? path
  return readdirSync(join(root, folder)).includes('README.md') ? posix.join(folder, 'README.md') : folder
}

function markdownOf(path: string): string {
  if (isFolder(path)) return folderPage(path)
  const text = readFileSync(join(root, path), 'utf8')
  if (path === 'docs/README.md') return text.split(maintainersHeading)[0] ?? text
  return path.endsWith('.md') ? text : `# \`${path}\`\n\n${codeBlock(path, text)}`
}

function folderPage(folder: string): string {
  const files = sourceFiles(root, [folder], ['']).filter(
    // A hidden file may be a developer's .env.
    ({ path }) => !imageName.test(path) && !/\/\.[^/]*$|package-lock\.json$/.test(path),
  )
  const readme = files.find(({ path }) => path === `${folder}/README.md`)
  const others = files.filter((file) => file !== readme)
  const nameOf = (path: string): string => path.slice(folder.length + 1)
  const head = readme?.text ?? `# \`${folder}/\`\n`
  if (others.length <= shownFilesMax)
    return [head, ...others.map(({ path, text }) => `## \`${nameOf(path)}\`\n\n${codeBlock(path, text)}`)].join('\n')
  const names = [...new Set(others.map(({ path }) => nameOf(path).replace(/\/.*/, '/')))]
  const isLinked = folder.startsWith('examples')
  return [head, ...names.map((name) => (isLinked ? `- [${name}](${name})` : `- \`${name}\``))].join('\n')
}

function codeBlock(path: string, text: string): string {
  const fence = '`'.repeat(Math.max(2, ...(text.match(/`+/g) ?? []).map((run) => run.length)) + 1)
  return `${fence}${languages[path.split(/[./]/).at(-1) ?? ''] ?? 'text'}\n${text.trimEnd()}\n${fence}\n`
}

/** Replaces the path of each relative link outside of code blocks. */
export function withLinks(text: string, replace: (path: string) => string): string {
  return text.replace(
    /^ *(`{3,})[^]*?^ *\1$|(?<=\]\()[^)#:\s]+(?=(?:#[^)]*)?\))/gm,
    (match, fence: string | undefined) => (fence === undefined ? replace(match) : match),
  )
}

function isFolder(path: string): boolean {
  return statSync(join(root, path)).isDirectory()
}
