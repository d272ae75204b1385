/**
 * Upgrades a busy system with one stop, in which one process crashes and another closes. Each process runs
 * `fixtures/application.ts` on the installed package of its release, and both starts and executes work.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import { TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import { append, type Entry, readLedger, unfinished, violations } from './ledger.ts'
import { Trigger } from './trigger.ts'

/** A path for each of the two releases. */
interface Paths {
  readonly previous: string
  readonly current: string
}

const application = 'fixtures/application.ts'
/** In each phase, every process must get so many results of each load, and execute so many queued jobs. */
const resultsPerPhase = 5
const loads = ['job', 'bulk', 'mail', 'shared', 'order', 'declared', 'count', 'lock']
const phaseMsMax = 120_000

/**
 * Resolves to a summary.
 * @param installed - a folder with a project for each release.
 */
export async function upgradeApplication(installed: string, engine: 'SQLite' | 'PostgreSQL'): Promise<string> {
  await using database = engine === 'PostgreSQL' ? await TestPostgres.start() : undefined
  using fleet = new Fleet({ previous: join(installed, 'previous'), current: join(installed, 'current') }, database?.url)
  await upgrade(fleet, database)
  return `${fleet.entries().filter(({ kind }) => kind === 'ended').length} executions`
}

async function upgrade(fleet: Fleet, database: TestPostgres | undefined): Promise<void> {
  const [closing, crashing] = [await fleet.start('previous'), await fleet.start('previous')]
  await using trigger = database && (await Trigger.start(database.url, fleet.ledger))
  await assert.rejects(fleet.command('current', 'work', 'runs'), /release-mismatch/)
  await fleet.command('previous', 'work', 'runs')
  await fleet.stop(closing)
  await fleet.untilHeld()
  await fleet.kill(crashing)

  const [first, last] = await Promise.all([fleet.start('current'), fleet.start('current')])
  await assert.rejects(fleet.command('previous', 'work', 'runs'), /state-newer/)
  await fleet.workOffChores()
  await trigger?.stop()
  await fleet.stop(first)
  await fleet.stop(last, 'audit')
  assert.deepEqual(violations(fleet.entries()), [])
  assert.deepEqual(
    fleet.entries().filter((entry) => entry.kind === 'warned' && entry.text.includes('claimAhead')),
    [],
  )
}

/** The processes of one system. Each change resolves when all of them have made progress after it. */
class Fleet {
  readonly #folder = temporaryFolder()
  readonly ledger: string = join(this.#folder.path, 'ledger')
  readonly #serving = new Map<string, ChildProcess>()
  readonly #started: ChildProcess[] = []
  readonly #projects: Paths
  readonly #engine: string | undefined

  constructor(projects: Paths, engine: string | undefined) {
    this.#projects = projects
    this.#engine = engine
    writeFileSync(this.ledger, '')
  }

  entries(): readonly Entry[] {
    return readLedger(this.ledger)
  }

  untilHeld(): Promise<void> {
    const start = this.entries().length
    const hasHeld = (): boolean =>
      this.entries()
        .slice(start)
        .some(({ kind }) => kind === 'held')
    return until(() => Promise.resolve(hasHeld()), 'jobs are held', phaseMsMax)
  }

  async command(release: keyof Paths, ...words: readonly string[]): Promise<void> {
    await promisify(execFile)(process.execPath, ['node_modules/.bin/cardumen', ...words], this.#optionsOf(release))
  }

  /** Starts workers on demand of the current release, as cron would. They also take jobs from the others. */
  async workOffChores(): Promise<void> {
    for (let call = 1; unfinished(this.entries()).some((id) => id.startsWith('chore')); call++) {
      assert.ok(call <= 5, 'The workers on demand have left chores.')
      const words = [application, `on-demand-${call}`, this.ledger, 'on-demand']
      await promisify(execFile)(process.execPath, words, this.#optionsOf('current'))
    }
    await this.#progress('the workers on demand')
  }

  async start(release: keyof Paths): Promise<string> {
    const name = `${release}-${this.#started.length + 1}`
    const child = spawn(process.execPath, [application, name, this.ledger], {
      ...this.#optionsOf(release),
      stdio: ['pipe', 'inherit', 'inherit'],
    })
    this.#started.push(child)
    this.#serving.set(name, child)
    await this.#progress(`the start of ${name}`)
    return name
  }

  async stop(name: string, order: 'close' | 'audit' = 'close'): Promise<void> {
    const child = this.#remove(name)
    child.stdin?.end(order)
    await until(() => hasEnded(child), `${name} ends after "${order}"`, phaseMsMax)
    assert.equal(child.exitCode, 0, `${name} has failed after "${order}". Its error is above.`)
    await this.#progress(`the end of ${name}`)
  }

  async kill(name: string): Promise<void> {
    append(this.ledger, { kind: 'killed', by: name })
    this.#remove(name).kill('SIGKILL')
    await this.#progress(`the crash of ${name}`)
  }

  [Symbol.dispose](): void {
    for (const child of this.#started) child.kill('SIGKILL')
    this.#folder[Symbol.dispose]()
  }

  #optionsOf(release: keyof Paths): { readonly cwd: string; readonly env: NodeJS.ProcessEnv } {
    const env = { ...process.env, CARDUMEN_HOME: join(this.#folder.path, 'state'), CARDUMEN_ENGINE: this.#engine }
    return { cwd: this.#projects[release], env }
  }

  #remove(name: string): ChildProcess {
    const child = this.#serving.get(name) ?? assert.fail(`${name} is not serving.`)
    this.#serving.delete(name)
    return child
  }

  async #progress(change: string): Promise<void> {
    const start = this.entries().length
    const wait = (name: string, kind: 'confirmed' | 'ended', load: string): Promise<void> =>
      until(
        () => {
          for (const [each, child] of this.#serving) assert.ok(!hasEnded(child), `${each} has failed after ${change}.`)
          const since = this.entries().slice(start)
          const found = since.filter((entry) => entry.by === name && entry.kind === kind && entry.id.startsWith(load))
          // A promise is polled less often.
          return Promise.resolve(found.length >= resultsPerPhase)
        },
        `${name} has ${kind} work of the load "${load}" after ${change}`,
        phaseMsMax,
      )
    for (const name of this.#serving.keys()) {
      for (const load of loads) await wait(name, 'confirmed', load)
      if (this.#engine !== undefined) await wait(name, 'confirmed', 'sql')
      await wait(name, 'ended', 'job')
    }
  }
}

function hasEnded(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null
}
