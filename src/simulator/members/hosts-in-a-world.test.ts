/** Hosts and sites in a world of whole members: where members run, what each fault does, and how many can join. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../test/support/effort.ts'
import { defineService } from '../../kernel/service.ts'
import type { System } from '../../system/system.ts'
import { type Fault, hostFaultKinds } from '../faults/fault.ts'
import { locateScenario } from '../../scenarios/protocols/locate-scenario.ts'
import { planOf } from '../search/seed-plans.ts'
import { shrink } from '../search/shrink.ts'
import { decodeTrace, encodeTrace } from '../traces/saved-trace.ts'
import { joinCrowd } from '../../../test/simulator/fixtures/joining-crowd.ts'
import { playOnHosts, surroundings } from './fixtures/on-hosts.ts'
import { memberScenario } from './member-scenario.ts'
import type { MemberScenarioOptions, World } from './world.ts'

const Bell = defineService('bell', { ring: {} })
const idle = (): Promise<void> => Promise.resolve()
const listed = (world: World, by: string): string =>
  world
    .system(by)
    .members()
    .map(({ id }) => id)
    .sort()
    .join(' ')

describe('hosts and sites', () => {
  for (const [options, expected] of [
    [{}, 'm1 h1 s1,m2 h2 s2,m3 h3 s1,m4 h1 s1'],
    [{ members: 2, hosts: { a: ['m2'], b: ['m1'] }, sites: { x: ['a', 'b'] } }, 'm1 b x,m2 a x'],
  ] as const)
    it(`are shown with the members: ${expected}`, () =>
      playOnHosts(async (world) => {
        const members = await world.on('m1', (system) => system.members())
        assert.equal(
          members
            .map(({ id, host, site }) => `${id} ${host} ${site}`)
            .sort()
            .join(),
          expected,
        )
      }, options))

  it('are refused if they make no sense', () => {
    const cases: readonly [Partial<MemberScenarioOptions>, RegExp][] = [
      [{ hosts: 0 }, /hosts is 0, but must be a whole number/],
      [{ hosts: ['a'] as never }, /hosts is \["a"\]/],
      [{ sites: 2 }, /give the hosts too/],
      [{ hosts: { a: ['m1', 'm2'] } }, /"m3" must be in exactly one host, but is in 0/],
      [{ hosts: 1, sites: { x: ['h1'], y: ['h1'] } }, /"h1" must be in exactly one site, but is in 2/],
      [{ hosts: 1, sites: { 'a b': ['h1'] } }, /"a b" is not a name for a site/],
      [{ hosts: 1, sites: { h1: ['h1'] } }, /of a host and of a site/],
      [{ faultKinds: ['host-off'] }, /needs the option hosts/],
    ]
    for (const [options, message] of cases)
      assert.throws(() => memberScenario({ name: 'a', ...options }, idle), { code: 'option-invalid', message })
    const scenario = memberScenario({ name: 'a' }, idle)
    const faults: Fault[] = [{ kind: 'host-off', place: 'h3', atMs: 0 }]
    assert.throws(() => planOf(scenario, 1, { faults }), /needs a world with hosts/)
    assert.throws(() => planOf(scenario, 1, { faults, hosts: 2 }), /a host or a site: h1, h2/)
    assert.throws(() => planOf(locateScenario(), 1, { hosts: 2 }), /has no hosts/)
  })

  it('add to a swarm only those faults that consist of its own kinds', () => {
    const scenario = memberScenario({ name: 'a', faultKinds: ['pause'] }, idle)
    const drawn = Array.from({ length: 20 }, (_, seed) => planOf(scenario, seed, { hosts: 2 }).faults).flat()
    assert.deepEqual(new Set(drawn.map(({ kind }) => kind)), new Set(['pause', 'host-pause']))
    assert.deepEqual(memberScenario({ name: 'a', hosts: 2 }, idle).faultKinds.slice(-4), hostFaultKinds)
  })

  it('stay in the plan of a saved run', () => {
    const scenario = memberScenario({ name: 'a' }, idle)
    const plan = planOf(scenario, 1, { hosts: 3, sites: 2 })
    const { header } = decodeTrace(encodeTrace({ kind: 'run', scenario: 'a', plan, digest: '0'.repeat(16) }, []))
    assert.ok(header?.kind === 'run')
    assert.deepEqual(planOf(scenario, 1, header.plan), plan)
  })

  it('shrink from a site to the host that matters', notQuick, async () => {
    const scenario = memberScenario({ name: 'a', members: 6, hosts: 4, sites: 2, durationMs: 100 }, async (world) => {
      await world.sleep(10)
      world.expect(!world.names.includes('m3') || world.isUp('m3'), 'up', 'm3 is down')
    })
    const off = (place: string): Fault => ({ kind: 'host-off', place, atMs: 0 })
    const plan = planOf(scenario, 1, { faults: [off('h4'), off('s1')] })
    const shrunk = await shrink(scenario, plan, await scenario.run(plan, surroundings), surroundings)
    assert.deepEqual([shrunk.plan.members, shrunk.plan.faults], [3, [off('h3')]])
  })
})

describe('a fault of hosts', () => {
  for (const kind of ['host-off', 'host-pause'] as const)
    it(`${kind}: a whole site is missed only when its leases end, and joins again afterwards`, () =>
      playOnHosts(async (world) => {
        world.inject({ kind, place: 's1', atMs: 0, untilMs: 12_000 })
        await world.sleep(6_000)
        assert.equal(listed(world, 'm2'), 'm1 m2 m3 m4')
        assert.equal(world.isUp('m3'), kind === 'host-pause')
        await world.sleep(5_000)
        assert.equal(listed(world, 'm2'), 'm2')
        await world.sleep(2_000)
        assert.equal(listed(world, 'm2'), 'm1 m2 m3 m4')
      }))

  for (const [cuts, expected] of [
    ['links', 'engine m4'],
    ['outgoing', 'engine m1 m4'],
    ['incoming', 'engine m2 m4'],
    ['engine', 'm1 m2 m4'],
    ['all', 'm4'],
  ] as const)
    it(`host-cut: with "${cuts}", requests from and to m1 still reach ${expected}`, () => {
      const reached = new Set<string>()
      const program = async (system: System): Promise<void> =>
        void (await system.serve(Bell, { ring: () => void reached.add(system.name) }, { name: system.name }))
      return playOnHosts(
        async (world) => {
          const ring = (from: string, to: string) =>
            world.on(from, (system) => system.open(Bell, to).ring(undefined, { timeoutMs: 100 }))
          const read = () =>
            world.on('m1', ({ internals: { member } }) => member.engine.get('a')).then(() => reached.add('engine'))
          const tryAll = () => Promise.allSettled([ring('m1', 'm2'), ring('m2', 'm1'), ring('m1', 'm4'), read()])
          await tryAll()
          reached.clear()
          world.inject({ kind: 'host-cut', place: 'h1', cuts, atMs: 0 })
          await tryAll()
          assert.equal([...reached].sort().join(' '), expected)
        },
        { program },
      )
    })

  it('ends no fault of a member that lasts longer', () =>
    playOnHosts(async (world) => {
      world.crash('m1')
      world.inject({ kind: 'host-off', place: 'h1', atMs: 0, untilMs: 100 })
      await world.sleep(12_000)
      assert.equal(listed(world, 'm2'), 'm2 m3 m4')
    }))
})

for (const members of [40, 300])
  it(
    `${members} members join within a minute: each asks no more than one of 10, and reads each row once`,
    members > 40 ? { ...slow, timeout: 900_000 } : {},
    async () => {
      const [few, many] = [await joinCrowd(10), await joinCrowd(members)]
      assert.ok(many.virtualMs < 60_000, `${many.virtualMs} ms`)
      assert.ok(many.requests <= few.requests, `${many.requests} requests, against ${few.requests}`)
      // Each member has its own row, and those of two names: the shared one and that of its status.
      assert.equal(many.rows, 3 * members)
    },
  )
