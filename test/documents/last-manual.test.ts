/**
 * The programs in the manual of the last release compile against this one, and those marked `run` print what that manual says.
 *
 * The manual comes from git's history. Only the programs of `broken-programs.ts` may fail, and they must.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { before, describe, it } from 'node:test'
import { sourceFiles } from '../../scripts/source-files.ts'
import { root } from '../../scripts/tools.ts'
import { furtherVariant } from '../support/effort.ts'
import { needsPostgres } from '../support/postgres.ts'
import { extractSources, previousCommit } from '../support/releases.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { assertAsListed, brokenPrograms, upgradeStepsOf } from './broken-programs.ts'
import { tableProgramOf } from './readme-table.ts'
import { assertRuns, compile, updateDeclarations } from './snippet-execution.ts'
import { type Snippet, snippetsOf } from './snippet-extraction.ts'

const folder = join(root, 'build', 'last-manual')

function programsOfLastManual(): readonly Snippet[] {
  using parent = temporaryFolder()
  const release = extractSources(previousCommit(), parent.path, ['README.md', 'docs'])
  return sourceFiles(release, ['.'], ['.md'])
    .filter(({ path }) => !path.startsWith('docs/contributing/'))
    .flatMap(({ path, text }) => [...snippetsOf(path, text), ...(path === 'README.md' ? [tableProgramOf(text)] : [])])
}

describe("the programs in the last release's manual", furtherVariant, () => {
  const programs = programsOfLastManual()
  let complaints: readonly string[] = []
  const isAbout = (program: Snippet, complaint: string): boolean =>
    complaint.startsWith(`${relative(root, join(folder, program.path))}(`)

  before(async () => {
    await updateDeclarations()
    // The further lines of a complaint are indented.
    complaints = (await compile(folder, programs)).match(/^\S.*(?:\n .*)*/gm) ?? []
  })

  it('include each one that is listed as broken', () => {
    const sources = programs.map(({ source }) => source)
    for (const { source } of brokenPrograms) assert.ok(sources.includes(source), source)
  })

  it('are all that the compiler complains of', () => {
    assert.deepEqual(
      complaints.filter((complaint) => !programs.some((program) => isAbout(program, complaint))),
      [],
    )
  })

  for (const program of programs) {
    const entry = brokenPrograms.find(({ source }) => source === program.source)
    const fact = entry === undefined ? 'still works' : 'fails as broken-programs.ts says'
    it(`${program.source} ${fact}`, program.usesPostgres ? needsPostgres : {}, () =>
      assertAsListed(async () => {
        const own = complaints.filter((complaint) => isAbout(program, complaint))
        if (own.length > 0) assert.fail(own.join('\n'))
        if (program.isRun) await assertRuns(folder, program)
      }, entry),
    )
  }
})

describe('the list of broken programs', () => {
  it('has an upgrade step of the changelog for each', () => {
    const steps = upgradeStepsOf(readFileSync(join(root, 'CHANGELOG.md'), 'utf8'))
    for (const { source, upgradeStep } of brokenPrograms)
      assert.ok(
        upgradeStep !== '' && steps.includes(upgradeStep),
        `No upgrade step says "${upgradeStep}", for ${source}.`,
      )
  })

  it('takes no step from another section or an earlier release', () => {
    const steps = upgradeStepsOf(
      '# Changelog\n## 2\n### Upgrade steps\nrename\n### New\nadded\n## 1\n### Upgrade steps\nearlier\n',
    )
    assert.equal(steps, 'Upgrade steps\nrename\n')
  })

  it('excuses only the failure that an entry names, and fails without it', async () => {
    const entry = { source: 'page.md:1', failure: /no export/, upgradeStep: 'Rename it.' }
    const failsWith = (message: string) => () => Promise.reject(new Error(message))
    await assertAsListed(failsWith('There is no export.'), entry)
    await assert.rejects(assertAsListed(failsWith('There is no export.'), undefined), /no export/)
    await assert.rejects(assertAsListed(failsWith('It timed out.'), entry), /timed out/)
    await assert.rejects(
      assertAsListed(async () => {}, entry),
      /Missing expected rejection/,
    )
  })
})
