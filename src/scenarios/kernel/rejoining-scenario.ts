/**
 * The scenario `rejoining`: members lose their leases, and their systems join again without a restart.
 *
 * Each program starts its servers and loops once, and opens its clients once. After the scripted faults, the director keeps
 * members from renewing their leases, by pauses and by outages. Everything must then work again, and the loops over a topic
 * must not have missed a message.
 */
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { wholeNumber } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'
import type { SystemLock } from '../../coordination/locks/interface.ts'
import { defineTopic } from '../../coordination/topics/interface.ts'
import { defineWork } from '../../work/functions/interface.ts'
import type { System } from '../../system/system.ts'
import { scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const Echo = defineService('echo', { echo: { input: wholeNumber(), output: wholeNumber(), idempotent: true } })
const News = defineTopic('news', wholeNumber())
const workOf = (member: string) => defineWork(`work-${member}`, { double: (number: number) => 2 * number })
const retryDelayMs = 100
/** Longer than a lease. The outage is also longer than the time limit of a call. */
const awayMs = { pause: 15_000, 'engine-unreachable': 45_000 } as const
const settleMs = 15_000

/** What the program of one life has started and opened. */
interface Program {
  readonly capability: Capability
  readonly lock: SystemLock
  readonly echo: (number: number) => Promise<number>
  readonly double: (number: number) => Promise<number>
  /** The numbers of the messages that its reader has got. */
  readonly read: number[]
  isLeading: boolean
}

export const rejoiningScenario = scenarioFactory(() => RejoiningRun, {
  name: 'rejoining',
  about: 'a member that has lost its lease comes back, with its servers, loops and clients',
  members: 3,
  membersMin: 2,
  hosts: 3,
  durationMs: 30_000,
  rejoin: true,
})

class RejoiningRun extends SystemRun {
  readonly #programs = new Map<System, Program>()
  readonly #published: number[] = []
  /** By subscription. Each member has its own. */
  readonly #consumed = new Map<string, Set<number>>()
  #messages = 0

  protected override async program(system: System): Promise<void> {
    const { name } = system
    const work = workOf(name)
    const { capability } = await retried(system, () => system.serve(Echo, { echo: (number) => number }, { name }))
    await retried(system, () => system.serve(work))
    const program: Program = {
      capability,
      lock: system.lock('/locks/shared'),
      echo: system.open(Echo, 'm1').echo,
      double: system.open(work).double,
      read: [],
      isLeading: false,
    }
    this.#programs.set(system, program)
    const consumed = this.#consumed.getOrInsertComputed(name, () => new Set())
    // An error of these loops is not caught, and fails the run.
    void (async () => {
      for await (const message of system.subscribe(News, { as: name, attempts: Infinity })) consumed.add(message)
    })()
    void (async () => {
      for await (const { number } of system.readTopic(News, { after: 0 })) program.read.push(number)
    })()
    void system.lead(`/leaders/${name}`, {}, async ({ signal }) => {
      program.isLeading = true
      while (!signal.aborted) await system.sleep(retryDelayMs)
      program.isLeading = false
    })
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 1, gapMsMax: 2_000 }, ({ member }) => this.#use(member))
    for (const kind of ['pause', this.pick(['pause', 'engine-unreachable'])] as const) await this.#keepAway(kind)
    await world.sleep(settleMs)
    for (const name of world.names) await this.#checkServers(name)
    for (const name of world.names) await this.expectSuccess(`the clients of ${name}`, () => this.#use(name))
    await world.sleep(settleMs)
    for (const name of world.names) this.#checkLoops(name)
  }

  async #keepAway(kind: keyof typeof awayMs): Promise<void> {
    const { world } = this
    const member = this.pick(world.names)
    const system = world.system(member)
    const { address } = system.internals.member
    const lift = world.inject({ kind, member, atMs: 0 })
    const other = this.pick(world.names.filter((name) => name !== member))
    void world.on(other, (each) => this.#publish(each)).catch(tolerate)
    await world.sleep(awayMs[kind])
    lift()
    const isBack = (): boolean => system.internals.member.address !== address
    await world.until(isBack, { withinMs: this.withinMs, what: `${member} joins again` })
    world.expect(world.system(member) === system, 'progress', `${member} was restarted`)
    this.count(`back after ${kind}`)
  }

  #use(member: string): Promise<void> {
    const { world } = this
    return world.on(member, async (system) => {
      const program = this.#programs.get(system)
      if (program === undefined) return
      await this.#publish(system)
      await using _ = await program.lock.holdAsync({ timeoutMs: 20_000 })
      world.expect((await program.echo(7)) === 7, 'answers', 'a call had a wrong answer')
      world.expect((await program.double(4)) === 8, 'answers', 'a run had a wrong result')
    })
  }

  async #publish(system: System): Promise<void> {
    const message = ++this.#messages
    await system.publish(News, message)
    this.#published.push(message)
  }

  async #checkServers(name: string): Promise<void> {
    const capability = this.#programs.get(this.world.system(name))?.capability
    for (const target of [name, capability])
      await this.expectAnywhere(`a call of ${name}`, (system) => system.open(Echo, target).echo(1))
    await this.expectAnywhere(`a run on ${name}`, (system) =>
      system.open(workOf(name)).double.with({ timeoutMs: 10_000 })(1),
    )
  }

  #checkLoops(name: string): void {
    const { world } = this
    const { read = [], isLeading = false } = this.#programs.get(world.system(name)) ?? {}
    const missed = this.#published.filter((message) => this.#consumed.get(name)?.has(message) !== true)
    world.expect(isLeading, 'progress', `${name} no longer leads`)
    world.expect(missed.length === 0, 'progress', `the subscription of ${name} lacks ${missed.join()}`)
    const isWhole = read.length >= this.#published.length && read.every((number, index) => number === index + 1)
    world.expect(isWhole, 'order', `the reader of ${name} got ${read.join()} of ${this.#published.length} messages`)
  }
}

/** Unlike `persistently`, it goes on after a lost lease. */
async function retried<Result>(system: System, run: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await run()
    } catch (error) {
      tolerate(error)
    }
    await system.sleep(retryDelayMs)
  }
}
