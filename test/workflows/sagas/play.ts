/** Plays a saga in a simulated world. The client is both the operator and the customer who sends the messages. */
import { isCardumenError } from '../../../src/base/cardumen-error.ts'
import { messageOf } from '../../../src/base/thrown.ts'
import type { Engine } from '../../../src/platform/engine.ts'
import type { RunDescription, RunHandle, StartedRun, StartOptions, UnchangedRun } from '../../../src/work/run-types.ts'
import { defineWork } from '../../../src/work/functions/interface.ts'
import type { System } from '../../../src/system/system.ts'
import { memberScenario } from '../../../src/simulator/members/member-scenario.ts'
import type { World } from '../../../src/simulator/members/world.ts'
import { nodeSurroundings } from '../../../src/simulator/node/surroundings.ts'
import { type MoveKind, moveSystem } from '../../support/simulated-move.ts'
import { Checks, hasEnded } from './checks.ts'
import { type Question, SagaLedger } from './ledger.ts'
import { type Action, depthMax, type Edit, type Saga, simplerThan } from './programs.ts'
import type { SagaResult } from './source.ts'
import { type Functions, type Release, serve } from './worker.ts'

const firstKey = 'saga'
/** Longer than a commit and the messages that follow it. */
const closeCallMs = 100
const pollMs = 1_000
const hangMs = 200_000
/** Longer than any body. */
const afterwardsMs = 3_500
const retentionMs = 30_000
const sweepMs = 25_000
const surroundings = nodeSurroundings()

interface PlayOptions {
  readonly seed?: number
  /** Called whenever all runs have ended, with their keys. */
  readonly onQuiet?: (engine: Engine, keys: readonly string[]) => Promise<void>
}

export function play(saga: Saga, options: PlayOptions = {}): Promise<SagaLedger> {
  return new Simulation(saga, options).play()
}

/** Returns the simplest saga to be found that still breaks the claim. */
export async function shrink(saga: Saga, claim: string): Promise<Saga> {
  for (const simpler of simplerThan(saga))
    if ((await play(simpler)).violations[0]?.claim === claim) return await shrink(simpler, claim)
  return saga
}

class Simulation {
  readonly #ledger = new SagaLedger()
  readonly #saga: Saga
  readonly #options: PlayOptions
  readonly #checks: Checks
  readonly #forkKeys: string[] = []
  #world!: World
  #release: Release = { number: 1, edit: 'none' }
  #releases = 1
  #canary: AsyncDisposable | undefined
  #isMoving = false
  #isOver = false

  constructor(saga: Saga, options: PlayOptions) {
    this.#saga = saga
    this.#options = options
    this.#checks = new Checks(saga, this.#ledger)
  }

  async play(): Promise<SagaLedger> {
    const program = async (system: System): Promise<void> => {
      if (system.name === 'worker') await serve(system, this.#saga, this.#release, this.#ledger)
    }
    const isMoved = this.#saga.actions?.some(({ kind }) => kind === 'restore' || kind === 'migrate') === true
    const members = isMoved ? ['client', 'worker', 'mover'] : ['client', 'worker']
    const scenario = memberScenario({ name: 'saga', members, program }, async (world) => {
      this.#world = world
      await world.on('client', () => Promise.all([this.#direct(), this.#answerQuestions()]))
    })
    const report = await scenario.run(
      { seed: this.#options.seed ?? 1, members: members.length, durationMs: 8 * hangMs, faults: [] },
      surroundings,
    )
    this.#ledger.violations.push(...report.violations)
    return this.#ledger
  }

  get #client(): System {
    return this.#world.system('client')
  }

  async #direct(): Promise<void> {
    await this.#start({ key: firstKey })
    for (const action of this.#saga.actions ?? []) {
      await (action.afterMs === undefined ? this.#judge() : this.#world.sleep(action.afterMs))
      if (this.#ledger.violations.length > 0) break
      await this.#take(action).catch(this.#allow('run-unknown'))
    }
    if (this.#ledger.violations.length === 0) await this.#finish()
    this.#isOver = true
  }

  async #finish(): Promise<void> {
    let runs = await this.#judge()
    if (this.#saga.expires === true) {
      this.#ledger.history.push('the retention ends')
      await this.#world.sleep(retentionMs + sweepMs)
      runs = await this.#judge()
    }
    const owing = (): RunDescription[] => runs.filter(({ owedUndos }) => owedUndos !== undefined)
    if (owing().length === 0 || this.#ledger.violations.length > 0) return
    this.#ledger.history.push('all owed undos are repeated')
    if (this.#release.edit !== 'none') await this.#deploy('none')
    for (let depth = 0; depth <= depthMax && owing().length > 0; depth++) {
      for (const { key } of owing())
        await this.#retryUndos(this.#client.runs.get(key)).catch(this.#allow('run-unknown'))
      runs = await this.#judge()
    }
    this.#checks.judgeRepair(runs)
  }

  async #take(action: Action): Promise<void> {
    const { kind, isOnFork, stepsBack = 0, edit = 'none' } = action
    const key = isOnFork === true ? (this.#forkKeys.at(-1) ?? firstKey) : firstKey
    const run = this.#client.runs.get(key)
    this.#ledger.history.push(`${kind.toUpperCase()} ${key}`)
    this.#checks.taken.push(action)
    switch (kind) {
      case 'crash':
        return await this.#restartWorker()
      case 'shutdown':
        return await this.#restartWorker(1_000)
      case 'deploy':
        return await this.#deploy(edit)
      case 'canary':
        this.#canary ??= await serve(this.#client, this.#saga, { number: ++this.#releases, edit }, this.#ledger)
        return
      case 'restore':
      case 'migrate':
        return await this.#move(kind)
      case 'cancel':
        if (!(await run.cancel())) return
        await this.#world.sleep(closeCallMs)
        this.#ledger.lateLabels.set(key, this.#ledger.lateLabels.get(key) ?? [])
        return
      case 'cancelChild':
        for await (const child of this.#client.runs.list({ prefix: `${key}/` }))
          await this.#client.runs.get(child.key).cancel()
        return
      case 'force':
        await run.cancel({ force: true })
        // A forced end waits for no body, so a careful operator does.
        await this.#world.sleep(afterwardsMs)
        this.#ledger.interruptions++
        return
      case 'restart':
        if (await run.cancel()) await this.#replace(run, 'ended')
        return
      case 'replace':
        return await this.#replace(run, 'any')
      case 'retry':
        return await this.#retry(run)
      case 'fork':
        return await this.#fork(run, stepsBack).catch(this.#allow('option-invalid', 'step-unknown'))
      case 'delete':
        await this.#client.runs.delete(key)
        return
      case 'deleteChildren':
        await this.#client.runs.delete({ prefix: `${key}/` })
        return
      case 'retryUndos':
        return await this.#retryUndos(run)
      case 'waiveUndos':
        this.#checks.onWaived(await run.describe())
        await run.waiveUndos()
    }
  }

  #start(options: StartOptions): Promise<StartedRun> {
    const { main } = this.#client.open(defineWork<Functions>('sagas'))
    const retention = this.#saga.expires === true && { retentionMs }
    return main.with({ ...this.#saga.options, ...retention, ...options, timeoutMs: Infinity }).start([])
  }

  async #replace(run: RunHandle, replace: 'ended' | 'any'): Promise<void> {
    // The run may yet succeed, and then only a caller who is waiting learns of it.
    void run.result().then(
      (result) => this.#checks.onSuccess(run.key, result as SagaResult),
      () => undefined,
    )
    this.#checks.observe(await run.describe())
    this.#ledger.lateLabels.delete(run.key)
    const { isNew } = await this.#start({ key: run.key, replace })
    this.#ledger.expect(isNew, 'a cancelled run absorbs nothing', 'a start has joined it')
  }

  async #retry(run: RunHandle): Promise<void> {
    this.#ledger.lateLabels.delete(run.key)
    const before = await run.describe()
    if (hasEnded(before)) this.#ledger.retries++
    const onUnchanged = (unchanged: UnchangedRun): void => {
      this.#ledger.history.push(`refused: ${unchanged.reason}: ${unchanged.message}`)
      this.#checks.onRetryRefused(before, unchanged)
    }
    await run.retry({ onUnchanged })
  }

  async #retryUndos(run: RunHandle): Promise<void> {
    this.#ledger.isRepaired = true
    let reason = ''
    await run.retryUndos({ onUnchanged: (unchanged) => (reason = unchanged.reason) })
    if (reason !== 'not-named') return
    // No generated step undoes the work of a child.
    const call = (await run.describe()).owedUndos?.find((undo) => undo.reason === 'child')
    if (call !== undefined) await run.retryUndos({ step: call.step })
  }

  async #fork(run: RunHandle, stepsBack: number): Promise<void> {
    const names = (await run.describe()).steps.map(({ name }) => name).filter((name) => !name.endsWith('.undo'))
    const name = names.at(-1 - stepsBack) ?? names[0]
    if (name === undefined) return
    this.#ledger.history.push(`at ${name}`)
    const key = `fork${this.#checks.taken.length}`
    this.#ledger.onFork(run.key, key)
    await run.fork(name, { key })
    this.#forkKeys.push(key)
  }

  async #deploy(edit: Edit): Promise<void> {
    this.#release = { number: ++this.#releases, edit }
    await this.#restartWorker(10_000)
  }

  /** The client stands still meanwhile, so it never sees the system half moved. */
  async #move(kind: MoveKind): Promise<void> {
    await this.#stopWorker(kind === 'migrate' ? 1_000 : undefined)
    await this.#canary?.[Symbol.asyncDispose]()
    this.#ledger.interruptions++
    this.#isMoving = true
    await this.#world.sleep(2 * closeCallMs)
    this.#world.pause('client')
    await this.#world.sleep(closeCallMs)
    await this.#world.on('mover', (system) => moveSystem(system, kind))
    this.#world.resume('client')
    this.#isMoving = false
    await this.#world.restart('worker')
  }

  async #restartWorker(timeoutMs?: number): Promise<void> {
    await this.#stopWorker(timeoutMs)
    await this.#world.restart('worker')
  }

  /** @param timeoutMs - the time that the worker gets to close. Without it, the worker crashes. */
  async #stopWorker(timeoutMs: number | undefined): Promise<void> {
    this.#ledger.interruptions++
    if (timeoutMs !== undefined) await this.#world.on('worker', (system) => system.close({ timeoutMs }))
    this.#world.crash('worker')
    this.#ledger.interruptions++
  }

  /** Waits until all runs have ended, and checks them. It cancels those that a deployment has stopped. */
  async #judge(): Promise<RunDescription[]> {
    const untilMs = this.#world.nowMs + hangMs
    let wasQuiet = false
    for (;;) {
      const runs = await this.#describeAll()
      const isQuiet = runs.every(hasEnded)
      if ((isQuiet && wasQuiet) || this.#world.nowMs > untilMs) {
        this.#checks.judge(runs)
        const keys = runs.map(({ key }) => key)
        await this.#options.onQuiet?.(this.#client.internals.member.engine, keys)
        return runs
      }
      for (const run of runs) {
        this.#checks.observe(run)
        if (this.#checks.isStoppedByEdit(run)) await this.#client.runs.get(run.key).cancel()
      }
      wasQuiet = isQuiet
      await this.#world.sleep(afterwardsMs)
    }
  }

  async #describeAll(): Promise<RunDescription[]> {
    const { runs } = this.#client
    const all = await Array.fromAsync(runs.list(), ({ key }) =>
      runs.get(key).describe().catch(this.#allow('run-unknown')),
    )
    return all.filter((run) => run !== undefined)
  }

  /** Sends a message to each run that waits for one. */
  async #answerQuestions(): Promise<void> {
    while (!this.#isOver) {
      await this.#world.sleep(pollMs)
      if (this.#isMoving) continue
      const latest = new Map(this.#ledger.questions.splice(0).map((each) => [`${each.runKey} ${each.name}`, each]))
      if (latest.size > 0) await this.#world.sleep(closeCallMs)
      for (const question of latest.values())
        await this.#answer(question).catch(this.#allow('run-ended', 'run-unknown', 'run-cancelling'))
    }
  }

  async #answer({ runKey, runStartedAtMs, name, seen }: Question): Promise<void> {
    const run = this.#client.runs.get(runKey)
    const { steps, messages, isCancelling, continued, startedAtMs } = await run.describe()
    if (Math.abs(startedAtMs - runStartedAtMs) > 1) return
    const state = steps.findLast((each) => each.name.split('.').at(-1) === name)?.state
    // The message would reach the run that takes over the key.
    if (isCancelling && state !== 'pending') return
    const isAnswered = state === 'done' || messages.some((each) => each.name === name)
    const isWithdrawn = !this.#ledger.areStanding(seen) || name < (continued?.functionName ?? '')
    if (isAnswered || isWithdrawn) return
    await run.send(name, seen)
    this.#ledger.hasSentMessage = true
    this.#ledger.history.push(`${run.key} is sent ${name}`)
  }

  /** Returns a handler that notes the errors with these codes, and throws all others. */
  #allow(...codes: string[]): (error: unknown) => undefined {
    return (error) => {
      if (!isCardumenError(error) || !codes.includes(error.code)) throw error
      this.#ledger.history.push(`refused: ${messageOf(error)}`)
    }
  }
}
