/** `npm test -- --changed` selects the tests that depend on a change, and no others. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { text } from 'node:stream/consumers'
import { it } from 'node:test'
import { codeFiles } from '../../scripts/source-files.ts'
import { affectedTests, isCommit } from '../../scripts/test-imports.ts'
import { thoroughFiles } from '../../scripts/thorough-files.ts'
import { root } from '../../scripts/tools.ts'
import { onlyIf, slow } from '../support/effort.ts'

const files = Object.entries({
  'src/a/low.ts': '',
  'src/a/high.ts': "import './low.ts'\nsiblingModule(import.meta.url, 'worker-main')",
  'src/a/high.test.ts': "import { high } from './high.ts'",
  'src/b/other.test.ts': "new Thread(new URL('../c/body.ts', import.meta.url))",
  'examples/one/one.test.ts': "import { Lock } from 'cardumen/threads'",
  'test/documents/links.test.ts': '',
  'src/d/told.ts':
    "/** See `src/a/low.ts` and './aside.ts'. */\nthrow new Error('src/a/low.ts') // import './aside.ts'",
  'src/d/told.test.ts': "import './told.ts'\nimport type { T } from './types.ts'\ntype U = import('./types.ts').U",
  'test/program.test.ts':
    "run(`import { serve } from 'cardumen/http'\\n${more}`)\nawait import('../src/e/late.ts?again')",
}).map(([path, text]) => ({ path, text }))

for (const [what, changed, expected] of [
  ['a file that is imported indirectly', 'src/a/low.ts', ['src/a/high.test.ts']],
  ['a test', 'src/b/other.test.ts', ['src/b/other.test.ts']],
  ['a module that the source starts', 'src/a/worker-main.ts', ['src/a/high.test.ts']],
  ['a module that a test starts', 'src/c/body.ts', ['src/b/other.test.ts']],
  ['an entry point', 'src/threads.ts', ['examples/one/one.test.ts']],
  ['a transcript', 'src/b/transcripts/run.txt', ['src/b/other.test.ts']],
  ['a document', 'docs/page.md', ['test/documents/links.test.ts']],
  ['an example', 'examples/one/client.ts', ['examples/one/one.test.ts', 'test/documents/links.test.ts']],
  ['a file that only a comment names', 'src/d/aside.ts', []],
  ['a file of which only types are imported', 'src/d/types.ts', []],
  ['an entry point that a program in a string imports', 'src/http.ts', ['test/program.test.ts']],
  ['a module that is imported late', 'src/e/late.ts', ['test/program.test.ts']],
  ['an unused file', 'src/a/unused.ts', []],
] as const)
  it(`a change of ${what} selects only the tests that depend on it`, () => {
    assert.deepEqual(affectedTests(files, [changed]), expected)
  })

it('a change of the packages selects every test', () => {
  assert.equal(affectedTests(files, ['package-lock.json']).length, 6)
})

it("a change of one of the lab's algorithms selects its tests, and none of the kernel's", slow, () => {
  const selected = affectedTests(codeFiles(root), ['src/lab/election/bully-election.ts'])
  assert.ok(selected.some((path) => path.startsWith('src/lab/election/')))
  assert.deepEqual(
    selected.filter((path) =>
      /^src\/(?:kernel|core|coordination|work|files|compute|system|threads|engines)\//.test(path),
    ),
    [],
  )
})

it('every file that is left to --thorough exists', () => {
  assert.deepEqual(
    [...thoroughFiles].filter((path) => !existsSync(join(root, path))),
    [],
  )
})

const runNode = (...args: string[]) =>
  spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8', timeout: 60_000 })

it('--changed refuses an unknown commit', () => {
  const { status, stderr } = runNode('scripts/test.ts', '--changed=no-such-commit')
  assert.equal(status, 1)
  assert.match(stderr, /^Git knows no commit "no-such-commit"/)
})

it('--changed refuses a commit without "="', onlyIf(isCommit('HEAD'), 'in a clone'), () => {
  const { status, stderr } = runNode('scripts/test.ts', '--changed', 'HEAD')
  assert.equal(status, 1)
  assert.match(stderr, /write --changed=HEAD/)
})

it('--shard refuses what is not a share', () => {
  for (const words of [['--shard'], ['--shard', '0/2'], ['--shard=3/2'], ['--shard', 'kernel']]) {
    const { status, stderr } = runNode('scripts/test.ts', ...words)
    assert.equal(status, 1)
    assert.match(stderr, /^The shard ".*" is not valid/)
  }
})

it('a pattern that matches no test fails the run', slow, () => {
  const { status, stdout } = runNode('scripts/test.ts', 'src/base/text.test.ts', '--test-name-pattern=^no such test')
  assert.equal(status, 1)
  assert.match(stdout, /No test has run/)
})

it('a run does not crash when its output is closed', slow, async () => {
  const env = { ...process.env, CHECKS_STAGE: `a closed output in the process ${process.pid}` }
  using runner = spawn(process.execPath, ['scripts/test.ts', 'src/base/text.test.ts'], { cwd: root, env })
  runner.stdout.destroy()
  const [errors] = await Promise.all([text(runner.stderr), once(runner, 'exit')])
  assert.doesNotMatch(errors, /EPIPE/)
})

it(
  '--resume skips the files that a shard has run, unless the options differ',
  slow.skip ? slow : onlyIf(isCommit('HEAD'), 'in a clone'),
  () => {
    const run = (...words: string[]) => {
      const args = ['scripts/test.ts', ...words, 'src/base/text.test.ts', 'src/base/bytes.test.ts']
      const env = { ...process.env, CHECKS_STAGE: `a test in the process ${process.pid}` }
      const { status, stdout } = spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8', env })
      assert.equal(status, 0, stdout)
      return { ran: stdout.match(/(?<=✔ )\S+/g), passed: Number(/(\d+) passed, 0 failed/.exec(stdout)?.[1]) }
    }
    const [first, rest, none] = [run('--shard', '1/2'), run('--resume'), run('--resume')]
    assert.deepEqual([first.ran, rest.ran, none.ran], [['src/base/bytes.test.ts'], ['src/base/text.test.ts'], null])
    assert.ok(first.passed < rest.passed)
    assert.equal(none.passed, rest.passed)
    assert.equal(run('--resume', '--test-skip-pattern=^no such test').ran?.length, 2)
  },
)
