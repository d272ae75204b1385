/** This release beside the real earlier ones, and the expiry of the code that serves them. */
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { earlierReleases } from '../../scripts/releases.ts'
import { sourceFiles } from '../../scripts/source-files.ts'
import { isCommit } from '../../scripts/test-imports.ts'
import { root } from '../../scripts/tools.ts'
import { releaseProblems } from '../../src/admin/problems/members.ts'
import { levels, oldestLevel, ownLevel } from '../../src/base/version.ts'
import { join, type JoinOptions, type System } from '../../src/cardumen.ts'
import type { Entry } from '../../src/platform/engine.ts'
import { decodeRow, encodeRow } from '../../src/store/rows.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { commitOf, extractSources } from '../support/releases.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

it('each release has the next level, and this one the last', () => {
  const expected = Array.from({ length: ownLevel }, (_, index) => index + 1)
  assert.deepEqual(Object.values(levels), expected)
})

it('no fallback serves a level that has expired', () => {
  const expired = sourceFiles(root, ['src'], ['.ts', '.tsx']).flatMap(({ path, text }) =>
    [...text.matchAll(/Fallback for level (\d+).*/g)]
      .filter(([, level]) => Number(level) < oldestLevel)
      .map(([comment]) => `${path}: ${comment}`),
  )
  assert.deepEqual(expired, [])
})

const jobsSource = `import { appendFileSync } from 'node:fs'
export function ping() {}
export async function job(label, stoppedPid) {
  appendFileSync(new URL('begun', import.meta.url), label + ' ' + process.pid + '\\n')
  if (process.pid === stoppedPid) process.kill(process.pid, 'SIGSTOP')
  await new Promise((resolve) => setTimeout(resolve, 20))
}`
/** With this tag, a member joins beside any release. */
const tags = { command: 'test' }

/** One system, whose workers are processes. */
class Deployment {
  readonly #stack = new AsyncDisposableStack()
  readonly #folder = this.#stack.use(temporaryFolder()).path
  readonly #jobs = `${this.#folder}/jobs.mjs`
  readonly #options = { home: `${this.#folder}/home`, leaseTtlMs: 600_000 }

  constructor() {
    writeFileSync(this.#jobs, jobsSource)
    writeFileSync(`${this.#folder}/begun`, '')
  }

  async join(options: JoinOptions = {}): Promise<System> {
    return this.#stack.use(await join({ ...this.#options, ...options }))
  }

  async startWorker(release: string, options: JoinOptions): Promise<ChildProcess> {
    const words = [release, JSON.stringify({ ...this.#options, ...options }), this.#jobs]
    const child = fork(new URL('fixtures/release-worker.ts', import.meta.url), words, { execArgv: ['--no-warnings'] })
    const exited = once(child, 'exit')
    this.#stack.defer(async () => {
      child.kill('SIGKILL')
      await exited
    })
    assert.equal((await Promise.race([once(child, 'message'), exited]))[0], 'joined')
    return child
  }

  /** Unlike `system.import`, this does not make the system a worker. */
  add(system: System, queue: string, label: string, stoppedPid?: number, priority?: number) {
    const options = { queue, priority, timeoutMs: 60_000 }
    return system.internals.runs.start({ url: pathToFileURL(this.#jobs).href, functionName: 'job', options }, [
      label,
      stoppedPid,
    ])
  }

  /** The process of each execution. */
  get pids(): number[] {
    const lines = readFileSync(`${this.#folder}/begun`, 'utf8').split('\n').slice(0, -1)
    return lines.map((line) => Number(line.split(' ')[1]))
  }

  /** Runs 100 jobs in eight queues. */
  async burst(system: System): Promise<void> {
    const jobs = Array.from({ length: 100 }, (_, index) => this.add(system, `/queues/q${index % 8}`, `${index}`))
    await Promise.all(jobs.map(async (job) => await (await job).result({ timeoutMs: 60_000 })))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync()
  }
}

async function runnerRowOf(system: System, name: string): Promise<Entry> {
  const read = async () => (await system.internals.member.engine.list(`durable/runner/${name}#`)).entries[0]
  await until(async () => (await read()) !== undefined, `${name} is a runner`)
  return (await read()) ?? assert.fail()
}

describe(
  'beside a real member',
  slow.skip === false ? onlyIf(isCommit(commitOf('0.1.0')), 'in a whole clone') : slow,
  () => {
    const stack = new DisposableStack()
    const folders = new Map<string, string>()
    const folderOf = (version: string): string => folders.get(version) ?? assert.fail()
    before(() => {
      const { path } = stack.use(temporaryFolder())
      for (const { version, commit } of earlierReleases()) folders.set(version, extractSources(commit, path))
    })
    after(() => stack.dispose())

    for (const version of ['0.1.0', '0.1.1', '0.2.0'])
      it(`of ${version}, a command names it, and a program joins only after its death`, async () => {
        await using deployment = new Deployment()
        const old = await deployment.startWorker(folderOf(version), { name: 'old' })
        const command = await deployment.join({ tags })
        await until(async () => (await releaseProblems(command)).some(({ subject }) => subject === 'old'))
        const message = new RegExp(`member old .*${version}`)
        await assert.rejects(deployment.join(), { code: 'release-mismatch', message })
        old.kill('SIGKILL')
        await deployment.join()
      })

    it('of 0.2.1, changed files are stored whole, and earlier layers survive its upkeep', async () => {
      using folder = temporaryFolder()
      await using system = await join({ home: folder.path })
      await system.files.put('/f', 'a'.repeat(100_000), { mode: 0o600 })
      await using handle = await system.files.open('/f', { mode: 'write' })
      await handle.append('b')
      const entryPoint = pathToFileURL(`${folderOf('0.2.1')}/src/cardumen.ts`).href
      const previous = (await import(entryPoint)) as { readonly join: typeof join }
      await using old = await previous.join({ home: folder.path, name: 'old' })
      await assert.rejects(old.files.read('/f'), { code: 'state-damaged' })
      await old.files.touch('/f')
      await old.internals.contents.upkeep()
      await until(() => system.internals.member.members().length === 2)
      await using later = await join({ home: folder.path })
      const edit = await later.files.edit('/f')
      edit.insert(edit.sizeBytes, 'c')
      assert.equal((await edit.commit()).mode, 0o600)
      assert.equal(await old.files.text('/f', { offset: 99_999 }), 'abc')
    })

    it('of 0.2.1, a new worker takes its queues over, each job runs once, and nothing is reported', async () => {
      await using deployment = new Deployment()
      await deployment.startWorker(folderOf('0.2.1'), { name: 'previous' })
      const system = await deployment.join()
      await deployment.burst(system)
      await deployment.startWorker(root, { name: 'new' })
      await runnerRowOf(system, 'new')
      await deployment.burst(system)
      assert.deepEqual([deployment.pids.length, new Set(deployment.pids).size], [200, 2])
      assert.deepEqual(await releaseProblems(system), [])
    })

    it('of 0.2.1, a priority that it cannot read waits for a newer worker, and holds up no other job', async () => {
      await using deployment = new Deployment()
      const system = await deployment.join()
      const add = (priority: number) => deployment.add(system, '/queues/q', `${priority}`, undefined, priority)
      const jobs = [await add(17)]
      await system.queue('/queues/q').setGroupLimits('acme', { concurrency: 2 })
      const previous = await deployment.startWorker(folderOf('0.2.1'), { name: 'previous' })
      await (await add(9)).result()
      jobs.push(await add(255))
      await (await add(1)).result()
      const next = await deployment.startWorker(root, { name: 'new' })
      await Promise.all(jobs.map((job) => job.result()))
      assert.deepEqual(deployment.pids, [previous.pid, previous.pid, next.pid, next.pid])
    })

    for (const version of ['0.1.1', '0.2.0']) {
      it(`of ${version} that joins later, members warn, and each job runs once, also among three releases`, async () => {
        await using deployment = new Deployment()
        const warnings: string[] = []
        const system = await deployment.join()
        system.internals.member.notices.add((text) => warnings.push(text))
        const worker = await deployment.startWorker(root, { name: 'new' })
        await deployment.burst(system)
        await deployment.startWorker(folderOf(version), { name: 'old' })
        await runnerRowOf(system, 'old')
        await until(() => warnings.some((text) => text.includes('member old ')))
        await deployment.burst(system)
        assert.deepEqual([...new Set(deployment.pids)], [worker.pid])
        await deployment.startWorker(folderOf('0.2.1'), { name: 'previous' })
        await runnerRowOf(system, 'previous')
        await deployment.burst(system)
        assert.equal(deployment.pids.length, 300)
      })

      it(`of ${version} that takes a queue, the job of a frozen worker is not handed out again`, async () => {
        await using deployment = new Deployment()
        // In 0.1.1, only the oldest worker takes queues.
        await deployment.startWorker(folderOf(version), { name: 'old' })
        const worker = await deployment.startWorker(root, { name: 'new', tags })
        const system = await deployment.join({ tags })
        const { engine } = system.internals.member
        const queue = '/queues/q'
        const ownerOfQueue = async () => (await system.queue(queue).describe()).owner
        await until(async () => {
          await (await deployment.add(system, queue, 'before')).result({ timeoutMs: 60_000 })
          return (await ownerOfQueue()) === 'new'
        })
        const countBefore = deployment.pids.length
        const job = await deployment.add(system, queue, 'once', worker.pid)
        await until(() => deployment.pids.length > countBefore)
        // With the worker marked as blocked and its gate gone, the old member concludes that the queue falls to itself.
        const row = await runnerRowOf(system, 'new')
        await engine.put(row.key, encodeRow({ ...decodeRow(row), wasBlocked: true }), { lease: row.lease ?? '' })
        const ownerKey = `queue-owner/${await system.internals.queues.idOf(queue)}`
        await engine.delete(ownerKey)
        const next = await deployment.add(system, queue, 'next')
        await until(async () => (await ownerOfQueue()) === 'old')
        // Only 0.2.0 passes over a blocked worker, and executes the job itself.
        if (version === '0.2.0') await next.result({ timeoutMs: 60_000 })
        worker.kill('SIGCONT')
        await Promise.all([job, next].map((each) => each.result({ timeoutMs: 60_000 })))
        assert.equal(deployment.pids.length, countBefore + 2)
      })
    }
  },
)
