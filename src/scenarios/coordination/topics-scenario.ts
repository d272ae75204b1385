/**
 * The scenario `topics`: clients publish bursts of messages with a few keys. Every member consumes two subscriptions,
 * with loops that dawdle, break and hang, and a third subscription never acknowledges.
 *
 * After calm a reader gets the whole topic, which gives the order that the others are held against. Then other topics
 * meet an absent consumer and, in some runs, a flood behind a stuck key: every message must be handled or reported, and
 * what stands still must say why.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { signalSource } from '../../base/signal.ts'
import { checked, wholeNumber } from '../../kernel/schemas.ts'
import type { System } from '../../system/system.ts'
import { defineTopic } from '../../coordination/topics/interface.ts'
import { abortAfter, scenarioFactory, persistently, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const Events = defineTopic('events', wholeNumber())
const Brief = defineTopic('brief', wholeNumber(), { retentionMs: 3_000 })
const Flood = defineTopic('flood', wholeNumber())
/** The same topic with an earlier schema, which allowed negative numbers. */
const OldFlood = defineTopic(
  'flood',
  checked('a number', (value): value is number => typeof value === 'number'),
)
const subscriptions = ['billing', 'mail']
const timeLimitMs = 2_000
/** A cursor has room for 2,048. */
const floodMessages = 2_500
const drainMs = 300_000

interface Message {
  readonly key: string | undefined
  readonly publisher: System
  outcome: 'stored' | 'refused' | 'unknown'
  /** By subscription: when a body first got it, and when one first finished it. Counted in events. */
  readonly begun: Map<string, number>
  readonly finished: Map<string, number>
}

export const topicsScenario = scenarioFactory(() => TopicsRun, {
  name: 'topics',
  about: 'every subscription gets every published message, in order for each key, or reports it',
  members: 3,
  hosts: 3,
  durationMs: 15_000,
})

class TopicsRun extends SystemRun {
  readonly #messages: Message[] = []
  #events = 0
  #hasBegun = false

  protected override program(system: System): void {
    if (!this.#hasBegun) return
    for (const name of subscriptions) void persistently(system, () => this.#consume(system, name))
    void persistently(system, () => system.subscribe(Events, { as: 'stuck' }).next())
  }

  protected async direct(): Promise<void> {
    const { world } = this
    this.#hasBegun = true
    for (const name of world.names) void world.on(name, (system) => this.program(system)).catch(tolerate)
    await this.runClients({ perMember: 1, gapMsMax: 1_000 }, async ({ member }) => {
      const length = this.pick([1, 1, 3, 8])
      await world
        .on(member, (system) => Promise.all(Array.from({ length }, () => this.#publish(system))))
        .catch(tolerate)
    })
    if (world.faults.length > 0) await this.#rush()
    await world.calm()
    await this.expectAnywhere('publishing', (system) => this.#publish(system))
    const order = (await this.expectAnywhere('reading the topic', (system) => this.#readAll(system))) ?? []
    const stored = order.flatMap((number) => this.#messages[number] ?? [])
    const isDrained = (): boolean => stored.every(({ finished }) => finished.size === subscriptions.length)
    for (const endMs = world.nowMs + drainMs; !isDrained() && world.nowMs < endMs;) await world.sleep(500)
    world.expect(isDrained(), 'at-least-once', 'a subscription never finished a message of the topic')
    this.#checkLog(order)
    for (const name of subscriptions) this.#checkOrder(name, stored)
    await this.expectAnywhere('an absence', (system) => this.#beAbsent(system))
    if (world.random.below(4) === 0) await this.#flood()
  }

  /** The consumer is away for longer than the retention. */
  async #beAbsent(system: System): Promise<void> {
    const { world } = this
    const topic = Brief.at(`/topics/brief-${this.#events++}`)
    let accounted = 0
    const consume = async (): Promise<void> => {
      const { signal } = abortAfter(system, 1_000)
      const onExpired = (count: number): void => void (accounted += count)
      for await (const _ of system.subscribe(topic, { as: 'away', signal, onExpired })) accounted++
    }
    await consume()
    const published = 1 + world.random.below(5)
    for (let number = 0; number < published; number++) await system.publish(topic, number)
    await system.sleep(this.pick([6_000, 11_000]))
    const { problem } = await system.subscription(topic, 'away').describe()
    world.expect(problem !== undefined, 'says-why', 'a subscription without a consumer reports no problem')
    await system.publish(topic, published)
    await system.sleep(500)
    await consume()
    world.expect(accounted > published, 'done-or-reported', 'a message expired, and its consumer was not told')
  }

  /** More messages than a cursor has room for: most of one stuck key, and some that the schema refuses. */
  async #flood(): Promise<void> {
    const { world } = this
    const system = world.system('m1')
    const flood = system.subscription(Flood, 'all')
    const keys = Array.from({ length: floodMessages }, (_, index) =>
      index > 0 && world.random.below(20) === 0 ? `cold-${index % 3}` : 'hot',
    )
    const values = keys.map((_, index) => (index > 0 && world.random.below(15) === 0 ? -index : index))
    const handled = new Set<number>()
    const expectHandled = async (text: string, isDue: (value: number) => boolean): Promise<void> => {
      const isDone = (): boolean => values.every((value) => handled.has(value) || !isDue(value))
      for (const endMs = world.nowMs + 30_000; !isDone() && world.nowMs < endMs;) await world.sleep(200)
      world.expect(isDone(), 'done-or-reported', text)
    }
    const consume = (topic: typeof Flood): (() => Promise<unknown>) => {
      const stopper = signalSource()
      const options = { as: 'all', signal: stopper.signal, attempts: Infinity }
      const loops = this.systems().map((each) =>
        persistently(each, async () => {
          for await (const value of each.subscribe(topic, options)) {
            const before = values.findLast((other) => other >= 0 && other < value && keys[other] === keys[value])
            world.expect(before === undefined || handled.has(before), 'order', `message ${value} overtook its backlog`)
            handled.add(value)
          }
        }),
      )
      return () => (stopper.abort(), Promise.all(loops))
    }
    await Promise.all(values.map((value, index) => system.publish(OldFlood, value, { key: keys[index] })))
    const stuck = system.subscribe(Flood, { as: 'all', timeLimitMs: Infinity })
    await stuck.next()
    const stop = consume(Flood)
    await expectHandled('the backlog of one key stopped the others', (value) => value >= 0 && keys[value] !== 'hot')
    await world.sleep(6_000)
    world.expect((await flood.describe()).problem !== undefined, 'says-why', 'a stuck key reports no problem')
    await stuck.return()
    await this.interruptEngine(world.names, 300)
    await expectHandled('a message of the backlog was never delivered', (value) => value >= 0)
    await world.sleep(6_000)
    await stop()
    await flood.retry('all')
    const stopAgain = consume(OldFlood)
    await this.interruptEngine(world.names, 100)
    await expectHandled('a refused message was not set aside, or not retried', () => true)
    await stopAgain()
    this.count('flooded')
  }

  /** All members publish without rest while answers are lost, so that commits in doubt compete for the same numbers. */
  async #rush(): Promise<void> {
    const { world } = this
    const publishMany = async (system: System): Promise<void> => {
      for (let count = 0; count < 10; count++) await this.#publish(system).catch(tolerate)
    }
    await world.calm()
    const rushes = world.names.map((name) => world.on(name, publishMany).catch(tolerate))
    await Promise.all([...rushes, this.interruptEngine(world.names, 1_000)])
  }

  async #publish(system: System): Promise<void> {
    const key = this.pick(['a', 'a', 'b', 'c', undefined])
    const message: Message = { key, publisher: system, outcome: 'unknown', begun: new Map(), finished: new Map() }
    const number = this.#messages.push(message) - 1
    const id = this.pick([undefined, undefined, `id-${number}`])
    try {
      await system.publish(Events, number, { key, id, timeoutMs: this.pick([200, 5_000]) })
    } catch (error) {
      if (isCardumenError(error) && error.executed === 'no') message.outcome = 'refused'
      throw error
    }
    message.outcome = 'stored'
    if (id !== undefined) await system.publish(Events, number, { key, id })
  }

  async #consume(system: System, name: string): Promise<never> {
    for (;;)
      for await (const number of system.subscribe(Events, { as: name, timeLimitMs, attempts: Infinity })) {
        const { begun, finished } = this.#messages[number] as Message
        if (begun.has(name)) this.count('delivered again')
        else begun.set(name, this.#events++)
        const chance = this.world.random.below(100)
        if (chance < 25) await system.sleep(chance === 0 ? 2 * timeLimitMs : chance * 10)
        if (chance >= 96) break
        if (!finished.has(name)) finished.set(name, this.#events++)
      }
  }

  async #readAll(system: System): Promise<number[]> {
    const { signal } = abortAfter(system, 5_000)
    const order: number[] = []
    for await (const { value } of system.readTopic(Events, { after: 0, signal })) order.push(value)
    return order
  }

  #checkLog(order: readonly number[]): void {
    const { world } = this
    world.expect(new Set(order).size === order.length, 'no-duplicates', 'the topic has a message twice')
    const lastOf = new Map<System, number>()
    this.#messages.forEach(({ outcome, publisher }, number) => {
      const position = order.indexOf(number)
      this.count(outcome)
      world.expect(
        outcome !== (position < 0 ? 'stored' : 'refused'),
        'durability',
        `message ${number} was wrongly reported as ${outcome}`,
      )
      if (position < 0) return
      world.expect(position > (lastOf.get(publisher) ?? -1), 'order', `message ${number} overtook one of its publisher`)
      lastOf.set(publisher, position)
    })
  }

  #checkOrder(name: string, stored: readonly Message[]): void {
    const freeFrom = new Map<string, number>()
    for (const { key, begun, finished } of stored) {
      if (key === undefined) continue
      const isInOrder = (begun.get(name) ?? Infinity) >= (freeFrom.get(key) ?? 0)
      this.world.expect(
        isInOrder,
        'order',
        `${name} began a message of the key ${key} before it finished the one before`,
      )
      freeFrom.set(key, finished.get(name) ?? Infinity)
    }
  }
}
