/** The gate leaves out only what its list names. The checks go on after a failure or an interruption, and a failure is never forgotten. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { partOf, parts, type Stage, stagesOf } from '../../scripts/ci-parts.ts'
import { runStages } from '../../scripts/ci.ts'
import { isPass, KeptResults } from '../../scripts/kept-results.ts'
import { outsideGate } from '../../scripts/outside-gate.ts'
import type { RunOptions } from '../../scripts/run-options.ts'
import { testFiles } from '../../scripts/source-files.ts'
import { thoroughFiles } from '../../scripts/thorough-files.ts'
import { root } from '../../scripts/tools.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

const files = testFiles(root)
const allStages = Object.keys(parts).flatMap((name) => stagesOf(name, files))

it('every test file runs thoroughly in exactly one part', () => {
  const whole = allStages.filter(({ effort, testName, programs }) => effort === 'thorough' && !testName && !programs)
  assert.deepEqual(whole.flatMap((stage) => stage.files ?? []).toSorted(), files.toSorted())
})

it('the gate runs every file that its list does not name', () => {
  const whole = stagesOf('gate', files).filter(({ effort, testName }) => effort === 'slow' && testName === undefined)
  const run = whole.flatMap((stage) => stage.files ?? [])
  assert.deepEqual([...run, ...Object.keys(outsideGate)].toSorted(), files.toSorted())
})

it('the gate runs every file of npm test', () => {
  const run = new Set(stagesOf('gate', files).flatMap((stage) => stage.files ?? []))
  const missing = files.filter((path) => !thoroughFiles.has(path) && !run.has(path))
  assert.deepEqual(missing, [])
})

it('every path that a part names has a test that runs in it', () => {
  const unused = Object.entries(parts).flatMap(([name, { tests = [], stages = [] }]) => [
    ...tests.filter((start) => !files.some((path) => path.startsWith(start) && partOf(path) === name)),
    ...stages.flatMap((stage) => stage.files ?? []).filter((path) => !files.includes(path)),
  ])
  assert.deepEqual(unused, [])
})

it('no two stages share a name', () => {
  assert.equal(new Set(allStages.map(({ name }) => name)).size, allStages.length)
})

const lint: Stage = { name: 'lint', npm: ['run', 'lint'] }
const tests: Stage = { name: 'tests', effort: 'slow', files: ['a.test.ts', 'b.test.ts'] }
const build: Stage = { name: 'build', npm: ['run', 'build'] }

/** A clone whose `npm` is a stand-in: each file or script fails as often as `failures` says. */
class Checkout {
  readonly folder = temporaryFolder().path
  failures: Record<string, number> = {}
  /** The file or script at which the run is killed. */
  killedAt: string | undefined
  ran: string[] = []
  passedTests = 5

  constructor() {
    execFileSync('git', ['init', '--quiet'], { cwd: this.folder })
    writeFileSync(join(this.folder, '.gitignore'), 'build/')
  }

  get results() {
    return new KeptResults(undefined, this.folder)
  }

  async run(options: Partial<RunOptions> = {}, stages = [lint, tests, build]) {
    const earlierMs = Date.now()
    await until(() => Date.now() > earlierMs)
    this.ran = []
    const { results } = this
    return await runStages(stages, { resumes: false, ...options }, results, (stage, args) => {
      if (stage.npm !== undefined) return Promise.resolve(this.#passes(stage.name) ? undefined : 'It has failed.')
      const kept = args.includes('--resume') ? results.verdicts(Infinity, true) : []
      const done = kept.filter(({ latest }) => isPass(latest)).map(({ latest }) => latest.path)
      for (const path of args.filter((word) => word.endsWith('.test.ts') && !done.includes(word))) {
        const failures = this.#passes(path) ? [] : [`✖ a test (${path}:1)`]
        const durationMs = 1_000 * Number(/\d+/.exec(path))
        results.add({ stage: stage.name, effort: 'slow' }, [
          { path, passed: this.passedTests, failures, skips: [], durationMs },
        ])
      }
      return Promise.resolve(undefined)
    })
  }

  #passes(name: string): boolean {
    if (name === this.killedAt) throw new Error('killed')
    this.ran.push(name)
    this.failures[name] = (this.failures[name] ?? 0) - 1
    return this.failures[name] < 0
  }
}

describe('the checks', () => {
  it('run a failed file once more, label it, and go on', async () => {
    const checkout = new Checkout()
    checkout.failures = { 'a.test.ts': 1, 'b.test.ts': 2 }
    const { report, isPassed } = await checkout.run()
    assert.deepEqual(checkout.ran, ['lint', 'a.test.ts', 'b.test.ts', 'a.test.ts', 'b.test.ts', 'build'])
    assert.equal(isPassed, false)
    assert.match(
      report,
      /✖ a test \(a.test.ts:1\)[^]*a.test.ts is unstable.*\nb.test.ts failed again.\n12 passed, 2 failed/,
    )
  })

  it('continue where a kill has stopped them, also after a cut-off line, and count the earlier results', async () => {
    const checkout = new Checkout()
    checkout.killedAt = 'b.test.ts'
    await assert.rejects(checkout.run(), /killed/)
    appendFileSync(join(checkout.folder, 'build/results', `${checkout.results.tree}.jsonl`), '\n{"stage":"te')
    checkout.killedAt = undefined
    const { report, isPassed } = await checkout.run({ resumes: true })
    assert.deepEqual(checkout.ran, ['b.test.ts', 'build'])
    assert.equal(isPassed, true)
    assert.match(report, /\n12 passed, 0 failed, 0 skipped$/)
    await checkout.run({ resumes: true })
    assert.deepEqual(checkout.ran, [])
  })

  it('start from nothing without --resume, and on another tree', async () => {
    const checkout = new Checkout()
    await checkout.run()
    await checkout.run()
    assert.equal(checkout.ran.length, 4)
    writeFileSync(join(checkout.folder, 'new.ts'), '')
    await checkout.run({ resumes: true })
    assert.equal(checkout.ran.length, 4)
  })

  it('keep no pass for a tree that was edited while they ran', () => {
    const { folder, results } = new Checkout()
    writeFileSync(join(folder, 'new.ts'), '')
    results.add({ stage: 'lint' }, [{ path: 'lint', passed: 1, failures: [], skips: [], durationMs: 1 }])
    assert.equal(results.verdicts(0, false).length, 1)
    assert.deepEqual(results.verdicts(Infinity, true), [])
  })

  for (const name of ['a.test.ts', 'lint'])
    it(`stay red after a failure of ${name}, until it is explained and has passed`, async () => {
      const checkout = new Checkout()
      checkout.failures = { [name]: 1 }
      assert.equal((await checkout.run()).isPassed, false)
      await checkout.run()
      assert.equal((await checkout.run({ resumes: true })).isPassed, false)
      checkout.results.explain(name, 'The disk was full.')
      const { report, isPassed } = await checkout.run({ resumes: true })
      assert.equal(isPassed, true)
      assert.match(report, /has failed before: The disk was full/)
    })

  it('take no explanation for a pass, or for a later failure', async () => {
    const checkout = new Checkout()
    checkout.failures = { 'a.test.ts': 3 }
    await checkout.run()
    checkout.results.explain('a.test.ts', 'The disk was full.')
    assert.equal((await checkout.run({ resumes: true })).isPassed, false)
    assert.deepEqual(checkout.ran, ['a.test.ts', 'a.test.ts'])
  })

  it('say so if a stage ends before all its files have run', async () => {
    const { results } = new Checkout()
    const { report, isPassed } = await runStages([tests], { resumes: false }, results, () => Promise.resolve(undefined))
    assert.equal(isPassed, false)
    assert.match(report, /It has ended before 2 of its files had run/)
  })

  it('fail a stage that runs no test', async () => {
    const checkout = new Checkout()
    checkout.passedTests = 0
    const { report, isPassed } = await checkout.run()
    assert.equal(isPassed, false)
    assert.match(report, /✖ tests\n +No test has run[^]*1 failed/)
  })

  it('give each script to one shard', async () => {
    const checkout = new Checkout()
    const ran: string[] = []
    for (const index of [1, 2, 3]) {
      assert.equal((await checkout.run({ shard: { index, count: 3 } }, [lint, build])).isPassed, true)
      ran.push(...checkout.ran)
    }
    assert.deepEqual(ran.toSorted(), ['build', 'lint'])
  })

  it('list the ten most expensive files of all stages, each once', async () => {
    const paths = Array.from({ length: 12 }, (_, index) => `f${index}.test.ts`)
    const stages = [paths, paths.slice(-1)].map((own, index) => ({ ...tests, name: `tests ${index}`, files: own }))
    const { report } = await new Checkout().run({}, stages)
    assert.deepEqual(report.match(/f\d+\.test\.ts$/gm), paths.slice(2).toReversed())
  })
})
