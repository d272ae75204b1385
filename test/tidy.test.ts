/**
 * A test that tidies: what compiler, linter and formatter do not know about our files.
 */
import assert from 'node:assert/strict'
import { dirname } from 'node:path'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { sourceFiles } from '../scripts/source-files.ts'
import { complaintsOf, ruleNames } from '../scripts/tidiness.ts'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const files = sourceFiles(root, ['src', 'test', 'examples', 'bench', 'scripts', 'site'], ['.ts', '.tsx', '.mjs'])

describe('the source tree', () => {
  for (const name of ruleNames) {
    it(`keeps the rule: ${name}`, () => assert.deepEqual(complaintsOf(name, files), []))
  }

  it('has lockfiles that name no registry, so that everybody installs from their own', () => {
    const lockfiles = sourceFiles(root, ['.'], ['package-lock.json'])
    assert.ok(lockfiles.length >= 2)
    assert.deepEqual(
      lockfiles.filter(({ text }) => text.includes('"resolved"')).map(({ path }) => path),
      [],
    )
  })
})

describe('the rules themselves', () => {
  const broken: readonly (readonly [rule: string, path: string, text: string])[] = [
    ['no names without meaning', 'src/base/utils/text.ts', ''],
    ['no names without meaning', 'src/base/string-helpers.ts', ''],
    ['kebab-case names', 'src/base/twoWords.ts', ''],
    ['no retired words', 'src/kernel/old.ts', 'const dialPatienceMs = 1\n'],
    ['no retired words', 'src/system/old.ts', 'export interface HostPlace {}\n'],
    ['no retired words', 'src/kernel/seat.ts', '/** Takes a seat. */\n'],
    ['no release numbers', 'src/core/store/diary.ts', '/** Unset before 0.7.0. */\n'],
    ['a comment at the head', 'src/base/bare.ts', 'export const one = 1\n'],
    ['no unfinished work', 'src/base/half.ts', `// ${'TO'}${'DO'}: the other half\n`],
    ['no clock and no randomness in pure layers', 'src/kernel/late.ts', 'const now = Date.now()\n'],
    ['a silenced tool has a reason', 'src/base/quiet.ts', `// oxlint-${'disable'}-next-line no-var\n`],
    ['an expected type error only where types are tested', 'src/base/wrong.ts', `// @ts-${'expect'}-error\n`],
    ['no deadline for a whole suite', 'src/base/late.test.ts', "describe('it', { timeout: 1_000 }, () => {})\n"],
    ['no meaning in the tags of a member', 'src/admin/guess.ts', "const is = tags['daemon'] === 1\n"],
    ['properties have a fixed seed', 'src/base/luck.test.ts', "import fc from 'fast-check'\n"],
    ['no internal barrel', 'src/base/all.ts', "export * from './one.ts'\nexport { two } from './two.ts'\n"],
  ]
  for (const [rule, path, text] of broken) {
    it(`"${rule}" catches ${path}`, () => assert.equal(complaintsOf(rule, [{ path, text }]).length, 1))
  }

  it('every rule is shown to catch something', () => {
    assert.deepEqual(new Set(broken.map(([rule]) => rule)), new Set(ruleNames))
  })
})
