/** Whole members on three hosts, in virtual time: what cuts, pauses and slow links do to calls and jobs. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough } from '../../../test/support/effort.ts'
import type { System } from '../../system/system.ts'
import type { Fault } from '../../simulator/faults/fault.ts'
import { surroundings } from '../../simulator/members/fixtures/on-hosts.ts'
import { memberScenario } from '../../simulator/members/member-scenario.ts'
import type { World } from '../../simulator/members/world.ts'
import type { Modules } from '../../simulator/running/virtual-worker.ts'
import { type CallOptions, defineService } from '../service.ts'
import { sleep } from '../sleep.ts'

const Work = defineService('work', { who: { raw: true } })
const workMs = 100
const twice: CallOptions = { semantics: 'at-least-once' }
const modules: Modules = { 'job.ts': ({ clock }) => ({ work: () => sleep(clock, workMs, undefined) }) }

/** A caller and the servers `a` and `b`. */
class Stage {
  readonly world: World
  /** The server of each execution. */
  readonly runs: string[] = []
  onRun = (_server: string): void => {}

  constructor(world: World) {
    this.world = world
  }

  serve(server: string, options: { readonly identity?: string } = {}): ReturnType<System['serve']> {
    return this.world.on(server, (system) => {
      const who = async (): Promise<Uint8Array> => {
        this.runs.push(server)
        this.onRun(server)
        await system.sleep(workMs)
        return Uint8Array.of(server.charCodeAt(0))
      }
      return system.serve(Work, { who }, { name: 'work', ...options })
    })
  }

  /** Resolves to the server that answered. */
  async call(options: CallOptions = {}, sizeBytes = 0): Promise<string> {
    const input = new Uint8Array(sizeBytes)
    return String.fromCharCode(...(await this.world.on('caller', (system) => system.open(Work).who(input, options))))
  }

  async spread(options: CallOptions = {}): Promise<string> {
    return (await Promise.all([1, 2, 3, 4].map(() => this.call(options)))).sort().join('')
  }

  sees(state: 'live' | 'unresponsive'): Promise<void> {
    const isSo = (): boolean =>
      this.world
        .system('caller')
        .members()
        .some((each) => each.id === 'a' && each.state === state)
    return this.world.until(isSo, { withinMs: 2_000, what: `a is ${state}` })
  }

  get link(): { readonly breaks: number; readonly connections: number } {
    const { peers } = this.world.system('caller').internals.member.status().links
    const { breaks, connections } = peers.find(({ peer }) => peer.startsWith('a#')) ?? assert.fail('no link')
    return { breaks, connections }
  }

  async within<Result>(limitMs: number, work: Promise<Result>): Promise<Result> {
    const startMs = this.world.nowMs
    const result = await work
    assert.ok(this.world.nowMs - startMs <= limitMs, `it took ${this.world.nowMs - startMs} ms`)
    return result
  }
}

function fact(name: string, servers: readonly string[], direct: (stage: Stage, world: World) => Promise<void>): void {
  const options = { name: 'silent', members: ['caller', 'a', 'b'], hosts: 3, modules, program: () => undefined }
  const scenario = memberScenario(options, async (world) => {
    const stage = new Stage(world)
    for (const server of servers) await stage.serve(server)
    await world.sleep(100)
    await direct(stage, world)
  })
  it(name, async () => {
    for (let seed = 1; seed <= (isThorough ? 20 : 1); seed++) {
      const report = await scenario.run({ seed, members: 3, durationMs: 300_000, faults: [] }, surroundings)
      assert.deepEqual(report.violations, [])
    }
  })
}

const cut: Fault = { kind: 'partition', atMs: 0, shape: 'both-ways', sides: [['caller'], ['a']] }
const cuts: Readonly<Record<string, Fault>> = {
  'a cut': cut,
  'a cut towards the server': { ...cut, shape: 'one-way' },
  'a cut towards the caller': { ...cut, shape: 'one-way', sides: [['a'], ['caller']] },
}

for (const [what, fault] of Object.entries(cuts)) {
  fact(
    `calls go elsewhere within 2 s of ${what}, and return within 2 s of its end`,
    ['a', 'b'],
    async (stage, world) => {
      assert.equal(await stage.spread(), 'aabb')
      await world.sleep(world.random.below(1_000))
      const heal = world.inject(fault)
      assert.equal(await stage.within(2_000 + workMs, stage.spread(twice)), 'bbbb')
      assert.equal(await stage.within(2 * workMs, stage.spread()), 'bbbb')
      await world.sleep(10_000 + world.random.below(90_000))
      heal()
      await stage.sees('live')
      assert.equal(await stage.within(2 * workMs, stage.spread()), 'aabb')
    },
  )

  fact(`a call in flight during ${what} stays with its server, and runs once`, ['a', 'b'], async (stage, world) => {
    await stage.spread()
    stage.runs.length = 0
    world.inject({ ...fault, untilMs: 15_000 })
    assert.equal(await stage.within(17_000, stage.spread()), 'aabb')
    await world.sleep(30_000)
    assert.equal(stage.runs.length, 4)
  })
}

fact(
  'calls to a server that was never reached go elsewhere within 2 s, and never run there',
  ['a', 'b'],
  async (stage, world) => {
    const heal = world.inject(cut)
    assert.equal(await stage.within(2_000, stage.spread()), 'bbbb')
    heal()
    await stage.sees('live')
    await world.sleep(1_000)
    assert.equal(stage.runs.join(''), 'bbbb')
  },
)

fact('a server is avoided and used again without the engine', ['a', 'b'], async (stage, world) => {
  world.inject({ kind: 'engine-no-quorum', atMs: 0 })
  const heal = world.inject(cut)
  assert.equal(await stage.spread(), 'bbbb')
  await world.sleep(20_000)
  heal()
  await stage.sees('live')
  assert.equal(await stage.spread(), 'aabb')
})

fact(
  'calls to the only server wait unsent while it is silent, and go to one that appears',
  ['a'],
  async (stage, world) => {
    await stage.call()
    world.inject(cut)
    const inFlight = stage.call(twice)
    await stage.sees('unresponsive')
    const message = /it did not run\. a#\d+ could not be dialled/
    await assert.rejects(stage.call({ timeoutMs: 3_000 }), { code: 'timed-out', executed: 'no', message })
    const held = stage.call()
    await stage.serve('b')
    assert.deepEqual(await stage.within(2_000, Promise.all([inFlight, held])), ['b', 'b'])
  },
)

fact('a capability follows an object that has moved away from a silent member', [], async (stage, world) => {
  const served = await stage.serve('a', { identity: 'work' })
  const call = () => world.on('caller', (system) => system.open(Work, served.capability).who(new Uint8Array(0)))
  await call()
  world.inject(cut)
  await stage.sees('unresponsive')
  await world.on('a', () => served.close())
  await stage.serve('b', { identity: 'work' })
  await stage.within(3_000, call())
  assert.deepEqual(stage.runs, ['a', 'b'])
})

fact('idempotent jobs in flight go elsewhere within 2 s', [], async (stage, world) => {
  for (const member of ['a', 'b']) await world.on(member, (system) => system.offerRun({ threads: 4 }))
  await world.sleep(100)
  const jobs = (): Promise<unknown> =>
    world.on('caller', (system) => {
      const job = system.import<{ work(): void }>('file:///job.ts', { idempotent: true })
      return Promise.all(Array.from({ length: 8 }, () => job.work()))
    })
  await jobs()
  world.inject(cut)
  const cutMs = world.nowMs
  await stage.within(2_000, jobs())
  assert.ok(world.nowMs - cutMs > 1_000, 'no job was sent to the silent member')
})

fact('a server that is busy again and again keeps its link, and loses no call', ['a'], async (stage, world) => {
  await stage.call()
  for (let round = 0; round < 6; round++) {
    world.inject({ kind: 'pause', member: 'a', atMs: 0, untilMs: 3_000 })
    const before = [stage.call({ semantics: 'maybe' }), stage.call(twice)]
    await stage.sees('unresponsive')
    await Promise.all([...before, stage.call({ semantics: 'maybe' })])
    await world.sleep(1_000)
  }
  assert.equal(stage.runs.length, 19)
  assert.deepEqual(stage.link, { breaks: 0, connections: 1 })
})

fact('a caller that was busy takes no server for silent', ['a', 'b'], async (stage, world) => {
  await stage.spread()
  await world.sleep(2_000)
  const changes: string[] = []
  world.system('caller').internals.member.silence.add((peer) => changes.push(peer))
  world.inject({ kind: 'pause', member: 'caller', atMs: 0, untilMs: 4_000 })
  await world.sleep(8_000)
  assert.deepEqual([changes, stage.link.breaks], [[], 0])
})

fact('an idempotent call that keeps each of its servers busy still ends', ['a', 'b'], async (stage, world) => {
  await stage.spread()
  stage.runs.length = 0
  stage.onRun = (member) => void world.inject({ kind: 'pause', member, atMs: 0, untilMs: 2_200 })
  await stage.call(twice)
  assert.ok(stage.runs.length <= 3)
})

for (const bytesPerMs of [5, 100]) {
  fact(`a large message over ${bytesPerMs} kB/s is sent once`, ['a'], async (stage, world) => {
    await stage.call()
    const changes: string[] = []
    for (const name of world.names) world.system(name).internals.member.silence.add((peer) => changes.push(peer))
    world.inject({ kind: 'bandwidth', atMs: 0, bytesPerMs })
    await stage.within(24_000, stage.call(twice, bytesPerMs * 20_000))
    assert.deepEqual([stage.runs.length, stage.link.breaks], [2, 0])
    // A simulated cell arrives all at once, which takes seconds on the slower link.
    if (bytesPerMs > 5) assert.deepEqual(changes, [])
  })
}

fact('a stream of large items continues at once after each break of its link', [], async (stage, world) => {
  const Feed = defineService('feed', { items: { raw: true, stream: true } })
  await world.on('a', (system) => {
    async function* items(): AsyncGenerator<Uint8Array> {
      for (let count = 0; count < 300; count++) yield await system.sleep(0.2).then(() => new Uint8Array(10_000))
    }
    return system.serve(Feed, { items }, { name: 'feed' })
  })
  world.inject({ kind: 'break', atMs: 0, rate: 0.01 })
  const items = world.on('caller', (system) => Array.fromAsync(system.open(Feed).items(new Uint8Array(0))))
  assert.equal((await stage.within(10_000, items)).length, 300)
  assert.ok(stage.link.breaks > 0)
})

fact('heartbeats do not keep an idle link open', ['a'], async (stage, world) => {
  await stage.call()
  await world.sleep(100_000)
  assert.deepEqual(stage.link, { breaks: 0, connections: 0 })
  await stage.sees('live')
})
