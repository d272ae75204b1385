/** The runner owns every process that a test starts, and blames the right file. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import process from 'node:process'
import { describe, it } from 'node:test'
import { findsEveryProcess } from '../../scripts/owned-command.ts'
import { type ProcessOptions, runTestProcess } from '../../scripts/test-process.ts'
import { isNumberFree } from '../../src/os/process-life.ts'
import { onlyIf } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

const head = `import { before, describe, it } from 'node:test'
  import { spawn } from 'node:child_process'
  import { writeFileSync } from 'node:fs'
  import { once } from 'node:events'
  // It leaves its session and its parent, ignores SIGTERM if told so, and writes its number.
  const daemon = async (env, trap = '') => {
    const line = trap + 'sleep 600 >/dev/null 2>&1 & echo $! >"$0.new"; mv "$0.new" "$0"'
    await once(spawn('/bin/sh', ['-c', line, import.meta.dirname + '/pid'], { env, detached: true, stdio: 'ignore' }), 'exit')
  }\n`
const passing = "it('passes', () => {})"
const failing = "it('fails', () => { throw new Error('no') })"

function write(texts: Record<string, string>) {
  const folder = temporaryFolder().path
  const paths = Object.keys(texts).map((name) => join(folder, `${name}.mjs`))
  for (const [index, text] of Object.values(texts).entries()) writeFileSync(paths[index] as string, head + text)
  const pidFile = join(folder, 'pid')
  return { paths, pidFile, isDaemonGone: () => isNumberFree(Number(readFileSync(pidFile, 'utf8'))) }
}

/** Resolves to the failures of each file as one text, and to its passed tests. */
async function run(
  texts: Record<string, string>,
  limits: ProcessOptions['limits'] = {},
  more: Partial<ProcessOptions> = {},
) {
  const { paths, isDaemonGone } = write(texts)
  const options = { nodeOptions: [], signal: new AbortController().signal, onTest: () => undefined, limits }
  const { files, output } = await runTestProcess(paths, { ...options, ...more })
  const failures = Object.fromEntries(files.map((file) => [basename(file.path, '.mjs'), file.failures.join('\n')]))
  return { failures, passed: files.map((file) => file.passed), output, isDaemonGone }
}

describe('the runner of test files', { concurrency: 3 }, () => {
  const onLinux = onlyIf(findsEveryProcess, 'on Linux with Perl')

  it('gives each file of a process its own tests, also those that another module declares', async () => {
    const { failures, passed } = await run({
      a: `${passing}; export const declare = () => describe('suite', () => { it('fails', () => { throw new Error('no') }) })`,
      b: `import { declare } from './a.mjs'; ${passing}; declare()`,
      c: `${passing}; ${passing}; it('is skipped', { skip: 'lacks a tool' }, () => {})`,
    })
    assert.deepEqual(passed, [1, 1, 2])
    assert.deepEqual([failures['a'], failures['c']], ['', ''])
    assert.match(failures['b'] ?? '', /^✖ fails .*\n +Error: no/)
  })

  it('reads names with any separator of lines, and tells each test the path of its file', async () => {
    const { failures, passed } = await run({
      a: String.raw`it('a\u2028b\u2029c\rd\ne', () => {})`,
      b: "it('knows its file', () => { if (process.argv[1] !== import.meta.filename) throw new Error(process.argv[1]) })",
    })
    assert.deepEqual([failures, passed], [{ a: '', b: '' }, [1, 1]])
  })

  it('fails a file without any test, alone and beside others, but not one whose tests are skipped or filtered out', async () => {
    const texts = { a: '', b: passing, c: "describe('empty', () => {})", d: "it.skip('later', () => {})" }
    const { failures } = await run(texts)
    assert.deepEqual(
      Object.values(failures).map((text) => text.includes('The file has no test')),
      [true, false, true, false],
    )
    assert.match((await run({ a: '' })).failures['a'] ?? '', /The file has no test/)
    assert.deepEqual((await run({ a: passing }, {}, { nodeOptions: ['--test-name-pattern=^b'] })).failures, { a: '' })
  })

  it('fails a file in which the test of a planted bug has not run', async () => {
    const { paths } = write({
      a: `describe('outer', () => { describe('inner', () => { ${passing} }); describe('hollow', () => { it.skip('skipped', () => {}) }) })
        describe('later', () => { it.skip('also skipped', () => {}) })`,
      b: "it('elsewhere', () => {})",
    })
    const absent = ['hollow', 'skipped', 'later', 'elsewhere', 'renamed']
    const titles = ['', 'outer', 'inner', 'pass', ...absent]
    const neededTests = titles.map((title) => ({ bug: 'a-bug', file: paths[0] as string, title }))
    const options = { nodeOptions: [], signal: new AbortController().signal, onTest: () => undefined, neededTests }
    const { files } = await runTestProcess(paths, options)
    assert.deepEqual(files[0]?.failures.join().match(/(?<=must run the test ")\w*/g), absent)
    assert.deepEqual(files[1]?.failures, [])
  })

  it('ends a detached daemon, and fails only the file that has started it', onLinux, async () => {
    const { failures, isDaemonGone } = await run(
      { a: passing, b: "it('leaks', () => daemon(process.env))", c: passing },
      { graceMs: 0 },
    )
    assert.deepEqual([failures['a'], failures['c']], ['', ''])
    assert.match(failures['b'] ?? '', /was left running, and has been ended: .*sleep 600/)
    assert.ok(isDaemonGone())
  })

  it(
    'kills a daemon that has no variables and ignores SIGTERM, and fails every file that may own it',
    onLinux,
    async () => {
      const { failures, isDaemonGone } = await run(
        { a: passing, b: `it('leaks', () => daemon({}, 'trap "" TERM; '))` },
        { graceMs: 0 },
      )
      for (const text of Object.values(failures)) assert.match(text, /was left running/)
      assert.ok(isDaemonGone())
    },
  )

  it('waits for a process that ends by itself after the tests', onLinux, async () => {
    // `cat` ends when the process of the tests does, and only then does the shell.
    const text = `it('starts', () => {
      const child = spawn('/bin/sh', ['-c', 'cat; sleep 0.2'], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] })
      child.unref()
      child.stdin.unref()
    })`
    assert.deepEqual((await run({ a: text })).failures, { a: '' })
  })

  it('ends a process that a set-up keeps alive after its timeout', onLinux, async () => {
    const text = `describe('a lab', () => {
      before(() => new Promise(() => writeFileSync(import.meta.dirname + '/pid', String(spawn('sleep', ['600']).pid))), { timeout: 1 })
      ${passing}
    })`
    const { failures, isDaemonGone } = await run({ a: text }, { exitMs: 500 })
    assert.match(failures['a'] ?? '', /The tests have ended, but their process has not[^]*sleep 600/)
    assert.ok(isDaemonGone())
  })

  it('ends a file that never finishes loading, and a test that blocks its thread', async () => {
    const block = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)'
    assert.match((await run({ a: block }, { testMs: 300 })).failures['a'] ?? '', /No test has begun/)
    // Neither test ever waits, yet the runner hears that they have begun.
    const blocking = `describe('suite', () => { ${passing}; it('blocks', () => { ${block} }) })`
    assert.match((await run({ a: blocking }, { blockedMs: 300 })).failures['a'] ?? '', /No test has ended/)
  })

  for (const [how, statement] of [
    ['exits with the code 0', 'process.exit(0)'],
    ['exits with the code 1', 'process.exit(1)'],
    ['is killed', "process.kill(process.pid, 'SIGKILL')"],
  ])
    it(`passes no file that was cut off when its process ${how}, also after a failed test`, async () => {
      const { failures } = await run({
        a: failing,
        b: `it('ends', async () => { await new Promise((go) => setTimeout(go, 50)); ${statement} })`,
        c: passing,
      })
      assert.match(failures['c'] ?? '', /The process of its tests has failed/)
    })

  it('fails a file that cannot be loaded, and one that throws outside of its tests', async () => {
    const unloadable = await run({ a: "import './absent.mjs'" })
    assert.match(`${unloadable.failures['a']}${unloadable.output}`, /has failed[^]*absent\.mjs/)
    const stray = await run({ a: "it('passes', () => { setTimeout(() => { throw new Error('stray') }, 50) })" })
    assert.match(`${stray.failures['a']}${stray.output}`, /✖[^]*stray/)
  })

  for (const [what, text] of [
    ['throws while it loads', "throw new Error('stray')"],
    ['awaits what never comes', 'await new Promise(() => {})'],
    ['throws after its test', "it('passes', () => { setTimeout(() => { throw new Error('stray') }, 50) })"],
  ] as const)
    it(`fails a file that ${what}, also beside a failed test`, async () => {
      assert.match((await run({ a: failing, b: text })).failures['b'] ?? '', /The process of its tests has failed/)
    })

  it('fails a file that --test-force-exit ends while it loads', async () => {
    const text = `${passing}; await new Promise(() => setInterval(() => {}, 1000))`
    const { failures } = await run({ a: text }, {}, { nodeOptions: ['--test-force-exit'] })
    assert.match(failures['a'] ?? '', /The process of its tests has failed/)
  })

  it("does not take a test's diagnostic for an error of the process", async () => {
    const { failures } = await run({ a: failing, b: "it('notes', (test) => test.diagnostic('Errors: 0'))" })
    assert.equal(failures['b'], '')
  })

  it('blames the right file when a pattern selects the tests', async () => {
    const texts = { a: `export const declare = () => ${failing}`, b: "import { declare } from './a.mjs'; declare()" }
    const { failures } = await run(texts, {}, { nodeOptions: ['--test-name-pattern=^fails'] })
    assert.equal(failures['a'], '')
    assert.match(failures['b'] ?? '', /^✖ fails/)
  })

  it('counts no pass for a test that is still to do, and keeps only the end of a long line', async () => {
    const { passed, output } = await run({ a: "it.todo('later'); console.log('x'.repeat(100_000))" })
    assert.deepEqual(passed, [0])
    assert.ok(output.length < 10_000)
  })

  it('reports only the failures from before an interruption', async () => {
    const interruption = new AbortController()
    const { failures } = await run(
      { a: failing, b: "it('waits', () => new Promise(() => setInterval(() => {}, 1000)))" },
      {},
      { signal: interruption.signal, onTest: () => interruption.abort() },
    )
    assert.match(failures['a'] ?? '', /^✖ fails/)
    assert.equal(failures['b'], '')
  })

  it('leaves no process when it is killed itself', onLinux, async () => {
    const { paths, pidFile, isDaemonGone } = write({
      a: "it('waits', async () => { await daemon({}); await new Promise(() => setInterval(() => {}, 1000)) })",
    })
    const program = `const { runTestProcess } = await import('${import.meta.resolve('../../scripts/test-process.ts')}')
      await runTestProcess(${JSON.stringify(paths)}, { nodeOptions: [], signal: new AbortController().signal, onTest() {} })`
    using runner = spawn(process.execPath, ['--input-type=module', '--eval', program], { stdio: 'ignore' })
    await until(() => existsSync(pidFile))
    runner.kill('SIGKILL')
    await until(isDaemonGone)
  })
})
