/**
 * Every program in our documents compiles, and those marked `run` run. Unless thorough, only those of the README and ten others run.
 *
 * They import 'cardumen' as their reader would: a file inside this checkout reaches its own package by name.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { sourceFiles } from '../../scripts/source-files.ts'
import { root } from '../../scripts/tools.ts'
import { needsPostgres } from '../support/postgres.ts'
import { tableProgramOf } from './readme-table.ts'
import { assertRuns, compile } from './snippet-execution.ts'
import { type Snippet, snippetsOf } from './snippet-extraction.ts'
import { sample, slow } from '../support/effort.ts'

const documents = sourceFiles(root, ['.'], ['.md'])
const snippets = documents.flatMap(({ path, text }) => [
  ...snippetsOf(path, text),
  ...(path === 'README.md' ? [tableProgramOf(text)] : []),
])
const runnable = snippets.filter((each) => each.isRun)
const isInReadme = ({ source }: Snippet): boolean => /^(?:the )?README/.test(source)
const inManual = runnable.filter((each) => !isInReadme(each))
const sampled = [
  ...runnable.filter(isInReadme),
  ...sample(
    inManual.filter((each) => !each.usesPostgres),
    9,
  ),
  ...sample(inManual.filter((each) => each.usesPostgres)),
]
const folder = join(root, 'build', 'snippets')

describe('the programs in our documents', () => {
  it('all compile', slow, async () => {
    assert.deepEqual(await compile(folder, snippets), '')
  })

  it('include every recipe, with what it prints', () => {
    const unchecked = documents
      .filter(({ path }) => path.startsWith('docs/recipes/') && !path.endsWith('/README.md'))
      // Its code needs Sentry, pino and OpenTelemetry, with which `package/observability.test.ts` runs it.
      .filter(({ path }) => path !== 'docs/recipes/observability.md')
      .filter(({ path, text }) => !snippetsOf(path, text).some((each) => each.isRun && each.printed !== undefined))
    assert.deepEqual(
      unchecked.map(({ path }) => path),
      [],
    )
  })

  for (const snippet of sampled) {
    it(`${snippet.source} runs`, snippet.usesPostgres ? needsPostgres : slow, () => assertRuns(folder, snippet))
  }
})

describe('the extraction of programs', () => {
  const text =
    '# Title\n\n```ts job.ts\nexport const one = 1\n```\n\n```ts run\nimport { one } from "./job.ts"\n```\n\n```sh\nls\n```\n'

  it('finds the blocks of TypeScript, with their lines, names and marks', () => {
    assert.deepEqual(
      snippetsOf('docs/How.md', text).map(({ source, path, isRun }) => ({ source, path, isRun })),
      [
        { source: 'docs/How.md:4', path: join('docs-how', 'job.ts'), isRun: false },
        { source: 'docs/How.md:8', path: join('docs-how', 'line-8.ts'), isRun: true },
      ],
    )
  })

  it('takes a block out of a list without its indentation', () => {
    assert.deepEqual(
      snippetsOf('list.md', '1. First:\n   ```ts\n   if (true) {\n     one()\n   }\n   ```\n').map(({ code }) => code),
      ['if (true) {\n  one()\n}'],
    )
  })

  it('gives a program the output that follows it, and no other', () => {
    const page = '```ts\n```\n\n```ts run\n```\n\nIt prints:\n\n```text output\none\ntwo\n```\n'
    assert.deepEqual(
      snippetsOf('output.md', page).map(({ printed }) => printed),
      [undefined, 'one\ntwo\n'],
    )
  })

  it('refuses a block that is never closed', () => {
    assert.throws(() => snippetsOf('open.md', '```ts\nconst one = 1\n'), /open\.md:1/)
  })

  it('a snippet with a wrong type is refused by its document and line', slow, async () => {
    const wrong = snippetsOf('wrong.md', 'Text.\n\n```ts\nconst planted: number = "text"\n```\n')
    const planted = join(root, 'build', 'snippets-planted')
    assert.match(await compile(planted, wrong), /wrong.line-4\.ts.*TS2322/)
    rmSync(planted, { recursive: true, force: true })
  })
})
