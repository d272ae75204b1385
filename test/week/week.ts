/**
 * Plays a calendar in a simulated world whose engine is like PostgreSQL. The application joins only for a moment, so that
 * all upkeep is left to the workers.
 */
import { isCardumenError } from '../../src/base/cardumen-error.ts'
import { fromUtf8Lenient } from '../../src/base/text.ts'
import { defineWork, type RunState, type StartOptions, type System } from '../../src/cardumen.ts'
import { pagesOf } from '../../src/kernel/engine-rows.ts'
import { pauseWork, resumeWork } from '../../src/core/members/work-pause.ts'
import type { VirtualObjectStore } from '../../src/simulator/engine/virtual-object-store.ts'
import type { StagedTable, VirtualTransaction } from '../../src/simulator/engine/virtual-staging.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../src/simulator/members/world.ts'
import { SimulatedSql, stagedTableOf } from '../support/simulated-sql.ts'
import { Ledger } from '../workflows/ledger.ts'
import { type Ending, messagesOf, outcomeOf } from '../workflows/paths.ts'
import { judgeRun } from '../workflows/verdict.ts'
import { editsQueue, Effects, mainOf, retentionMs, workerProgramOf, workName } from './application.ts'
import { type Calendar, type Happening, hourMs, minuteMs, type Route, type RunControl } from './calendar.ts'
import { permanentWorker, worker, type Workers, workersOnDemand } from './workers.ts'

/** Every argument contains this, so that the store can be searched for what should be gone. */
const plantedText = 'ana@example.com'
const largeText = plantedText.repeat(7_000)
const app = 'app'
const pauseMs = 20 * minuteMs
/** By then an order has been charged, also after a pause of all work and a killed call. */
const controlAfterMs = 50 * minuteMs
/** By then every run has ended. */
const endedAfterMs = 4 * hourMs
/** By then all upkeep that follows a run's removal has had its turn. */
const tidiedAfterMs = 3 * hourMs
const idleMs = 2 * hourMs
const badRunCount = 25

export interface StoreSize {
  /** The number of keys in each folder of keys, with the staged rows and the large values. */
  readonly counts: Readonly<Record<string, number>>
  readonly sizeBytes: number
  readonly hasPlantedText: boolean
}

export interface Played {
  readonly effects: Effects
  /** The state of each run that has a key of its own. */
  readonly states: Map<string, RunState | 'unknown'>
  /** The states of the bad neighbours at the end. */
  readonly badStates: Map<string, RunState>
  /** When all runs have expired, and after some further idle hours. */
  readonly sizes: StoreSize[]
  /** The starts that were made, by route. */
  readonly starts: Record<Route, number>
}

export async function playWeek(calendar: Calendar, life: 'long' | 'short'): Promise<Played> {
  let record: Played | undefined
  const durationMs = calendar.durationMs + endedAfterMs + retentionMs + tidiedAfterMs + idleMs + hourMs
  const options = { members: [app, worker], hosts: 1, sites: 1, isDatabase: true, hasStaging: true, durationMs }
  await playOnHosts(async (world) => {
    record = await new Week(world, calendar, life).play()
  }, options)
  return record as Played
}

/** The calls of one route. Those of a staged route share a transaction. */
interface Calls {
  start(name: string, args: readonly unknown[], options: StartOptions): Promise<unknown>
  send(key: string, name: string, value: unknown): Promise<unknown>
}

class Week {
  readonly #world: World
  readonly #calendar: Calendar
  readonly #workers: Workers
  readonly #table: StagedTable
  readonly #sql: SimulatedSql
  readonly #record: Played = {
    effects: new Effects(),
    states: new Map(),
    badStates: new Map(),
    sizes: [],
    starts: { direct: 0, transaction: 0, sql: 0 },
  }
  /** What is still to do, earliest first. */
  readonly #agenda: { readonly atMs: number; readonly act: () => Promise<unknown> }[] = []
  #pauseEndsAtMs = 0

  constructor(world: World, calendar: Calendar, life: 'long' | 'short') {
    const { effects } = this.#record
    const parts = { world, effects, program: workerProgramOf(calendar.trials, effects) }
    const offsetMs = world.system(app).clock.wallMs() - world.nowMs
    this.#world = world
    this.#calendar = calendar
    this.#workers = life === 'long' ? permanentWorker(parts) : workersOnDemand(parts)
    this.#table = stagedTableOf(world.system(app))
    this.#sql = new SimulatedSql(() => world.nowMs + offsetMs)
  }

  async play(): Promise<Played> {
    const world = this.#world
    const { entries, durationMs } = this.#calendar
    for (const name of [app, worker]) await this.#leave(name)
    await this.#workers.start()
    await this.#startBadNeighbours()
    for (const { atMs, happening } of entries) this.#plan(atMs, () => this.#happen(happening, atMs))
    this.#plan(durationMs + endedAfterMs, () => this.#endAllWork())
    const tidiedAtMs = durationMs + endedAfterMs + retentionMs + tidiedAfterMs
    for (const atMs of [tidiedAtMs, tidiedAtMs + idleMs]) this.#plan(atMs + 2 * minuteMs, () => this.#measure())
    for (let next = this.#agenda.shift(); next !== undefined; next = this.#agenda.shift()) {
      await world.sleep(Math.max(0, next.atMs - world.nowMs))
      await next.act()
    }
    return this.#record
  }

  #plan(atMs: number, act: () => Promise<unknown>): void {
    this.#agenda.splice(this.#agenda.findLastIndex((each) => each.atMs <= atMs) + 1, 0, { atMs, act })
  }

  /** They outnumber the worker's slots. */
  async #startBadNeighbours(): Promise<void> {
    await this.#call('sql', async (calls) => {
      await calls.start('diverging', [], { key: 'bad-diverging' })
      for (let at = 0; at < badRunCount; at++) await calls.start('endless', [], { key: `bad-endless-${at}` })
    })
  }

  async #happen(happening: Happening, atMs: number): Promise<void> {
    switch (happening.kind) {
      case 'workflow':
        return await this.#startWorkflow(happening, atMs)
      case 'edits':
        return await this.#edit(happening)
      case 'bulk':
        return await this.#startBulk(happening, atMs)
      case 'order':
        return await this.#startOrder(happening, atMs)
      case 'work pause':
        if (atMs < this.#pauseEndsAtMs + hourMs) return
        this.#pauseEndsAtMs = atMs + pauseMs
        this.#plan(this.#pauseEndsAtMs, () => this.#visit(({ internals }) => resumeWork(internals.member)))
        return void (await this.#visit(({ internals }) => pauseWork(internals.member)))
      case 'kill -9':
        return await this.#workers.kill()
    }
  }

  async #startWorkflow({ key, trial: number, route }: Happening & { kind: 'workflow' }, atMs: number): Promise<void> {
    const trial = this.#calendar.trials[number] as Calendar['trials'][number]
    const ledger = new Ledger()
    const run = this.#record.effects.ledgers.push(ledger) - 1
    await this.#call(route, async (calls) => {
      await calls.start(mainOf(number), [run], { key, attempts: trial.attempts })
      for (const name of messagesOf(trial)) for (const value of [0, name]) await calls.send(key, name, value)
    })
    const judge = async (system: System): Promise<void> => {
      const { state, problem } = await system.runs.get(key).describe()
      const hasEnded = state === 'done' || state === 'failed'
      const ending: Ending = { release: 1, state, problem, ...(hasEnded && (await outcomeOf(system.runs.get(key)))) }
      if (ledger.violations.length === 0) judgeRun(trial, 'by name', { ledger, endings: [ending] }, ending)
      for (const { claim, text } of ledger.violations)
        this.#world.expect(false, claim, `${key} of trial ${number}: ${text}\n${ledger.history.join('\n')}`)
    }
    this.#plan(atMs + endedAfterMs, () => this.#visit(judge))
  }

  async #edit({ edits }: Happening & { kind: 'edits' }): Promise<void> {
    for (let from = 0, to = 0; from < edits.length; from = to) {
      const route = edits[from]?.route as Route
      while (edits[to]?.route === route) to++
      await this.#call(route, async (calls) => {
        for (const { article, version, isFlaky, isLarge } of edits.slice(from, to)) {
          const args = [article, version, isFlaky, isLarge ? largeText : plantedText]
          await calls.start('index', args, { queue: editsQueue, group: article, attempts: 2 })
        }
      })
    }
  }

  async #startBulk({ key, count, route, end }: Happening & { kind: 'bulk' }, atMs: number): Promise<void> {
    const keys = Array.from({ length: count }, (_, at) => `${key}-${at}`)
    const delay = end === 'cancelled' && { delayMs: 10 * minuteMs }
    const startAll = async (calls: Calls): Promise<void> => {
      for (const each of keys) await calls.start('mail', [plantedText], { key: each, ...delay })
    }
    await this.#call(route, startAll, end === 'rolled back' ? 'rollBack' : 'commit')
    if (end === 'cancelled') await this.#visit((system) => system.runs.cancel({ prefix: `${key}-` }))
    this.#plan(atMs + endedAfterMs, () => this.#noteStates(keys))
  }

  async #startOrder({ key, route, control }: Happening & { kind: 'order' }, atMs: number): Promise<void> {
    const queue = `/queues/orders-${control === 'queue pause' ? 'paused' : 'open'}`
    const deadline = control === 'deadline' && { deadlineMs: controlAfterMs }
    const name = control === 'retry' || control === 'delete' ? 'fragileOrder' : 'order'
    if (control === 'retry') this.#record.effects.broken.add(key)
    if (control === 'queue pause') await this.#visit((system) => system.queue(queue).pause())
    await this.#call(route, (calls) => calls.start(name, [largeText + key], { key, queue, ...deadline }))
    this.#plan(atMs + controlAfterMs, () => this.#visit((system) => this.#control(system, key, queue, control)))
    this.#plan(atMs + endedAfterMs, () => this.#noteStates([key]))
  }

  async #control(system: System, key: string, queue: string, control: RunControl): Promise<void> {
    const run = system.runs.get(key)
    this.#record.effects.broken.delete(key)
    if (control === 'cancel' || control === 'cancel by force') await run.cancel({ force: control !== 'cancel' })
    else if (control === 'retry') await run.retry()
    else if (control === 'delete') await system.runs.delete(key)
    else if (control === 'queue pause') await system.queue(queue).resume()
  }

  #noteStates(keys: readonly string[]): Promise<void> {
    return this.#visit(async (system) => {
      for (const key of keys) this.#record.states.set(key, await stateOf(system, key))
    })
  }

  /** Afterwards every run expires. */
  #endAllWork(): Promise<void> {
    return this.#visit(async (system) => {
      for await (const { key, state } of system.runs.list({ prefix: 'bad-' })) this.#record.badStates.set(key, state)
      await system.runs.cancel({ prefix: 'bad-' })
      for await (const { key } of system.runs.list({ prefix: 'order-' }))
        await system.runs.delete(key, { waiveUndos: true })
    })
  }

  #measure(): Promise<void> {
    return this.#visit(async ({ internals: { member } }) => {
      const values: { readonly key: string; readonly value: Uint8Array }[] = []
      for await (const { entries } of pagesOf(member.engine, '')) values.push(...entries)
      for (const { value } of this.#table.rows) values.push({ key: 'staged rows', value })
      for (const parts of (member.engine.objectStore as VirtualObjectStore).objects.values())
        values.push(...parts.map((value) => ({ key: 'large values', value })))
      const folders = Object.entries(Object.groupBy(values, ({ key }) => folderOf(key)))
      this.#record.sizes.push({
        counts: Object.fromEntries(folders.map(([folder, each = []]) => [folder, each.length])),
        sizeBytes: values.reduce((sum, { key, value }) => sum + key.length + value.length, 0),
        hasPlantedText: values.some(({ value }) => fromUtf8Lenient(value).includes(plantedText)),
      })
    })
  }

  async #call(
    route: Route,
    act: (calls: Calls) => Promise<unknown>,
    end: 'commit' | 'rollBack' = 'commit',
  ): Promise<void> {
    const transaction = route === 'direct' ? undefined : this.#table.begin()
    const { starts } = this.#record
    const counted = (calls: Calls): Calls => ({
      ...calls,
      start(...args) {
        starts[route]++
        return calls.start(...args)
      },
    })
    if (transaction !== undefined && route === 'sql') {
      await act(counted(sqlCalls(this.#sql, transaction)))
      return transaction[end]()
    }
    await this.#visit(async (system) => {
      await act(counted(programCalls(system, transaction)))
      transaction?.[end]()
    })
  }

  async #visit<Result>(act: (system: System) => Promise<Result>): Promise<Result> {
    await this.#world.restart(app)
    const result = await this.#world.on(app, act)
    await this.#leave(app)
    return result
  }

  async #leave(name: string): Promise<void> {
    await this.#world.on(name, (system) => system.close())
    this.#world.crash(name)
  }
}

function sqlCalls(sql: SimulatedSql, transaction: VirtualTransaction): Calls {
  return {
    start: (name, args, options) => Promise.resolve(sql.start(transaction, workName, name, args, options)),
    send: (key, name, value) => Promise.resolve(sql.send(transaction, key, name, value)),
  }
}

function programCalls(system: System, transaction: VirtualTransaction | undefined): Calls {
  const shop = system.open(defineWork<Record<string, (...args: unknown[]) => unknown>>(workName))
  const within = transaction && { transaction }
  return {
    start: async (name, args, options) => await shop[name]?.with({ ...options, ...within }).start(...args),
    send: (key, name, value) =>
      system.runs
        .get(key)
        .send(name, value, within)
        .catch((error: unknown) => isCardumenError(error, 'run-ended') || Promise.reject(error)),
  }
}

async function stateOf(system: System, key: string): Promise<RunState | 'unknown'> {
  try {
    return (await system.runs.get(key).describe()).state
  } catch (error) {
    if (isCardumenError(error, 'run-unknown')) return 'unknown'
    throw error
  }
}

/** The first two names of a key, unless the second is an identifier. */
function folderOf(key: string): string {
  return /^[a-z -]+(?:\/[a-z-]+(?=\/))?/.exec(key)?.[0] ?? key
}
