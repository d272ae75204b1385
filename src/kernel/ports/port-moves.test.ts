/** Services that move between whole simulated members: what callers see, and where the service is after a fault. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { playOnHosts, surroundings } from '../../simulator/members/fixtures/on-hosts.ts'
import { memberScenario } from '../../simulator/members/member-scenario.ts'
import type { World } from '../../simulator/members/world.ts'
import { planOf } from '../../simulator/search/seed-plans.ts'
import type { System } from '../../system/system.ts'
import type { Capability } from '../capabilities/capability.ts'
import { objectOf, text, wholeNumber } from '../schemas.ts'
import { type Client, defineService, type Handlers } from '../service.ts'
import type { Arrival, MoveOptions, Served, ServeOptions } from '../serving.ts'

const Counter = defineService('counter', {
  /** Reads the count, waits for this many milliseconds, and writes it. */
  next: { input: wholeNumber(), output: objectOf({ count: wholeNumber(), at: text(8) }) },
  three: { output: wholeNumber(), stream: true },
  watch: { stream: true, endless: true },
  leave: { input: text(8) },
})
type Ops = (typeof Counter)['operations']
type Target = string | Capability

interface Home {
  readonly served: Served
  readonly move: (to: string, options?: MoveOptions) => Promise<void>
}

/** One counter in a world, with the server that each member had last. */
class Counters {
  readonly homes = new Map<string, Home>()
  /** The count after each execution, wherever it ran. */
  readonly runs: number[] = []
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  async begin(options: ServeOptions = {}): Promise<Served> {
    for (const name of ['m1', 'm2']) await this.accept(name)
    const all = { name: 'counter', concurrency: 1, ...options }
    return await this.#world.on('m1', (system) => this.#serve(system, 0, (each) => system.serve(Counter, each, all)))
  }

  async accept(name: string, before?: (system: System) => unknown, options?: ServeOptions): Promise<void> {
    await this.#world.on(name, (system) =>
      system.accept(Counter, async ({ state, serve }) => {
        await before?.(system)
        await this.#serve(system, Number(state), (handlers) => serve(handlers, options))
      }),
    )
  }

  move(from: string, to: string, options?: MoveOptions): Promise<void> {
    return this.#world.on(from, () => this.homes.get(from)?.move(to, options))
  }

  next(target: Target = 'counter', workMs = 0, caller = 'm4'): ReturnType<Client<Ops>['next']> {
    return this.#world.on(caller, (system) => system.open(Counter, target).next(workMs))
  }

  async #serve(system: System, first: number, serve: Arrival<Ops>['serve']): Promise<Served> {
    let count = first
    const move: Home['move'] = (to, options) => served.moveTo(to, { state: () => count, ...options })
    const handlers: Handlers<Ops> = {
      next: async (workMs) => {
        assert.ok(served.isOurs())
        const read = count
        await system.sleep(workMs)
        count = read + 1
        this.runs.push(count)
        return { count, at: system.name }
      },
      async *three() {
        for (const item of [1, 2, 3]) yield await system.sleep(100).then(() => item)
      },
      async *watch() {
        for (;;) yield await system.sleep(100)
      },
      leave: (to) => move(to),
    }
    const served = await serve(handlers)
    this.homes.set(system.name, { served, move })
    return served
  }
}

const play = (director: (world: World, counters: Counters) => Promise<void>): Promise<void> =>
  playOnHosts((world) => director(world, new Counters(world)))
const identities: readonly (readonly [string, ServeOptions])[] = [
  ['a drawn identity', {}],
  ['a kept identity', { identity: 'counter' }],
]
const stays = (code: string, message = /did not move/): object => ({ code, executed: 'no', message })

for (const [kind, options] of identities)
  describe(`a service with ${kind} that moves`, () => {
    it('finishes its running call, and takes along its state and the calls by name, path and capability', () =>
      play(async (world, counters) => {
        const served = await counters.begin(options)
        await world.on('m1', (system) => system.directory.enter('/counter', served.capability))
        const running = counters.next('counter', 5_000)
        await world.sleep(500)
        const waiting = ['counter', '/counter', served.capability].flatMap((target) =>
          world.names.map((caller) => counters.next(target, 0, caller)),
        )
        await counters.move('m1', 'm2')
        assert.deepEqual(await running, { count: 1, at: 'm1' })
        for (const { at } of await Promise.all(waiting)) assert.equal(at, 'm2')
        assert.equal(served.isOurs(), false)
        await world.on('m1', (system) => served.close().then(() => system.close()))
        assert.deepEqual(await counters.next(), { count: 14, at: 'm2' })
      }))

    it('keeps its revocations and the rights of its name, and revokes only where it is', () =>
      play(async (world, counters) => {
        const served = await counters.begin({ ...options, nameRights: 'read' })
        const [old, branch] = [served.capabilityFor(7), served.capability.restrict({ rights: 'read' })]
        await world.on('m1', () => served.revokeAll(7))
        await world.on('m4', (system) => system.revoke(served.capability, { branch }))
        const renewed = served.capabilityFor(7)
        await counters.move('m1', 'm2')
        for (const each of [old, branch]) await assert.rejects(counters.next(each), { code: 'capability-revoked' })
        await assert.rejects(
          world.on('m4', (system) => system.standard('counter').revoke({})),
          { code: 'right-missing' },
        )
        await assert.rejects(
          world.on('m1', () => served.revokeAll(7)),
          { code: 'closed' },
        )
        assert.equal((await counters.next(renewed)).at, 'm2')
        await world.on('m4', (system) => system.revoke(renewed))
        await counters.move('m2', 'm1')
        await assert.rejects(counters.next(renewed), { code: 'capability-revoked' })
      }))
  })

describe('a move', () => {
  it('leaves a kept identity taken, and its later revocations stored', () =>
    play(async (world, counters) => {
      const kept = { identity: 'counter' }
      const { capability } = await counters.begin(kept)
      await counters.move('m1', 'm2')
      await assert.rejects(counters.begin(kept), { code: 'port-taken' })
      await world.on('m4', (system) => system.revoke(capability))
      await world.on('m2', (system) => system.close())
      const Empty = defineService('counter', {})
      await world.on('m3', (system) => system.serve(Empty, {}, kept))
      await assert.rejects(counters.next(capability), { code: 'capability-revoked' })
    }))

  it('waits for a stream, and interrupts an endless one', () =>
    play(async (world, counters) => {
      await counters.begin({ concurrency: 8 })
      const read = (name: 'three' | 'watch'): Promise<unknown> =>
        world.on('m4', (system) => Array.fromAsync<unknown>(system.open(Counter)[name]()))
      const [three, watch] = [read('three'), assert.rejects(read('watch'), { code: 'member-died' })]
      await world.sleep(200)
      await counters.move('m1', 'm2')
      assert.deepEqual(await three, [1, 2, 3])
      await watch
    }))

  it('waits for a handler whose caller has died', () =>
    play(async (world, counters) => {
      await counters.begin()
      counters.next('counter', 5_000, 'm3').catch(() => undefined)
      await world.sleep(500)
      world.crash('m3')
      await counters.move('m1', 'm2')
      assert.deepEqual(await counters.next(), { count: 2, at: 'm2' })
    }))

  it('keeps the concurrency if the receiver gives it as undefined', () =>
    play(async (world, counters) => {
      await counters.begin()
      await counters.accept('m3', undefined, { concurrency: undefined as never })
      await counters.move('m1', 'm3')
      await Promise.all([counters.next('counter', 1_000), counters.next('counter', 1_000)])
      assert.deepEqual(counters.runs, [1, 2])
    }))

  it('can be made by a handler of the service', () =>
    play(async (world, counters) => {
      await counters.begin()
      await world.on('m4', (system) => system.open(Counter).leave('m2'))
      assert.equal((await counters.next()).at, 'm2')
    }))

  it('holds back a revocation that the receiver would miss', () =>
    play(async (world, counters) => {
      const served = await counters.begin()
      await counters.accept('m3', (system) => system.sleep(1_000))
      const moved = counters.move('m1', 'm3')
      await world.sleep(500)
      await assert.rejects(
        world.on('m1', () => served.revokeAll(0)),
        { code: 'closed' },
      )
      await moved
    }))

  it('refuses bad arguments, a second move at once, and a server that has left', () =>
    play(async (world, counters) => {
      await counters.begin()
      await assert.rejects(counters.move('m1', 'M 2'), { code: 'name-invalid' })
      for (const bad of [{ state: 1 }, { timeoutMs: -1 }, { timeout: 1 }])
        await assert.rejects(counters.move('m1', 'm2', bad as MoveOptions), { code: 'option-invalid' })
      await assert.rejects(world.system('m2').accept(Counter, {} as never), { code: 'option-invalid' })
      await counters.move('m1', 'm1')
      const first = counters.move('m1', 'm2')
      await assert.rejects(counters.move('m1', 'm2'), { code: 'try-again' })
      await first
      await assert.rejects(counters.move('m1', 'm2'), { code: 'closed' })
    }))

  it('gives way to a close', () =>
    play(async (world, counters) => {
      const served = await counters.begin()
      const running = counters.next('counter', 2_000)
      await world.sleep(500)
      const moved = assert.rejects(counters.move('m1', 'm2'), stays('closed'))
      await world.sleep(500)
      await Promise.all([world.on('m1', () => served.close()), moved, running])
      await assert.rejects(counters.next(), { code: 'name-unknown' })
    }))

  it('cannot be completed by a receiver that has not heard that it was called off', () =>
    play(async (world, counters) => {
      await counters.begin()
      await counters.accept('m3', (system) => {
        world.partition(['m3'], ['m1'])
        return system.sleep(500)
      })
      const moved = counters.move('m1', 'm3', { timeoutMs: 1_000 })
      await world.sleep(300)
      world.pause('m3')
      await assert.rejects(moved, stays('timed-out'))
      world.resume('m3')
      await world.sleep(2_000)
      assert.equal(counters.homes.has('m3'), false)
      assert.equal((await counters.next()).at, 'm1')
    }))

  it('succeeds if only the answer of the receiver is lost', () =>
    play(async (world, counters) => {
      await counters.begin()
      await counters.accept('m3', (system) => {
        world.partition(['m3'], ['m1'])
        return system.sleep(10)
      })
      await counters.move('m1', 'm3', { timeoutMs: 1_000 })
      assert.equal((await counters.next()).at, 'm3')
    }))

  it('says that its outcome is unknown while the engine is away, and lets no call run until it is known', () =>
    play(async (world, counters) => {
      const { capability } = await counters.begin()
      await counters.next(capability)
      let heal = (): void => {}
      await counters.accept('m3', () => (heal = world.inject({ kind: 'engine-no-quorum', atMs: 0 })))
      const unknown = { code: 'engine-failed', executed: 'unknown' }
      await assert.rejects(counters.move('m1', 'm3', { timeoutMs: 1_000 }), unknown)
      const waiting = counters.next(capability)
      await world.sleep(500)
      assert.deepEqual(counters.runs, [1])
      heal()
      assert.equal((await waiting).count, 2)
    }))
})

describe('a service stays where it is, with its waiting calls,', () => {
  const fail = (): never => {
    throw new Error('no room')
  }
  type Case = readonly [string, object, (world: World, counters: Counters) => Promise<MoveOptions | void>]
  const cases: readonly Case[] = [
    ['has made no offer', stays('move-refused', /no live member of that name accepts/), async () => {}],
    ['has died', stays('move-refused'), (world) => world.system('m3').close()],
    [
      'has withdrawn its offer',
      stays('move-refused'),
      (world) => world.on('m3', async (system) => (await system.accept(Counter, fail)).close()),
    ],
    [
      'lacks an operation',
      stays('move-refused', /lacks next, three/),
      async (world) => void (await world.on('m3', (system) => system.accept(defineService('counter', {}), fail))),
    ],
    ['throws', stays('move-refused', /no room/), (_, counters) => counters.accept('m3', fail)],
    [
      'does not serve it',
      stays('move-refused', /did not serve/),
      async (world) => void (await world.on('m3', (system) => system.accept(Counter, () => undefined))),
    ],
    [
      'lacks a handler',
      stays('option-invalid', /no handler/),
      async (world) =>
        void (await world.on('m3', (system) => system.accept(Counter, ({ serve }) => serve({} as never)))),
    ],
    [
      'is too slow',
      stays('timed-out', /m3: the member did not answer in time\.$/),
      (_, counters) => counters.accept('m3', (system) => system.sleep(4_000)),
    ],
    [
      'dies while it prepares',
      stays('member-died', /m3: the member died or left\.$/),
      (world, counters) =>
        counters.accept('m3', (system) => {
          void world.sleep(10).then(() => world.crash('m3'))
          return system.sleep(1_000)
        }),
    ],
    [
      'would get a state that cannot travel',
      stays('cannot-travel'),
      (_, counters) => counters.accept('m3').then(() => ({ state: () => fail })),
    ],
    [
      'would get a state that throws',
      stays('handler-failed', /no room/),
      (_, counters) => counters.accept('m3').then(() => ({ state: fail })),
    ],
    [
      'would have to wait too long for a running call',
      stays('timed-out', /running calls/),
      (_, counters) => counters.accept('m3').then(() => ({ timeoutMs: 500 })),
    ],
  ]
  for (const [what, error, prepare] of cases)
    it(`if the receiver ${what}`, () =>
      play(async (world, counters) => {
        await counters.begin()
        const options = await prepare(world, counters)
        const calls = [counters.next('counter', 1_500)]
        await world.sleep(500)
        calls.push(counters.next(), counters.next())
        await assert.rejects(counters.move('m1', 'm3', { timeoutMs: 3_000, ...options }), error)
        for (const { at } of await Promise.all(calls)) assert.equal(at, 'm1')
        await world.sleep(15_000)
        assert.deepEqual(await counters.next(), { count: 4, at: 'm1' })
        assert.deepEqual((await world.on('m1', ({ internals: { member } }) => member.engine.list('move/'))).entries, [])
        await counters.move('m1', 'm2')
      }))
})

describe('a service that moves back and forth under load', () => {
  const seeds = 24
  const faults = ['nothing', 'a pause', 'a crash of the mover', 'a crash of the receiver'] as const

  /** Returns how the last move ended. The fault comes at a drawn moment of that move. */
  async function direct(world: World, fault: (typeof faults)[number]): Promise<string> {
    const counters = new Counters(world)
    const { capability } = await counters.begin(world.seed % 4 < 2 ? {} : { identity: 'counter' })
    const answers: number[] = []
    const failures: unknown[] = []
    let isOver = false
    const load = ['m3', 'm4', 'm3', 'm4'].map(async (caller, index) => {
      while (!isOver) {
        await counters.next(index < 2 ? 'counter' : capability, world.random.below(3), caller).then(
          ({ count }) => answers.push(count),
          (error: unknown) => failures.push(error),
        )
        await world.sleep(world.random.below(10))
      }
    })
    let moveMs = 0
    for (const [from, to] of ['12', '21', '12', '21']) {
      await world.sleep(world.random.below(30))
      const startMs = world.nowMs
      await counters.move(`m${from}`, `m${to}`)
      moveMs = world.nowMs - startMs
    }
    const moved = counters.move('m1', 'm2', { timeoutMs: 1_000 }).then(
      () => 'moved',
      (error: unknown) => (isCardumenError(error) && error.executed === 'no' ? 'stayed' : 'unknown'),
    )
    await world.sleep(world.random.next() * moveMs * 1.2)
    const member = world.random.below(2) === 0 ? 'm1' : 'm2'
    if (fault === 'a pause') world.inject({ kind: 'pause', member, atMs: 0, untilMs: 2_000 })
    else if (fault !== 'nothing') world.crash(fault === 'a crash of the mover' ? 'm1' : 'm2')
    const outcome = await moved
    await world.sleep(50)
    isOver = true
    await Promise.all(load)
    // A call that ran twice, a lost state, or two servers at once would each break one of these.
    assert.deepEqual(
      counters.runs,
      counters.runs.map((_, index) => index + 1),
    )
    assert.ok(answers.length <= counters.runs.length && counters.runs.length <= answers.length + failures.length)
    if (fault === 'nothing' || fault === 'a pause') assert.deepEqual([failures, outcome === 'unknown'], [[], false])
    const home = { moved: 'm2', stayed: 'm1' }[outcome]
    if (home !== undefined && world.isUp(home)) assert.equal((await counters.next(capability)).at, home)
    return outcome
  }

  for (const fault of faults)
    it(`runs each call once, and fails none without a crash, with ${fault}`, slow, async () => {
      const outcomes = new Set<string>()
      for (let seed = 1; seed <= seeds; seed++) {
        const scenario = memberScenario(
          { name: 'moves', members: 4, ...(seed % 2 === 0 && { hosts: 3 }) },
          async (world) => void outcomes.add(await direct(world, fault)),
        )
        const { violations } = await scenario.run(planOf(scenario, seed, { faults: 'none' }), surroundings)
        assert.deepEqual(violations, [], `seed ${seed}`)
      }
      assert.ok(outcomes.has('moved'))
      assert.equal(outcomes.size > 1, fault !== 'nothing')
    })
})
