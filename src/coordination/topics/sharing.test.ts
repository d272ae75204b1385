/** What the publishers and the readers of one topic leave to each other, in a simulated world. */
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { z } from 'zod'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { decodeRow } from '../../core/store/row-formats.ts'
import { defineTopic } from './interface.ts'
import { type Head, headPrefix, type Row, segmentOf } from './rows.ts'

const Texts = defineTopic('texts', z.string())
const upTo = (length: number): number[] => Array.from({ length }, (_, index) => index)
const engineOf = (world: World, name: string) => world.system(name).internals.member.engine
const play = (run: (world: World) => Promise<void>) => playOnHosts(run, { members: 4 })
const messageCountOf = (rows: readonly Pick<Row, 'key' | 'value'>[]): number =>
  rows.flatMap((row) => (row.key.startsWith('topic/log/') && segmentOf(row as Row)?.messages) || []).length

function publish(world: World, names: readonly string[], count: number, label = ''): Promise<unknown> {
  return Promise.all(
    names.map((name) =>
      world.on(name, async (system) => {
        for (const number of upTo(count)) await system.publish(Texts, `${label}${name} ${number}`)
      }),
    ),
  )
}

/** Resolves to the combiner, followed by the other members. */
async function contend(world: World): Promise<[string, ...string[]]> {
  await publish(world, world.names, 1, 'first ')
  await publish(world, world.names, 3, 'early ')
  const { entries } = await world.on('m1', () => engineOf(world, 'm1').list(headPrefix))
  const [combiner = ''] = (decodeRow(entries[0] as Row) as Head).combiner?.address.split('#') ?? []
  return [combiner, ...world.names.filter((name) => name !== combiner)]
}

function assertPublishedOnce(world: World, names: readonly string[], count: number): Promise<void> {
  return world.on(names[0] ?? '', async (system) => {
    const texts: string[] = []
    await system.publish(Texts, 'end')
    for await (const { value } of system.readTopic(Texts, { after: 0 })) {
      if (value === 'end') break
      texts.push(value)
    }
    for (const name of names)
      assert.deepEqual(
        texts.filter((text) => text.startsWith(name)),
        upTo(count).map((number) => `${name} ${number}`),
      )
  })
}

describe('the publishers of a topic', () => {
  it('send each message to the engine once, in shared commits', () =>
    play(async (world) => {
      await contend(world)
      const writers = world.names.map((name) => mock.method(engineOf(world, name), 'transact').mock)
      await publish(world, world.names, 10)
      const sent = writers.flatMap(({ calls }) => calls.map((call) => call.arguments[0].then))
      assert.equal(messageCountOf(sent.flat().filter((write) => write.kind === 'put')), 40)
      assert.ok(sent.length < 30, `${sent.length} commits`)
      await assertPublishedOnce(world, world.names, 10)
    }))

  for (const moment of ['before', 'after'])
    it(`go on without a combiner that stalls ${moment} its commit, and store nothing twice`, () =>
      play(async (world) => {
        const [combiner, ...others] = await contend(world)
        const engine = engineOf(world, combiner)
        const transact = engine.transact.bind(engine)
        let isStalled = true
        engine.transact = async (transaction) => {
          if (!transaction.then.some(({ key }) => key.startsWith(headPrefix))) return await transact(transaction)
          const result = moment === 'after' ? await transact(transaction) : undefined
          await world.until(() => !isStalled, { withinMs: 3_000 })
          return result ?? (await transact(transaction))
        }
        await publish(world, others, 5)
        isStalled = false
        await world.sleep(1_000)
        await assertPublishedOnce(world, others, 5)
      }))

  for (const fate of ['dies', 'is cut off'])
    it(`go on when the combiner ${fate}`, () =>
      play(async (world) => {
        const [combiner, ...others] = await contend(world)
        const publishing = publish(world, others, 10)
        await world.sleep(5)
        if (fate === 'dies') world.crash(combiner)
        else world.partition([combiner], others)
        await publishing
        await assertPublishedOnce(world, others, 10)
      }))

  it('combine no more ids than a transaction takes, and drop those of each other', () =>
    play(async (world) => {
      await contend(world)
      await Promise.all(
        world.names.map((name, at) =>
          world.on(name, (system) =>
            Promise.all(
              upTo(90).map((number) =>
                system.publish(Texts, `m${1 + (at % 3)} ${number}`, { id: `${at % 3} ${number}` }),
              ),
            ),
          ),
        ),
      )
      await assertPublishedOnce(world, ['m1', 'm2', 'm3'], 90)
    }))
})

describe('the readers of a topic in one member', () => {
  it('share one watch and one read of each message, but not its bytes', () =>
    play(async (world) => {
      const Bytes = defineTopic('bytes', z.instanceof(Uint8Array))
      const [lists, watches] = [mock.method(engineOf(world, 'm1'), 'list'), mock.method(engineOf(world, 'm1'), 'watch')]
      const reading = upTo(10).map((pauseMs) =>
        world.on('m1', async (system) => {
          for await (const { number, value } of system.readTopic(Bytes)) {
            assert.equal(value[0], number)
            value.fill(0)
            if (number === 30) break
            if (pauseMs > 0) await system.sleep(10 * pauseMs)
          }
        }),
      )
      await world.sleep(2_000)
      await world.on('m2', async (system) => {
        for (const number of upTo(30)) await system.publish(Bytes, new Uint8Array(5_000).fill(number + 1))
      })
      await Promise.all(reading)
      const listings = await Promise.all(lists.mock.calls.flatMap(({ result }) => result ?? []))
      assert.equal(messageCountOf(listings.flatMap(({ entries }) => entries)), 30)
      assert.equal(watches.mock.calls.filter((call) => call.arguments[0].startsWith(headPrefix)).length, 1)
    }))

  it('go on when they have read more than the watch has told of', () =>
    play(async (world) => {
      const engine = engineOf(world, 'm1')
      const watch = engine.watch.bind(engine)
      engine.watch = async function* (prefix, options) {
        for await (const batch of watch(prefix, options)) yield await world.sleep(100).then(() => batch)
      }
      const reading = world.on('m1', async (system) => {
        for await (const { number } of system.readTopic(Texts)) if (number === 6) break
      })
      for (const _ of upTo(2)) await world.sleep(2_000).then(() => publish(world, ['m2'], 3))
      await reading
    }))
})
