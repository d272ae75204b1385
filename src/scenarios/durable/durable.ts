/**
 * The scenario `durable`: runs are started, sent messages, cancelled and awaited while members and the engine fail.
 *
 * Every acknowledged start must end with a result, and `durable-checks.ts` judges what the steps did on the way.
 * Afterwards the director takes an owner away, because a take-over can only be demanded when nothing else is
 * wrong.
 */
import { assert } from '../../base/assert.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Random } from '../../base/random.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { checkRuns, type Sighting } from './durable-checks.ts'
import {
  type Body,
  drawTask,
  endlessParts,
  type Moment,
  notes,
  perform,
  type Task,
  type Values,
  type Work,
} from './durable-work.ts'
import { scenarioFactory, persistently, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const workUrl = 'file:///simulated/work.ts'
const retryDelayMs = 300
const takeOverMsMax = 15_000
/** After the last fault, every run ends within this time. */
const finishMsMax = 90_000
/** The most sleeps and backoffs in one run. */
const waitsMax = 3
/** Other runs that are under way when the director removes an owner. */
const bystanders = 12
export const losses = [
  'process',
  'machine',
  'pause',
  'engine-unreachable',
  'lease-expiry',
  'close',
  'everything',
] as const

export const durableScenario = scenarioFactory(() => DurableRun, {
  name: 'durable',
  about:
    'no started run is lost, no recorded step runs again, results never swap, a run has one owner, no step or message is dropped, and a cleanup comes last',
  members: 3,
  durationMs: 15_000,
})

class DurableRun extends SystemRun {
  protected override readonly runnable = {
    modules: { 'work.ts': (thread: ModuleSurroundings) => this.#load(thread) },
  }
  readonly #sightings: Sighting[] = []
  /** A virtual thread shares its random numbers with its member's life, which identifies that life. */
  readonly #lives = new Map<Random, System>()
  /** The runs that have not ended, and what their clients are waiting for. */
  readonly #open = new Map<string, string>()
  #runs = 0

  protected override async program(system: System): Promise<void> {
    this.#lives.set(system.random, system)
    await persistently(system, () => system.offerRun({ threads: 2 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const clients: Promise<void>[] = []
    // Only some seeds do this, since such offers would hide a run that the workers have overlooked.
    if (world.random.below(3) === 0) clients.push(world.on('m1', (system) => this.#notifyOfAll(system)).catch(tolerate))
    await this.runClients({ perMember: 1, gapMsMax: 3_000 }, async () => {
      clients.push(this.#use(this.#drawTask()))
    })
    await world.calm()
    if (await this.#expectEnd(clients)) await this.#removeOwner()
    for (const verdict of checkRuns(this.#sightings)) world.check(verdict)
  }

  #load({ durableStep, clock, random }: ModuleSurroundings): { work: Work } {
    const process = this.#lives.get(random)?.internals.member.address
    assert(durableStep !== undefined && process !== undefined, 'the thread belongs to a simulated member')
    const witness = (moment: Moment, body: Body): void => {
      const isMember = this.systems().every((each) => each.members().some(({ address }) => address === process))
      this.#sightings.push({ ...body, moment, process, isMember })
    }
    const work: Work = (task) => perform(task, { durableStep, work, clock, random, witness })
    return { work }
  }

  /** Notifies this worker of all open runs, whatever their state. That must be harmless. */
  async #notifyOfAll(system: System): Promise<void> {
    while (this.world.nowMs < this.world.durationMs) {
      for (const run of this.#open.keys()) system.internals.work.durableServer.table.onNotified(run)
      await system.sleep(system.random.below(2_000))
    }
  }

  #drawTask(): Task {
    const { run, parts } = drawTask(`run-${++this.#runs}`, this.world.random)
    return { run, parts: this.world.random.below(4) === 0 ? [...parts, this.pick(endlessParts)] : parts }
  }

  /** One client's dealings with one run. Some clients start it from two members at once, or again after its end. */
  async #use(task: Task): Promise<void> {
    const { world } = this
    const { run, parts } = task
    await Promise.all(Array.from({ length: this.pick([1, 1, 2]) }, () => this.#start(task)))
    for (const note of parts.includes('messages') ? notes : []) {
      await world.sleep(world.random.next() ** 2 * 1_500)
      const send = ({ runs }: System) => runs.get(run).send('note', note, { key: note })
      for (let copies = note === notes[0] ? 2 : 1; copies > 0; copies--) await this.#insist(run, 'send', send)
    }
    if (endlessParts.some((part) => parts.includes(part))) {
      await world.sleep(world.random.below(3_000))
      return await this.#cancel(run, !parts.includes('continued'))
    }
    if (world.random.below(10) === 0 && (await this.#endByForce(run))) return
    await this.#awaitResult(task)
    if (world.random.below(4) > 0) return
    await this.#start(task)
    await this.#awaitResult(task)
  }

  async #start(task: Task): Promise<void> {
    await this.#insist(task.run, 'start', (system) =>
      system.import<{ work: Work }>(workUrl).work.with({ key: task.run }).start(task),
    )
  }

  async #awaitResult({ run, parts }: Task): Promise<void> {
    const known = (await this.#insist(run, 'result', ({ runs }) => runs.get(run).result())) as Values
    this.#sightings.push({ moment: 'result', run, known, owed: parts.filter((part) => part === 'unawaited') })
    this.world.expect('last' in known, 'own-result', `${run} returned ${JSON.stringify(known)}`)
    for (const part of parts) this.count(part)
    if (known['once'] === 'unknown') this.count('once cut off')
  }

  /** @param mustCleanUp - false if the run may just have continued as a new one, which has nothing to undo. */
  async #cancel(run: string, mustCleanUp = true): Promise<void> {
    await this.#insist(run, 'cancel', ({ runs }) => runs.get(run).cancel())
    await this.#insist(run, 'result after cancel', async ({ runs }) => {
      const handle = runs.get(run)
      await handle.result().then(
        () => this.world.expect(false, 'own-result', `${run} returned although it was cancelled`),
        async (error: unknown) => {
          if ((await handle.describe()).state !== 'cancelled') throw error
        },
      )
    })
    const hasBegun = this.#sightings.some((each) => each.run === run)
    this.#sightings.push({ moment: 'result', run, known: {}, owed: hasBegun && mustCleanUp ? ['undone'] : [] })
    this.count('cancelled')
  }

  /**
   * Takes the run from an owner that is still a member, so only the fence stops its writes. False if the run had
   * already ended.
   */
  async #endByForce(run: string): Promise<boolean> {
    if (!(await this.#insist(run, 'cancel', ({ runs }) => runs.get(run).cancel({ force: true })))) return false
    await this.world.sleep(2_000)
    const { state } = await this.#insist(run, 'describe', ({ runs }) => runs.get(run).describe())
    this.world.expect(
      state === 'cancelled',
      'fenced',
      `${run} was ended by force, but its former owner made it ${state}`,
    )
    this.count('ended by force')
    return true
  }

  /** Repeats an operation on one member after another until it succeeds. `#expectEnd` sets the limit. */
  async #insist<Result>(run: string, what: string, operate: (system: System) => Promise<Result>): Promise<Result> {
    const { world } = this
    this.#open.set(run, what)
    for (;;) {
      try {
        const result = await world.on(this.pick(world.names), operate)
        this.#open.delete(run)
        return result
      } catch (error) {
        if (!isCardumenError(error)) throw error
        world.expect(error.code !== 'run-unknown', 'start-kept', `${run} was started, but ${what} does not find it`)
        this.#open.set(run, `${what}, after ${error.code}: ${error.message}`)
      }
      await world.sleep(retryDelayMs)
    }
  }

  async #expectEnd(clients: readonly Promise<void>[]): Promise<boolean> {
    const { world } = this
    // A sleep ends by the wall clock, so clocks that have jumped can lengthen it.
    const withinMs = finishMsMax + waitsMax * this.clockJumpsMs
    const hasEnded = (await Promise.race([Promise.all(clients), world.sleep(withinMs)])) !== undefined
    const open = [...this.#open].map(([run, what]) => `${run} (${what})`).join('; ')
    world.expect(hasEnded, 'progress', `${withinMs} ms after the last fault, clients still wait for ${open}`)
    return hasEnded
  }

  /** Another member must continue the run, and a cancellation must reach the step there. */
  async #removeOwner(): Promise<void> {
    const { world } = this
    if (world.names.length < 2) return
    // Waits out the leases whose renewals were delayed by faults. A lease that survives this wait stays alive.
    await world.sleep(takeOverMsMax)
    await world.calm()
    await this.#start({ run: 'moved', parts: ['branches', 'race', 'endless'] })
    const first = await this.#expectEndless('began', () => true)
    const owner = this.systems().find(({ internals: { member } }) => member.address === first)
    if (owner === undefined) return
    const clients = Array.from({ length: bystanders }, () => this.#use(this.#drawTask()))
    const heirs = world.names.filter((name) => name !== owner.name)
    if (world.random.below(2) === 0) clients.push(this.interruptEngine(heirs, 1_000))
    await world.sleep(world.random.next() ** 2 * 800)
    const loss = this.pick(losses)
    const heal = await this.#lose(owner.name, loss)
    const second = await this.#expectEndless('began', (process) => process !== first)
    if (second === undefined) return
    this.count(`taken over after ${loss}`)
    heal?.()
    if (loss === 'engine-unreachable') await this.#expectStop(owner)
    if (await this.#expectEnd([...clients, this.#cancel('moved')]))
      await this.#expectEndless('aborted', (process) => process === second)
  }

  /** A worker that was cut off goes on until it hears of the loss. Its life may then end before its step sees the signal. */
  async #expectStop({ name, internals: { member } }: System): Promise<void> {
    await this.world.sleep(retryDelayMs)
    const hasStopped = member.endError !== undefined || this.#endless('aborted').includes(member.address)
    this.world.expect(
      hasStopped,
      'one-owner',
      `${name} reaches the engine again, and goes on with a run that it has lost`,
    )
  }

  async #lose(member: string, loss: (typeof losses)[number]): Promise<(() => void) | undefined> {
    const { world } = this
    if (loss === 'process' || loss === 'machine') world.crash(member, loss)
    else if (loss === 'close') await world.on(member, (system) => system.close({ timeoutMs: 100 }))
    else if (loss === 'everything') {
      for (const name of world.names) world.crash(name)
      await Promise.all(world.names.map((name) => world.restart(name)))
    } else return world.inject({ kind: loss, member, atMs: 0 })
    return undefined
  }

  async #expectEndless(moment: Moment, isWanted: (process: string) => boolean): Promise<string | undefined> {
    const { world } = this
    const untilMs = world.nowMs + takeOverMsMax
    while (!this.#endless(moment).some(isWanted) && world.nowMs < untilMs) await world.sleep(retryDelayMs)
    const seen = this.#endless(moment)
    world.expect(seen.some(isWanted), 'progress', `the endless step ${moment} only on [${seen.join(', ')}]`)
    return seen.find(isWanted)
  }

  /** The processes on which the endless step of the director's run has reached this moment. */
  #endless(moment: Moment): readonly string[] {
    return this.#sightings.flatMap((each) =>
      each.moment === moment && each.run === 'moved' && each.label === 'endless' ? [each.process] : [],
    )
  }
}
