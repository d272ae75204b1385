/** Each release has one version, which the table of releases, the changelog and the package agree on. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { earlierReleases, releasesPage } from '../../scripts/releases.ts'
import { sourceFiles } from '../../scripts/source-files.ts'
import { root } from '../../scripts/tools.ts'

/** About a minute of reading. */
const stepsWordsMax = 250

const read = (path: string): string => readFileSync(join(root, path), 'utf8')
const sections = read('CHANGELOG.md').split(/^## /m).slice(1)

it('the changelog begins with the version of the package, which is that of no earlier release', () => {
  const { version } = JSON.parse(read('package.json')) as { version: string }
  const versions = [version, ...earlierReleases().map((release) => release.version)]
  assert.equal(sections[0]?.split('\n')[0], version)
  assert.equal(new Set(versions).size, versions.length)
  assert.ok(read(releasesPage).includes(`| ${version} | this one |`))
})

it('the release begins with its upgrade steps, which are short', () => {
  const [, steps = ''] = sections[0]?.split('\n\n### ') ?? []
  assert.match(steps, /^Upgrade steps\n/)
  const words = steps.split(/\s+/).filter((word) => /\w/.test(word))
  assert.ok(words.length <= stepsWordsMax, `The steps have ${words.length} words.`)
})

it('only the table of releases names a commit', () => {
  const released = earlierReleases().map(({ commit }) => commit.slice(0, 7))
  const anyCommit = new RegExp([...released, '\\bcommit `?[\\da-f]{7,40}\\b'].join('|'), 'gi')
  const named = sourceFiles(root, ['.'], ['.md']).flatMap(({ path, text }) =>
    Array.from(text.matchAll(anyCommit), ([commit]) => `${path}: ${commit}`),
  )
  const expected = released.map((commit) => `${releasesPage}: ${commit}`)
  assert.deepEqual(named, expected)
})

it('of the pages that teach, only Upgrading names an earlier release', () => {
  const versions = earlierReleases().map(({ version }) => RegExp.escape(version))
  const anyRelease = new RegExp(`(?<![\\d.])(?:${versions.join('|')})(?!\\.?\\d)`)
  const folders = ['guides', 'recipes', 'tutorials', 'coming-from'].map((name) => `docs/${name}`)
  const naming = sourceFiles(root, folders, ['.md']).filter(({ text }) => anyRelease.test(text))
  assert.deepEqual(
    naming.map(({ path }) => path),
    ['docs/guides/operations/upgrading.md'],
  )
  assert.doesNotMatch(read('README.md'), anyRelease)
})
