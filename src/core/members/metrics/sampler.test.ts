/** The sampler among simulated members, where minutes pass in moments. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { encode } from '../../../base/codec/codec.ts'
import { memberOf, type Address } from '../../../base/identifiers.ts'
import { signalSource } from '../../../base/signal.ts'
import { fromUtf8 } from '../../../base/text.ts'
import { wholeNumber } from '../../../kernel/schemas.ts'
import { defineService } from '../../../kernel/service.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../../simulator/members/world.ts'
import { modulePrefix } from '../../../work/runs/code/interface.ts'
import { readSeries, type Series } from './sample-history.ts'
import type { Mark } from '../history-rows.ts'
import { readMarks } from './history-annotations.ts'
import { offerSampling } from '../../../system/sampling.ts'
import { samplerKey } from './sampler.ts'
import { inSequence, percentileMs, type Usage } from './member-usage.ts'

const Slow = defineService('slow', { wait: { input: wholeNumber() }, count: { stream: true, output: wholeNumber() } })

/** m4 neither samples nor dies, so the tests read there. */
async function offer(world: World, ...names: readonly string[]): Promise<void> {
  for (const name of names) await world.on(name, ({ internals: { member } }) => void offerSampling(member))
  await world.sleep(2_000)
}

function seriesOf(world: World, member?: string): Promise<Series> {
  return world.on(
    'm4',
    ({
      internals: {
        member: { engine, clock },
      },
    }) => readSeries(engine, clock.wallMs(), 900_000, member),
  )
}

function marksOf(world: World): Promise<readonly Mark[]> {
  return world.on('m4', ({ internals: { member } }) => readMarks(member.engine))
}

function sumOf({ points }: Series): Usage | undefined {
  return points.map(([, usage]) => usage).reduce<Usage | undefined>(inSequence, undefined)
}

async function samplerOf(world: World): Promise<string> {
  const row = await world.on('m4', ({ internals: { member } }) => member.engine.get(samplerKey))
  return memberOf(fromUtf8(row?.value ?? assert.fail('no member samples')) as Address)
}

test('the history has the calls, errors and latency of each member, but not the calls that measure them', () =>
  playOnHosts(async (world) => {
    await world.on('m2', (system) =>
      system.serve(
        Slow,
        {
          wait: (ms) => (ms === 0 ? Promise.reject(new Error('no')) : system.sleep(ms)),
          async *count() {
            for (let next = 0; ; next++) yield await system.sleep(1_000).then(() => next)
          },
        },
        { name: 'slow' },
      ),
    )
    await offer(world, 'm1')
    await world.on('m3', async (system) => {
      const slow = system.open(Slow)
      for (let call = 0; call < 9; call++) await slow.wait(100)
      await assert.rejects(slow.wait(0))
      for await (const next of slow.count()) if (next === 3) break
    })
    await world.sleep(30_000)
    for (const member of [undefined, 'm2']) {
      const { calls, errors, latency } = sumOf(await seriesOf(world, member))?.work ?? assert.fail()
      assert.deepEqual({ calls, errors }, { calls: 11, errors: 1 })
      const slowestMs = percentileMs(latency, 1) ?? 0
      assert.ok(slowestMs >= 100 && slowestMs < 200, `${slowestMs}`)
    }
    assert.equal(sumOf(await seriesOf(world, 'm3'))?.work?.calls, 0)
    assert.deepEqual((await seriesOf(world, 'unknown')).points, [])
  }))

test('when the sampler dies, another marks its death and goes on', () =>
  playOnHosts(async (world) => {
    await offer(world, 'm1', 'm2', 'm3')
    await world.sleep(20_000)
    const first = await samplerOf(world)
    const { host } =
      world
        .system('m4')
        .members()
        .find(({ id }) => id === first) ?? assert.fail()
    const crashMs = world.system('m4').clock.wallMs()
    world.crash(first)
    await world.sleep(60_000)
    assert.notEqual(await samplerOf(world), first)
    const marks = await marksOf(world)
    assert.deepEqual(
      marks.map((mark) => ({ ...mark, atMs: mark.atMs >= crashMs && mark.atMs < crashMs + 15_000 })),
      [
        {
          kind: 'died',
          member: first,
          host,
          user: undefined,
          atMs: true,
          isUnwitnessed: undefined,
          isDaemon: undefined,
        },
      ],
    )
    assert.ok((await seriesOf(world)).points.filter(([atMs]) => atMs > crashMs).length >= 3)
  }))

test('a member that withdraws its offer hands over, and stays', () =>
  playOnHosts(async (world) => {
    const withdrawn = signalSource()
    const offered = world.on('m1', ({ internals: { member } }) => offerSampling(member, withdrawn.signal))
    await world.sleep(2_000)
    await offer(world, 'm2')
    assert.equal(await samplerOf(world), 'm1')
    await world.on('m1', () => withdrawn.abort())
    await offered
    await world.sleep(2_000)
    assert.equal(await samplerOf(world), 'm2')
  }))

test('an offer can be withdrawn while a full disk refuses the mark of a death', (context) =>
  playOnHosts(async (world) => {
    const withdrawn = signalSource()
    let hasEnded = false
    await world.on(
      'm1',
      ({ internals: { member } }) => void offerSampling(member, withdrawn.signal).then(() => (hasEnded = true)),
    )
    await world.sleep(2_000)
    const full = context.mock.method(world.system('m1').internals.member.engine, 'transact', () =>
      Promise.reject(new CardumenError('disk-full', 'The disk is full.')),
    )
    world.crash('m2')
    await world.sleep(30_000)
    await world.on('m1', () => withdrawn.abort())
    await world.sleep(2_000)
    full.mock.restore()
    assert.ok(hasEnded)
  }))

test('a member that leaves has not died, even if no member samples at the time', () =>
  playOnHosts(async (world) => {
    await offer(world, 'm1')
    await world.on('m1', (system) => system.close())
    await world.on('m2', (system) => system.close())
    await world.sleep(5_000)
    await offer(world, 'm3')
    assert.deepEqual(await marksOf(world), [])
  }))

test('a death while no member samples is marked later as unwitnessed, and the samples have a gap', () =>
  playOnHosts(async (world) => {
    await offer(world, 'm1')
    await world.sleep(20_000)
    world.crash('m1')
    await world.sleep(60_000)
    await offer(world, 'm2')
    await world.sleep(20_000)
    const { points, stepMs } = await seriesOf(world)
    const gaps = points.filter(([atMs], index) => (points[index + 1]?.[0] ?? 0) > atMs + stepMs)
    assert.equal(gaps.length, 1)
    const [mark, ...others] = await marksOf(world)
    assert.deepEqual(others, [])
    assert.partialDeepStrictEqual(mark, { member: 'm1', isUnwitnessed: true, atMs: (gaps[0]?.[0] ?? 0) + stepMs })
  }))

test('another version of a module or of Cardumen is marked once, and what ran at first is not', () =>
  playOnHosts(async (world) => {
    const put = (key: string, value: unknown): Promise<unknown> =>
      world.on('m4', ({ internals: { member } }) => member.engine.put(key, encode(value)))
    await put(`${modulePrefix}./shop.ts`, { digest: 'one' })
    await offer(world, 'm1')
    await world.sleep(20_000)
    assert.deepEqual(await marksOf(world), [])
    await put(`${modulePrefix}./shop.ts`, { digest: 'two' })
    await world.sleep(30_000)
    await put('metrics/versions', { modules: [{ module: './shop.ts', version: 'two' }], cardumen: ['0.0.1'] })
    await world.sleep(30_000)
    assert.partialDeepStrictEqual(await marksOf(world), [
      { kind: 'deployed', module: undefined },
      { kind: 'deployed', module: './shop.ts', version: 'two' },
    ])
    assert.equal((await marksOf(world)).length, 2)
  }))

test('sampling goes on past a paused member, and after the engine was away', () =>
  playOnHosts(async (world) => {
    await offer(world, 'm1')
    world.pause('m2')
    await world.sleep(25_000)
    assert.ok((await seriesOf(world)).points.length > 0)
    const lift = world.inject({ kind: 'engine-no-quorum', atMs: 0, untilMs: 60_000 })
    await world.sleep(3_000)
    lift()
    const backMs = world.system('m4').clock.wallMs()
    await world.sleep(40_000)
    assert.ok((await seriesOf(world)).points.some(([atMs]) => atMs > backMs))
  }))
