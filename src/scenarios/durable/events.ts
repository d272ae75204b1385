/**
 * The scenario `events`: steps emit numbered tokens while members crash, and readers move from member to member.
 *
 * Each time a body begins is a take with a number of its own, and the run's result names the takes that were recorded.
 * After obeying the drops, every reader must hold exactly the tokens of those takes, in order.
 */
import { assert } from '../../base/assert.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { RunEvent } from '../../work/run-types.ts'
import { runOf, type StepContext } from '../../work/replay/step.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { abortAfter, persistently, scenarioFactory, SystemRun } from '../../simulator/runs/system-run.ts'

const finishMsMax = 300_000

/** The tokens of each step. */
type Tokens = Record<string, readonly string[]>

export const eventsScenario = scenarioFactory(() => EventsRun, {
  name: 'events',
  about: 'no event of a recorded step is lost or reordered, and no reader keeps two attempts',
  members: 3,
  durationMs: 4_000,
})

class EventsRun extends SystemRun {
  protected override readonly runnable = {
    modules: {
      'talk.ts': (thread: ModuleSurroundings) => ({
        steps: () => this.#steps(thread),
        job: () => this.#job(thread),
      }),
    },
  }
  readonly #open = new Set<string>()
  #takes = 0
  #runs = 0

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 1 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const clients: Promise<void>[] = []
    await this.runClients({ perMember: 1, gapMsMax: 2_500 }, async () => {
      clients.push(this.#use(`run-${++this.#runs}`))
    })
    await world.calm()
    const withinMs = finishMsMax + 10 * this.clockJumpsMs
    const hasEnded = (await Promise.race([Promise.all(clients), world.sleep(withinMs)])) !== undefined
    world.expect(hasEnded, 'not-frozen', `after ${withinMs} ms, these are still read: ${[...this.#open].join(', ')}`)
  }

  async #steps(thread: ModuleSurroundings): Promise<Tokens> {
    assert(thread.durableStep !== undefined, 'the thread belongs to a simulated member')
    const step = thread.durableStep()
    const between = (token: string): string => {
      runOf(step)?.output.emit(token, undefined)
      return token
    }
    const body = async ({ emit, attempt }: StepContext): Promise<string[]> => {
      const tokens = await this.#talk(thread, emit)
      if (attempt < 3 && this.pick([false, false, true])) throw new Error('The model has hung up.')
      return tokens
    }
    const ask = (): Promise<string[]> => step('ask', body, { attempts: 3 })
    const tokens: Tokens = { '': [between('start')] }
    tokens['ask'] = [...(await ask()), between('answered')]
    await step.sleep('pause', 100)
    tokens['pause'] = [between('awake')]
    const [second, third] = await Promise.all([ask(), ask()])
    return { ...tokens, 'ask#2': second, 'ask#3': third }
  }

  async #job(thread: ModuleSurroundings): Promise<Tokens> {
    const output = thread.durableStep && runOf(thread.durableStep())?.output
    return { '': await this.#talk(thread, (token) => output?.emit(token, undefined)) }
  }

  async #talk({ clock }: ModuleSurroundings, emit: StepContext['emit']): Promise<string[]> {
    const take = ++this.#takes
    const tokens = Array.from({ length: this.pick([0, 1, 6, 12]) }, (_, index) => `${take}.${index}`)
    for (const token of tokens) {
      await sleep(clock, this.pick([1, 20, 150]), undefined)
      emit(token)
    }
    return tokens
  }

  async #use(key: string): Promise<void> {
    const name = this.pick(['steps', 'steps', 'job'])
    const options = { key, retentionMs: Infinity, ...this.pick([{}, { queue: '/queues/all' }]) }
    this.#open.add(key)
    await this.insist((system) =>
      system.import<Record<typeof name, () => Tokens>>('file:///simulated/talk.ts')[name].with(options).start(),
    )
    const live = await this.#read(key)
    const recorded = await this.insist(({ runs }) => runs.get<Tokens>(key).result())
    const late = await this.#read(key)
    const drops = live.filter(({ kind }) => kind === 'drop')
    if (drops.length > 0) this.count('a reader was told to drop')
    this.#check(key, 'a live reader', recorded, afterDrops(live))
    this.#check(key, 'a new reader, without obeying drops,', recorded, late)
    this.#open.delete(key)
  }

  /** Gives up now and then, and resumes on any member. */
  async #read(key: string): Promise<RunEvent<string>[]> {
    const events: RunEvent<string>[] = []
    const readSome = async (system: System): Promise<boolean> => {
      using limit = abortAfter(system, this.pick([300, 3_000]))
      const options = { after: events.at(-1)?.offset, signal: limit.signal }
      try {
        for await (const event of system.runs.get(key).events<string>(options)) {
          this.world.expect(event.offset > (events.at(-1)?.offset ?? 0), 'offsets-grow', `${key} at ${event.offset}`)
          events.push(event)
        }
        return true
      } catch (error) {
        const isWrong = isCardumenError(error) && ['option-invalid', 'state-damaged', 'compacted'].includes(error.code)
        this.world.expect(!isWrong, 'readable', `${key}: ${String(error)}`)
        if (isWrong || isCardumenError(error, 'cancelled')) return isWrong
        throw error
      }
    }
    for (let isOver = false; !isOver;) isOver = await this.insist(readSome)
    return events
  }

  #check(key: string, reader: string, recorded: Tokens, events: readonly RunEvent<string>[]): void {
    for (const step of new Set([...Object.keys(recorded), ...events.map((event) => event.step)])) {
      const held = events
        .flatMap((event) => (event.step === step && event.kind === 'event' ? [event.value] : []))
        .join(' ')
      const wanted = recorded[step]?.join(' ')
      const text = `${reader} holds [${held}] for the step "${step}" of ${key}, which has recorded [${wanted}]`
      this.world.expect(held === wanted, 'events-of-recorded-take', text)
    }
  }
}

function afterDrops(events: readonly RunEvent<string>[]): RunEvent<string>[] {
  let held: RunEvent<string>[] = []
  for (const event of events)
    held = event.kind === 'drop' ? held.filter(({ step }) => step !== event.step) : [...held, event]
  return held
}
