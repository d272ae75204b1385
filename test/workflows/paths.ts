/**
 * Plays a trial on each path by which a function can be executed, and reports how its runs have ended. The paths of
 * production use a simulated world, with a worker that crashes and a client that does not. The client may be a spare worker.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import { isCardumenError } from '../../src/base/cardumen-error.ts'
import { messageOf } from '../../src/base/thrown.ts'
import { sleep } from '../../src/kernel/sleep.ts'
import type { Clock } from '../../src/platform/clock.ts'
import { pinned } from '../../src/work/replay/function-flags.ts'
import type { RunHandle, RunState } from '../../src/work/run-types.ts'
import { defineWork, type WorkClient } from '../../src/work/functions/interface.ts'
import type { System } from '../../src/system/system.ts'
import { memberScenario } from '../../src/simulator/members/member-scenario.ts'
import type { World } from '../../src/simulator/members/world.ts'
import { nodeSurroundings } from '../../src/simulator/node/surroundings.ts'
import { testRun } from '../../src/work/testing/test-run.ts'
import { Ledger, type Wait } from './ledger.ts'
import { compile, type Functions, type Launch, type Outside, type Release } from './source.ts'
import { editedIn, flat, type Incident, isBreaking, type Trial } from './trials.ts'
import { step } from '../../src/work/node/imported-step.ts'

export const paths = ['by name', 'in a module', 'as a job', 'under testRun'] as const
export type Path = (typeof paths)[number]

/** How a run has ended, and what was done to it before. */
export interface Ending {
  state?: RunState
  result?: unknown
  error?: unknown
  problem?: string | undefined
  isCancelled?: boolean
  /** Set if release 2 found the run under way: the names of its recorded steps, and the worker's new life. */
  deployment?: { readonly recorded: readonly string[]; readonly life: number }
  /** The release that it began on. */
  readonly release: Release
}

export interface Played {
  readonly ledger: Ledger
  readonly endings: readonly Ending[]
}

/** The keys of steps and children escape these, and shorten the last two. The second seems to be below another run. */
const keys = ['order', 'order/7', 'pedido-ñ', 'order 7', 'acme%2Deu #1', 'o'.repeat(255), 'ñ'.repeat(100)]
const shortenedKeyCount = 2
const url = 'file:///simulated/flows.ts'
const pollMs = 1_000
/** Longer than a commit and the messages that follow it. */
const closeCallMs = 100
const outageMs = 120_000
/** Longer than any program takes, with its outages. */
const hangMs = 300_000 + 2 * outageMs
/** Longer than a body that ignores its signal. */
const afterwardsMs = 3_500
const endedStates: readonly RunState[] = ['done', 'failed', 'cancelled', 'stopped']
const surroundings = nodeSurroundings()

export function play(trial: Trial, path: Path): Promise<Played> {
  return path === 'under testRun' ? playUnderTest(trial) : new Simulation(trial, path).play()
}

/** It follows from the trial, so that a trial that is played again has the same. */
function keyOf({ program }: Trial): string {
  const statements = flat(program)
  // A "tell" derives the key of its child from that of a step.
  const count = keys.length - (statements.some(({ kind }) => kind === 'tell') ? shortenedKeyCount : 0)
  return keys[crc32(statements.map(({ kind }) => kind).join()) % count] ?? ''
}

/** The messages that the run is sent after its incidents. Each has its name as its value, and follows a malformed one. */
export function messagesOf({ program }: Trial): string[] {
  const receivers = flat(program).filter(
    ({ kind, timeoutMs }) => kind === 'listen' || (kind === 'receive' && timeoutMs === undefined),
  )
  return receivers.map(({ name }) => name)
}

function functionsOf(
  { program }: Trial,
  release: Release,
  act: Outside['act'],
  launch: Launch,
  read: Outside['read'] = () => undefined,
): Functions {
  let draws = 0
  return compile(program, release, { act, launch, read, random: () => ++draws })
}

class Simulation implements Played {
  readonly ledger = new Ledger()
  readonly endings: Ending[] = []
  readonly #trial: Trial
  readonly #path: Path
  readonly #hasRelease2: boolean
  #release: Release = 1

  constructor(trial: Trial, path: Path) {
    this.#trial = trial
    this.#path = path
    this.#hasRelease2 = (editedIn(trial.program)?.edit ?? 'random') !== 'random'
  }

  async play(): Promise<Played> {
    const scenario = memberScenario(
      {
        name: 'workflow',
        members: ['client', 'worker'],
        // Only a remote engine leaves a worker in doubt about its lease.
        hosts: this.#trial.incidents.some(({ kind }) => kind === 'outage') ? 1 : undefined,
        program: (system) => (system.name === 'worker' || this.#hasSpare ? this.#serve(system) : undefined),
        modules: { 'flows.ts': ({ clock }) => ({ ...this.#functions(clock) }) },
      },
      (world) => world.on('client', (system) => this.#direct(world, system)),
    )
    const report = await scenario.run({ seed: 1, members: 2, durationMs: hangMs, faults: [] }, surroundings)
    this.ledger.violations.push(...report.violations)
    return this
  }

  get #isPinned(): boolean {
    return this.#trial.isPinned === true && this.#path !== 'in a module'
  }

  get #hasSpare(): boolean {
    return this.#trial.hasSpare === true && this.#path !== 'in a module'
  }

  async #serve(system: System): Promise<void> {
    if (this.#hasRelease2 || this.#trial.statesRelease === true)
      system.internals.work.versions.release = String(this.#release)
    if (this.#path === 'in a module') return void (await system.offerRun({ threads: 1 }))
    const isSpare = system.name === 'client'
    const functions = this.#functions(system.clock, isSpare)
    if (this.#isPinned) pinned(functions.main)
    const options = isSpare ? { concurrency: 3, queues: ['/queues/other'] } : { concurrency: this.#trial.concurrency }
    await system.serve(defineWork('flows', functions), options)
  }

  #functions(clock: Clock, isOnSpare = false): Functions {
    const wait: Wait = (durationMs, signal) => sleep(clock, durationMs, signal)
    const launch: Launch = ({ system, key }) => this.#open(system).neighbour.with({ key })()
    const act: Outside['act'] = (context, run, label, body) =>
      this.ledger.act(wait, context, run, label, { ...body, isOnSpare })
    return functionsOf(this.#trial, this.#release, act, launch)
  }

  #open(system: System): WorkClient<Functions> {
    if (this.#path === 'in a module') return system.import<Functions>(url) as unknown as WorkClient<Functions>
    return system.open(defineWork<Functions>('flows'))
  }

  async #direct(world: World, system: System): Promise<void> {
    const first = await this.#run(world, system, this.#trial.incidents)
    if (first.state === 'stopped' || (this.#isPinned && first.deployment !== undefined)) return
    if (this.#trial.reusesKey === true && endedStates.includes(first.state ?? 'ready'))
      await this.#run(world, system, [])
    const unended = async (): Promise<string[]> =>
      (await Array.fromAsync(system.runs.list()))
        .filter(({ state }) => !endedStates.includes(state))
        .map((run) => run.key)
    await poll(world, async () => (await unended()).length === 0)
    for (const each of await unended()) this.ledger.expect(false, 'no run hangs', `${each} has not ended`)
    await world.sleep(afterwardsMs)
  }

  async #run(world: World, system: System, incidents: readonly Incident[]): Promise<Ending> {
    const ending: Ending = { release: this.#release }
    const count = this.endings.push(ending)
    // A member that starts a function of a module also offers to execute it, which the client must not.
    await world.on('worker', (worker) => this.#start(worker, count))
    const key = keyOf(this.#trial)
    const run = system.runs.get(key)
    for (const { kind, afterMs } of incidents) {
      await world.sleep(afterMs)
      if (kind === 'cancel') await this.#cancel(world, run, ending)
      else if (kind === 'outage') await this.#stopEngine(world)
      else await this.#restart(world, kind, run, ending)
    }
    if (this.#isPinned && ending.deployment !== undefined) await this.#cancel(world, run, ending)
    await world.sleep(closeCallMs)
    for (const name of messagesOf(this.#trial))
      for (const value of [0, name]) await run.send(name, value).catch(unlessEnded)
    await poll(world, async () => endedStates.includes((await run.describe()).state))
    const { state, problem } = await run.describe()
    this.ledger.expect(endedStates.includes(state), 'no run hangs', `${key} is ${state}, with the problem: ${problem}`)
    return Object.assign(ending, { state, problem }, endedStates.includes(state) && (await outcomeOf(run)))
  }

  async #start(system: System, count: number): Promise<void> {
    const { main, neighbour } = this.#open(system)
    const { attempts, hasNeighbour, concurrency } = this.#trial
    const limits = concurrency === undefined ? {} : { concurrency }
    const queue = this.#path === 'as a job' ? system.queue('/queues/flows', limits) : undefined
    const options = {
      key: keyOf(this.#trial),
      ...(attempts > 1 && { attempts }),
      ...(count > 1 && { replace: 'ended' as const }),
    }
    await queue?.pause()
    await Promise.all([
      main.with({ ...options, ...(queue && { queue }) }).start(count),
      hasNeighbour === true && neighbour.with({ ...(queue && { queue }) }).start(),
    ])
    await queue?.resume()
  }

  async #cancel(world: World, run: RunHandle, ending: Ending): Promise<void> {
    this.ledger.history.push('the run is cancelled')
    if (!(await run.cancel())) return
    // The run may end by itself before the request reaches its function.
    await world.sleep(closeCallMs)
    if (!['done', 'failed'].includes((await run.describe()).state)) ending.isCancelled = true
  }

  /** The worker keeps its life, so no body may begin again. */
  async #stopEngine(world: World): Promise<void> {
    this.ledger.history.push('the engine has an outage')
    world.inject({ kind: 'engine-crash', atMs: 0, untilMs: outageMs })
    await world.sleep(outageMs + pollMs)
  }

  async #restart(world: World, kind: Incident['kind'], run: RunHandle, ending: Ending): Promise<void> {
    if (kind === 'shutdown') await world.on('worker', (system) => system.close({ timeoutMs: 1_000 }))
    world.crash('worker')
    this.ledger.life++
    this.ledger.history.push(`the worker has a ${kind}`)
    if (this.#hasRelease2 && this.#release === 1) {
      this.#release = 2
      // The engine may still be committing the worker's last records.
      await world.sleep(closeCallMs)
      const { state, steps } = await run.describe()
      const recorded = steps.map(({ name }) => name)
      if (!endedStates.includes(state)) ending.deployment = { recorded, life: this.ledger.life }
      this.ledger.history.push(`release 2 finds the run ${state}, with records of [${recorded.join(', ')}]`)
      const edited = editedIn(this.#trial.program)
      if (isBreaking(edited) && !hasRecordOf(ending, edited.name)) this.ledger.excuse(edited.name)
    }
    await world.restart('worker')
  }
}

export function hasRecordOf({ deployment }: Ending, name: string): boolean {
  return deployment?.recorded.some((each) => each.split('.')[0] === name) === true
}

/** `testRun` has no worker that could crash, and no key that could be used again. */
async function playUnderTest(trial: Trial): Promise<Played> {
  const ledger = new Ledger()
  const ending: Ending = { release: 1 }
  const stopWatching = surroundings.onStray?.((error) =>
    ledger.expect(false, 'program', `unhandled rejection: ${messageOf(error)}`),
  )
  const pause = (): Promise<void> => nextTurn()
  const readings = new Map<string, string>()
  // A simulation refuses these.
  const read = (place: string): void => {
    const values = `${Temporal.Now.instant().toString()} ${Date.now()} ${Math.random()} ${crypto.randomUUID()}`
    // Another attempt reads anew after the steps that it repeats.
    const first = step.run.attempt === 1 ? readings.getOrInsert(`${step.run.key} ${place}`, values) : values
    ledger.expect(values === first, 'a replay reads the same', `${place} has read ${first} and ${values}`)
  }
  const { main } = defineWork(
    'flows',
    functionsOf(trial, 1, (...args) => ledger.act(pause, ...args), pause, read),
  )
  const system = {
    runs: { get: (to: string) => ({ send: (name: string, value: unknown) => run.send(name, value, { to }) }) },
  }
  const run = testRun(main, [1], { key: keyOf(trial), system, attempts: trial.attempts })
  const cancel = trial.incidents.find(({ kind }) => kind === 'cancel')
  if (cancel !== undefined) {
    await run.skip(cancel.afterMs)
    await run.cancel()
  }
  await run.skip(closeCallMs)
  for (const name of messagesOf(trial))
    for (const value of [0, name]) await Promise.try(() => run.send(name, value)).catch(unlessEnded)
  Object.assign(ending, await outcomeOf(run))
  ending.isCancelled = isCardumenError(ending.error, 'cancelled')
  ending.state = ending.isCancelled ? 'cancelled' : 'error' in ending ? 'failed' : 'done'
  ledger.expect(!isCardumenError(ending.error, 'run-stopped'), 'no run hangs', messageOf(ending.error))
  await run.skip(hangMs)
  stopWatching?.()
  return { ledger, endings: [ending] }
}

export function outcomeOf(run: { result(): Promise<unknown> }): Promise<Pick<Ending, 'result' | 'error'>> {
  return run.result().then(
    (result) => ({ result }),
    (error: unknown) => ({ error }),
  )
}

async function poll(world: World, isOver: () => Promise<boolean>): Promise<void> {
  while (world.nowMs < hangMs && !(await isOver())) await world.sleep(pollMs)
}

function unlessEnded(error: unknown): void {
  if (!isCardumenError(error, 'run-ended')) throw error
}
