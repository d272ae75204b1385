/**
 * The scenario `controls`: starts with messages, tokens and debounced starts, while members and the engine fail.
 *
 * The function that takes messages returns after each, so that many of them race with the end of its run. Afterwards the
 * director replaces a worker of a queue with a rate for each group.
 */
import { assert } from '../../base/assert.ts'
import { recoverWith } from '../../base/cardumen-error.ts'
import { wholeNumber } from '../../kernel/schemas.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { DurableModule } from '../../compute/client.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { persistently, scenarioFactory, SystemRun } from '../../simulator/runs/system-run.ts'

const ratedQueue = '/queues/tenants'
const ratePerGroup = { calls: 1, perMs: 80_000 }
const finishMsMax = 120_000
const settleMs = 15_000
/** The longest time between a claim and the beginning of its job, when nothing fails. */
const latencyMsMax = 2_000
const pollMs = 300

type Work = Record<'take' | 'ask' | 'sync' | 'note', (input: string) => unknown>

export const controlsScenario = scenarioFactory(() => ControlsRun, {
  name: 'controls',
  about: 'no message of a start and no last trigger is lost, a token counts once, and the rates of groups hold',
  members: 3,
  durationMs: 6_000,
})

class ControlsRun extends SystemRun {
  protected override readonly runnable = {
    modules: { 'work.ts': (thread: ModuleSurroundings) => this.#moduleOn(thread) },
  }
  readonly #taken = new Set<number>()
  readonly #synced = new Set<string>()
  /** The token of each run, by the run's key. */
  readonly #tokens = new Map<string, string>()
  readonly #notedAtMs: number[] = []
  #next = 0
  #isGivenUp = false

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 1 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const clients: Promise<unknown>[] = []
    if (world.random.below(2) === 0)
      clients.push(world.sleep(2_000).then(() => this.interruptEngine(world.names, 2_000)))
    const uses = [() => this.#sendBurst(), () => this.#answerTwice(), () => this.#triggerBurst()]
    await this.runClients({ perMember: 1, gapMsMax: 2_000 }, async () => {
      const use = this.pick(uses)
      clients.push(use())
    })
    await world.calm()
    await this.#within('progress', 'a client is still busy', Promise.all(clients), 2)
    if (!this.#isGivenUp) await this.#replaceWorker()
  }

  #moduleOn({ clock, durableStep }: ModuleSurroundings): Work {
    assert(durableStep !== undefined, 'the thread belongs to a simulated member')
    return {
      take: async () => {
        const step = durableStep()
        const value = await step.receive('n', wholeNumber())
        await step('take', () => void this.#taken.add(value))
      },
      ask: async (key) => {
        const step = durableStep()
        const token = await step.createToken('link')
        await step('mail', () => void this.#tokens.set(key, token))
        await step.sleep('nap', 500)
        return await step.waitForToken('answer', token, wholeNumber())
      },
      sync: (label) => sleep(clock, 600, undefined).then(() => void this.#synced.add(label)),
      note: () => this.#notedAtMs.push(this.world.nowMs),
    }
  }

  async #sendBurst(): Promise<void> {
    const key = `inbox-${this.#next++}`
    const values = Array.from({ length: 4 }, () => this.#next++)
    for (const value of values) {
      const message = { name: 'n', value, key: String(value) }
      await this.insist((system) => workOf(system).take.with({ key, message }).start(''))
      await this.world.sleep(this.world.random.below(40))
    }
    await this.#until('message-kept', `${key} has not taken all of ${values.join(', ')}`, () =>
      values.every((value) => this.#taken.has(value)),
    )
    this.count('messages')
  }

  async #answerTwice(): Promise<void> {
    const key = `ask-${this.#next++}`
    await this.insist((system) => workOf(system).ask.with({ key }).start(key))
    await this.#until('progress', `${key} has no token`, () => this.#tokens.has(key))
    const token = this.#tokens.get(key)
    if (token === undefined) return
    const answer = (value: number): Promise<number[]> =>
      this.insist(({ runs }) => runs.completeToken(token, value).then(() => [value], recoverWith([], 'callback-used')))
    const accepted = (await Promise.all([answer(1), answer(2)])).flat()
    const result = await this.insist(({ runs }) => runs.get(key).result())
    this.world.expect(
      accepted.every((value) => value === result),
      'token-once',
      `${key} has got ${String(result)}, and these answers were accepted: ${accepted.join(', ')}`,
    )
    this.count('token')
  }

  async #triggerBurst(): Promise<void> {
    const period = { key: `page-${this.#next++}`, periodMs: 100 }
    const options = {
      ...this.pick([{ debounce: period }, { throttle: period }]),
      queue: this.pick([undefined, '/queues/q']),
    }
    for (let count = 1; count <= 3; count++) {
      await this.insist((system) => workOf(system).sync.with(options).start(`${period.key} ${count}`))
      await this.world.sleep(this.world.random.below(600))
    }
    await this.#until('trigger-kept', `the last trigger of ${period.key} has not run`, () =>
      this.#synced.has(`${period.key} 3`),
    )
    this.count('triggers')
  }

  /** Skipped under clock faults, since a new worker judges the recent starts by its own wall clock. */
  async #replaceWorker(): Promise<void> {
    const { world } = this
    if (world.names.length < 2 || world.faults.some(({ kind }) => kind.startsWith('clock-'))) return
    // Waits out the leases whose renewals were delayed by faults. A lease that survives this wait stays alive.
    await world.sleep(settleMs)
    await world.calm()
    for (const key of ['first', 'second'])
      await this.insist((system) =>
        workOf(system)
          .note.with({ key, queue: system.queue(ratedQueue, { ratePerGroup }), group: 'acme' })
          .start(''),
      )
    await this.#until('progress', 'the first job of a group has not begun', () => this.#notedAtMs.length > 0)
    const victim = this.pick(world.names)
    world.crash(victim)
    await world.restart(victim)
    await this.#until('progress', 'the second job of a group has not begun', () => this.#notedAtMs.length > 1)
    const [firstMs = 0, secondMs = Infinity] = this.#notedAtMs
    const spanMs = secondMs - firstMs
    world.expect(
      spanMs >= ratePerGroup.perMs - latencyMsMax,
      'group-rate',
      `two jobs of a group began within ${spanMs} ms`,
    )
    this.count('worker replaced')
  }

  async #until(claim: string, otherwise: string, holds: () => boolean): Promise<void> {
    const poll = async (): Promise<void> => {
      while (!this.#isGivenUp && !holds()) await this.world.sleep(pollMs)
    }
    await this.#within(claim, otherwise, poll())
  }

  async #within(claim: string, otherwise: string, work: Promise<unknown>, factor = 1): Promise<void> {
    const { world } = this
    // A run has up to two waits by the wall clock.
    const withinMs = factor * (finishMsMax + 2 * this.clockJumpsMs)
    const isInTime = await Promise.race([work.then(() => true), world.sleep(withinMs).then(() => false)])
    world.expect(isInTime, claim, `after ${withinMs} ms, ${otherwise}`)
    this.#isGivenUp ||= !isInTime
  }
}

function workOf(system: System): DurableModule<Work> {
  return system.import<Work>('file:///simulated/work.ts')
}
