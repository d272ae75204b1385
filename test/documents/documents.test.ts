/** What our documents say about the sources is what the sources say: commands, error codes, bounds, and files that are named. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { describe, it } from 'node:test'
import { packagedWordsIn } from '../../scripts/packaged-pages.ts'
import { generatedPages } from '../../scripts/reference/pages.ts'
import { sourceFiles } from '../../scripts/source-files.ts'
import { root } from '../../scripts/tools.ts'
import { securityClaims, type Tests } from './security-claims.ts'

const documents = sourceFiles(root, ['.'], ['.md'])
const indexes = ['docs/README.md', 'docs/explanation/decisions/README.md']

/** Rows of all tables of a document, each as its cells. */
function rowsOf(path: string): readonly (readonly string[])[] {
  return readFileSync(join(root, path), 'utf8')
    .split('\n')
    .filter((line) => line.startsWith('|') && !/^\|[-|]+\|$/.test(line))
    .map((line) =>
      line
        .split('|')
        .slice(1, -1)
        .map((cell) => cell.trim()),
    )
}

for (const [path, wordsMax] of [
  ['docs/guides/operations/go-to-production.md', 800],
  ['docs/guides/coding-assistants.md', 1_500],
] as const)
  it(`${path} has under ${wordsMax} words`, () => {
    assert.ok(readFileSync(join(root, path), 'utf8').split(/\s+/).length < wordsMax)
  })

it('the manual in the package has at most 165,000 words, without the course and the lab', () => {
  const words = packagedWordsIn(root)
  assert.ok(words > 50_000 && words <= 165_000, `${words} words`)
})

describe('the generated reference', () => {
  for (const [path, rewrite] of Object.entries(generatedPages))
    it(`agrees with the sources in ${path}`, () => {
      const text = readFileSync(join(root, path), 'utf8')
      assert.ok(rewrite(text) === text, `${path} is out of date. Run "npm run reference".`)
    })

  for (const [path, right, wrong] of [
    ['docs/reference/command-line.md', '`--env-file <file>`', '`--env <file>`'],
    ['docs/reference/errors.md', '### timed-out', '### timeout'],
    ['docs/reference/limits.md', '| 128 MiB |', '| 1,280 MiB |'],
    ['docs/reference/limits.md', '0.25 ms', '25 ms'],
  ] as const)
    it(`corrects "${wrong}" in ${path}`, () => {
      const text = readFileSync(join(root, path), 'utf8')
      assert.ok(text.includes(right))
      assert.ok(generatedPages[path](text.replace(right, wrong)) === generatedPages[path](text))
    })

  it('refuses a page that leaves out a command or a limit, or has a limit without a constant', () => {
    const commands = 'docs/reference/command-line.md'
    const limits = 'docs/reference/limits.md'
    const text = readFileSync(join(root, limits), 'utf8')
    assert.throws(() => generatedPages[commands](''), /"up"/)
    assert.throws(() => generatedPages[limits](text.replace(/^\| Tags of a run .*\n/m, '')), /Tags of a run/)
    assert.throws(() => generatedPages[limits](`${text}| Fish | 3 | None. | Nothing. |\n`), /Fish/)
  })

  it('says of each limit what happens there, and what to do', () => {
    for (const [what, , effect = '', advice = ''] of rowsOf('docs/reference/limits.md'))
      assert.ok(effect.length > 5 && advice.length > 5, what)
  })
})

describe('docs/explanation/security.md', () => {
  const claims = claimsOf('docs/explanation/security.md')

  it('says explicitly what capabilities guard against on the embedded engine', () => {
    const text = readFileSync(join(root, 'docs/explanation/security.md'), 'utf8')
    assert.ok(
      text.includes(
        "On the embedded engine every process of the same user can open the engine's file: there capabilities guard against mistakes and against socket peers, not against that user",
      ),
    )
  })

  it('names an existing test for each claim, or why there is none', () => {
    const listed = Object.entries(securityClaims)
    const wrong = claims.filter(([claim = '', shown = '']) => {
      const entries = listed.filter(([start]) => beginsWith(claim, start))
      return entries.length > 1 || !isShown(shown, entries[0]?.[1] ?? {})
    })
    assert.deepEqual(wrong, [])
    assert.ok(claims.length > 60)
  })

  it('has exactly one claim for each entry in the list of tests', () => {
    for (const start of Object.keys(securityClaims))
      assert.equal(claims.filter(([claim = '']) => beginsWith(claim, start)).length, 1, start)
  })

  it('fails the check if it names a test that is not there', () => {
    const file = 'test/documents/documents.test.ts'
    const cell = `\`${file}\``
    const title = 'link to files that are there'
    assert.ok(isShown(cell, { [file]: [title] }))
    // The wrong titles are computed, since the check would find a literal in this file.
    const wrong: readonly (readonly [string, Tests])[] = [
      ['', {}],
      ['none', {}],
      [cell, {}],
      [cell, { [file]: [] }],
      [cell, { [file]: [title.replace(' there', '')] }],
      [cell, { [file]: [title.replace('files', '…')] }],
      [cell, { [file]: [title, title.toUpperCase()] }],
      ['`test/nowhere.test.ts`', { 'test/nowhere.test.ts': [title] }],
      ['`test/tidy.test.ts`', { [file]: [title] }],
      [`none over TCP; ${cell} shows it elsewhere`, {}],
    ]
    for (const [shown, tests] of wrong) assert.equal(isShown(shown, tests), false, JSON.stringify([shown, tests]))
  })
})

describe('documents', () => {
  it('link to files that are there', () => {
    const dead = documents.flatMap(({ path, text }) =>
      [...withoutCodeBlocks(text).matchAll(/\]\(([^)#:]+)(?:#[^)]*)?\)/g)]
        .map(([, target = '']) => target)
        .filter((target) => !existsSync(join(root, dirname(path), target)))
        .map((target) => `${path}: ${target}`),
    )
    assert.deepEqual(dead, [])
  })

  it('name source files that are there', () => {
    const gone = documents.flatMap(({ path, text }) =>
      [...text.matchAll(/`((?:src|test|scripts|examples|bench|docs)\/[\w./-]*)`/g)]
        .map(([, named = '']) => named)
        .filter((named) => !existsSync(join(root, named)))
        .map((named) => `${path}: ${named}`),
    )
    assert.deepEqual(gone, [])
  })

  it('link to headings that are there', () => {
    const anchors = new Map(documents.map(({ path, text }) => [join(path), anchorsOf(text)]))
    const dead = documents.flatMap(({ path, text }) =>
      [...text.matchAll(/\]\(([^)#:]*)#([^)]+)\)/g)]
        .filter(([, target = '', anchor = '']) => {
          const page = target === '' ? join(path) : join(dirname(path), target)
          return anchors.get(page)?.includes(anchor) !== true
        })
        .map(([link]) => `${path}: ${link}`),
    )
    assert.deepEqual(dead, [])
  })

  it('beside the source name files that are there, also by short paths', () => {
    const readmes = documents.filter(({ path }) => path.startsWith('src/'))
    assert.ok(readmes.length > 15)
    const gone = readmes.flatMap(({ path, text }) =>
      text.split(/^## /m).flatMap((section) => missingFiles(dirname(path), section).map((name) => `${path}: ${name}`)),
    )
    assert.deepEqual(gone, [])
    const section = '`calls/calls.ts`, `dispatch.ts`, `member.ts`, `handshake.ts`'
    assert.deepEqual(missingFiles('src/kernel', section), ['handshake.ts'])
  })

  it('follow the walks of ARCHITECTURE.md through files that are there', () => {
    const [, ...walks] = readFileSync(join(root, 'ARCHITECTURE.md'), 'utf8').split(/^### /m)
    assert.ok(walks.length > 0)
    for (const walk of walks) assert.deepEqual(missingFiles('.', walk), [])
  })

  it('are all listed: pages in the index, and those beside the source in ARCHITECTURE.md', () => {
    const isListedIn = (list: string, path: string): boolean =>
      readFileSync(join(root, list), 'utf8').includes(`](${posix.relative(posix.dirname(list), path)})`)
    const unlisted = documents.filter(({ path }) => {
      if (path.startsWith('src/')) return !isListedIn('ARCHITECTURE.md', path)
      if (!path.startsWith('docs/') || path === 'docs/README.md') return false
      return !indexes.some((list) => isListedIn(list, path))
    })
    assert.deepEqual(
      unlisted.map(({ path }) => path),
      [],
    )
  })
})

function withoutCodeBlocks(text: string): string {
  return text.replace(/^ *(`{3,})[^]*?^ *\1$/gm, '')
}

/** The anchors that GitHub gives to the headings. */
function anchorsOf(text: string): readonly string[] {
  return [...withoutCodeBlocks(text).matchAll(/^#+ (.+)$/gm)].map(([, title = '']) =>
    title
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  )
}

/** A path is relative to the root, to the README's folder, or to the folder of a file that the section has named before. */
function missingFiles(folder: string, section: string): readonly string[] {
  const folders = [folder, '.']
  return (section.match(/(?<=`)[\w./-]+(?:\.tsx?|\/)(?=`)/g) ?? []).filter((name) => {
    const found = folders.map((each) => join(each, name)).find((path) => existsSync(join(root, path)))
    if (found !== undefined) folders.unshift(dirname(found))
    return found === undefined
  })
}

/** Rows of the tables whose last column is about tests. */
function claimsOf(path: string): readonly (readonly string[])[] {
  const claims: (readonly string[])[] = []
  let isOfTests = false
  for (const cells of rowsOf(path)) {
    const isHeader = cells[1] === 'test' || cells[0] === 'who'
    if (isHeader) isOfTests = cells[1] === 'test'
    else if (isOfTests) claims.push(cells)
  }
  return claims
}

function beginsWith(claim: string, start: string): boolean {
  return claim.replace(/\[([^\]]+)\]\([^)]+\)/g, '$1').startsWith(start)
}

/** The cell names exactly the files of the tests, which exist. If it says anything else, that is why a test is missing. */
function isShown(cell: string, tests: Tests): boolean {
  const named = cell.match(/`[^`]+\.ts`/g)?.join(', ') ?? ''
  const listed = Object.keys(tests).map((file) => `\`${file}\``)
  if (named !== listed.join(', ')) return false
  if ((named === '' || cell !== named) && !/^none(?: [\w .`-]+)?[:;] .{10,}/.test(cell)) return false
  return Object.entries(tests).every(
    ([file, titles]) => titles.length > 0 && titles.every((title) => hasTest(file, title)),
  )
}

function hasTest(file: string, name: string): boolean {
  const path = join(root, file)
  if (!file.endsWith('.test.ts') || !existsSync(path)) return false
  const pattern = name
    .split('…')
    .map((part) => RegExp.escape(part))
    .join('\\$\\{.+\\}')
  return new RegExp(`(['"\`])${pattern}\\1`).test(readFileSync(path, 'utf8'))
}
