/** What continues and what stops while a remote engine does not answer, and what recovers afterwards. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { text } from '../kernel/schemas.ts'
import { type CallContext, defineService } from '../kernel/service.ts'
import type { Served, ServeOptions } from '../kernel/serving.ts'
import { playOnHosts } from '../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../simulator/members/world.ts'
import { readRoot } from '../core/naming/directory/root.ts'

const Desk = defineService('desk', {
  who: { output: text(10) },
  /** Answers on m1 only when its signal aborts. */
  stay: { output: text(10) },
  ticks: { stream: true },
})
const kept = { identity: 'desk' }
const dayMs = 86_400_000

async function serve(world: World, name: string, options: ServeOptions = {}): Promise<Served> {
  const served = await world.on(name, (system) => {
    const stay = async (_: unknown, { signal }: CallContext): Promise<string> => {
      if (name === 'm1') await system.sleep(dayMs, { signal }).catch(() => undefined)
      return name
    }
    async function* ticks(): AsyncGenerator<void> {
      for (;;) yield await system.sleep(100)
    }
    return system.serve(Desk, { who: () => name, stay, ticks }, { name: 'desk', ...options })
  })
  await world.sleep(10)
  return served
}

const who = (world: World, caller: string): Promise<string> => world.on(caller, (system) => system.open(Desk).who())
const loseQuorum = (world: World): (() => void) => world.inject({ kind: 'engine-no-quorum', atMs: 0 })
const cutFromEngine = (world: World): (() => void) =>
  world.inject({ kind: 'host-cut', place: 'h1', cuts: 'engine', atMs: 0 })

describe('an owner that is cut off from the engine', () => {
  for (const rate of [0, -0.04])
    it(`ends its handlers and streams before its lease ends, with a clock that drifts by ${rate}`, () =>
      playOnHosts(async (world) => {
        const served = await serve(world, 'm1', kept)
        world.inject({ kind: 'clock-drift', member: 'm1', rate, atMs: 0 })
        cutFromEngine(world)
        const lost = { code: 'lease-lost', executed: 'unknown' }
        const staying = assert.rejects(
          world.on('m2', (system) => system.open(Desk).stay()),
          lost,
        )
        const ticking = assert.rejects(
          world.on('m4', (system) => Array.fromAsync(system.open(Desk).ticks())),
          lost,
        )
        await staying
        assert.equal(served.isOurs(), false)
        assert.equal(world.system('m3').members().length, 4)
        await ticking
      }))

  it('leaves a call that may run twice to the next owner, and learns later that it was expelled', () =>
    playOnHosts(async (world) => {
      await serve(world, 'm1', kept)
      const { ended } = world.system('m1')
      const heal = cutFromEngine(world)
      const staying = world.on('m2', (system) => system.open(Desk).stay(undefined, { semantics: 'at-least-once' }))
      await world.sleep(11_000)
      await serve(world, 'm3', kept)
      assert.equal(await staying, 'm3')
      await assert.rejects(who(world, 'm4'), { code: 'engine-failed', executed: 'no' })
      heal()
      assert.equal(await ended, 'expelled')
    }))

  it('ends as soon as it sees that its row is gone', () =>
    playOnHosts(async (world) => {
      const served = await serve(world, 'm1', kept)
      const { ended } = world.system('m1')
      await world.on('m2', ({ internals: { member } }) => member.engine.delete('member/m1'))
      assert.equal(await ended, 'expelled')
      assert.equal(served.isOurs(), false)
    }))
})

describe('without a quorum', () => {
  it('kept identities, the directory and new servers stop, and continue a minute later in the same lives', () =>
    playOnHosts(async (world) => {
      const { capability } = await serve(world, 'm1', kept)
      const { directory } = world.system('m2')
      await world.on('m3', (system) => system.directory.enter('/a', capability))
      await world.on('m2', () => directory.lookup('/a', { maxAgeMs: dayMs }))
      const watched = world.on('m2', () => directory.watch().next())
      await world.sleep(100)
      const regain = loseQuorum(world)
      await world.sleep(60_000)
      const needingEngine = [
        () => who(world, 'm2'),
        () => world.on('m2', () => directory.enter('/b', capability)),
        () => world.on('m2', () => directory.lookup('/a')),
        () => serve(world, 'm3', { name: 'other' }),
      ]
      await world.on('m2', () => directory.lookup('/a', { maxAgeMs: dayMs }))
      for (const act of needingEngine) await assert.rejects(act, { code: 'engine-failed', executed: 'no' })
      regain()
      await world.sleep(100)
      for (const act of needingEngine) await act()
      assert.match(JSON.stringify(await watched), /"name":"b"/)
      for (const name of world.names) assert.equal(await world.on(name, (_, life) => life.number), 1)
    }))

  it('a server that could not be reached for a while is called again', () =>
    playOnHosts(async (world) => {
      await serve(world, 'm1')
      loseQuorum(world)
      const heal = world.partition(['m1'], ['m2'])
      await assert.rejects(who(world, 'm2'))
      heal()
      await world.sleep(5_000)
      assert.equal(await who(world, 'm2'), 'm1')
    }))

  it('a member runs its first job on another host', () =>
    playOnHosts(
      async (world) => {
        await world.on('m2', (system) => system.offerRun())
        await world.sleep(10)
        loseQuorum(world)
        assert.equal(await world.on('m1', (system) => system.import<{ one(): number }>('file:///app/job.ts').one()), 1)
        assert.ok(world.nowMs < 1_000, `${world.nowMs} ms`)
      },
      { modules: { 'job.ts': () => ({ one: () => 1 }) } },
    ))

  it('a member closes without an error', () =>
    playOnHosts(async (world) => {
      await serve(world, 'm1', kept)
      await world.on('m1', (system) => Promise.all([system.offerRun(), system.offerDirectory()]))
      loseQuorum(world)
      await world.on('m1', (system) => system.close())
      assert.ok(world.nowMs < 10_000, `${world.nowMs} ms`)
    }))
})

describe('a slow engine', () => {
  it('does not keep a look-up beyond its deadline while the directory is starting', () =>
    playOnHosts(async (world) => {
      world.inject({ kind: 'engine-slow', delay: { kind: 'constant', ms: 400 }, atMs: 0 })
      const lookup = world.on('m1', (system) => system.directory.lookup('/a', { timeoutMs: 1_000 }))
      await assert.rejects(lookup, { code: 'timed-out' })
      assert.ok(world.nowMs < 1_100, `${world.nowMs} ms`)
    }))

  for (const [outcome, untilMs] of [
    ['stays', 6_000],
    ['is replaced', 12_000],
  ] as const)
    it(`gets the new capability of a revoked root if its server is cut off half-way and ${outcome}`, () =>
      playOnHosts(async (world) => {
        await world.on('m1', (system) => system.offerDirectory())
        await world.on('m2', (system) => system.offerDirectory())
        const { engine } = world.system('m1').internals.member
        const transact = engine.transact.bind(engine)
        engine.transact = (transaction) => {
          if (transaction.then[0]?.key !== 'root') return transact(transaction)
          engine.transact = transact
          world.inject({ kind: 'engine-unreachable', member: 'm1', atMs: 0, untilMs })
          return transact({ then: [] })
        }
        await assert.rejects(world.on('m3', (system) => system.revoke(system.directory.capability)))
        await world.sleep(10_000)
        await world.on('m3', async (system) => {
          const root = await readRoot(system.internals.member)
          assert.ok((await system.openDirectory(root).enter('/a', root)) > 0)
        })
      }))
})

describe('a clock that is a day ahead', () => {
  it('neither ends a revocation early nor reorders the audit', () =>
    playOnHosts(async (world) => {
      world.inject({ kind: 'clock-offset', member: 'm1', offsetMs: dayMs, atMs: 0 })
      const first = await serve(world, 'm1', kept)
      const narrow = first.capability.restrict({ rights: 'read' })
      await world.on('m1', async () => {
        await first.revokeBranch(0, narrow.branch, world.system('m2').clock.wallMs() + 60_000)
        await first.revokeBranch(0, '0'.repeat(32))
        await first.close()
      })
      const second = await serve(world, 'm2', kept)
      assert.equal(second.opens(narrow), undefined)
      await world.on('m2', () => second.revokeAll(1))
      const records = await world.on('m3', (system) => Array.fromAsync(system.audit.read()))
      assert.deepEqual(
        records.map(({ what }) => what),
        ['revoked', 'branch-revoked', 'branch-revoked'],
      )
    }))
})
