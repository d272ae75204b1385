/** `system.group`, one case at a time. The scenario `groups` mixes them with faults. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../test/support/effort.ts'
import { encode } from '../../base/codec/codec.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { GroupJoinOptions } from './interface.ts'
import { decodeMessage } from './group-wire.ts'

const path = '/groups/board'
const twoHosts = { members: 2, hosts: 2 }
const never = (): Promise<never> => new Promise(() => undefined)

/** Joins with a log of messages and views as its state. */
async function attend(world: World, name: string, options: GroupJoinOptions<unknown, unknown> = {}) {
  const log: unknown[] = []
  const group = await world.on(name, (system) =>
    system.group(path).join({
      onMessage: (message) => log.push(message),
      onView: ({ members }) => log.push(members.map((member) => member.name).join('+')),
      getState: () => log,
      setState: (state) => log.push(...(state as unknown[])),
      ...options,
    }),
  )
  const send = (...messages: unknown[]) => world.on(name, () => Promise.all(messages.map((each) => group.send(each))))
  return { log, group, send }
}

describe('a group', () => {
  it('delivers views and messages in one order, also those from outside, and a newcomer gets the state first', () =>
    playOnHosts(async (world) => {
      const first = await attend(world, 'm1')
      await first.send('a')
      const second = await attend(world, 'm2')
      await second.send('b', 'c')
      await world.on('m3', (system) => system.group(path).send('d'))
      const third = await attend(world, 'm4')
      await world.on('m1', () => first.group.leave())
      await third.send('e')
      await world.sleep(1_000)
      assert.equal(second.log.join(' '), 'm1 a m1+m2 b c d m1+m2+m4 m2+m4 e')
      assert.deepEqual(third.log, second.log)
      assert.deepEqual(third.group.view.left, [first.group.self])
      assert.deepEqual(await world.on('m3', (system) => system.group(path).members()), third.group.view.members)
      assert.equal(await first.group.ended, undefined)
      await assert.rejects(first.send('f'), { code: 'closed', executed: 'no' })
    }))

  for (const how of ['leaves', 'dies'])
    it(`refuses its newcomers if the only member ${how} before it has sent the state`, () =>
      playOnHosts(async (world) => {
        const first = await attend(world, 'm1', { getState: never })
        const refusals = ['m2', 'm3'].map((name) =>
          assert.rejects(attend(world, name), { code: 'put-out', message: /last member/ }),
        )
        await world.sleep(1_000)
        if (how === 'dies') world.crash('m1')
        else await world.on('m1', () => first.group.leave())
        await Promise.all(refusals)
        assert.deepEqual((await attend(world, 'm2')).log, ['m2'])
      }))

  it('can be joined twice by one process', () =>
    playOnHosts(async (world) => {
      const [first, second] = await Promise.all([attend(world, 'm1', { resilience: 1 }), attend(world, 'm1')])
      await Promise.all([first.send('a'), second.send('b')])
      await world.sleep(1_000)
      assert.deepEqual([first.log, first.log.slice(-2).map(String).sort()], [second.log, ['a', 'b']])
    }, twoHosts))

  it('lets a handler await a send and leave, on the sequencer and elsewhere', () =>
    playOnHosts(async (world) => {
      const answering = async (name: string) => {
        const onMessage = async (message: unknown): Promise<void> => {
          if (message !== 'ask') return
          await member.group.send(name)
          await member.group.leave()
        }
        const member = await attend(world, name, { onMessage, resilience: 1 })
        return member.group
      }
      const [first, second, asker] = [await answering('m1'), await answering('m2'), await attend(world, 'm3')]
      await asker.send('ask')
      assert.deepEqual([await first.ended, await second.ended], [undefined, undefined])
      await world.until(() => asker.group.view.members.length === 1, { withinMs: 1_000 })
      assert.deepEqual(asker.log.slice(3, 6), ['ask', 'm1', 'm2'])
    }))

  it('sends to any one, to one on this host, or to one on another', () =>
    playOnHosts(async (world) => {
      const ask = (on?: 'same-host' | 'other-host') =>
        world.on('m1', async (system) => {
          const answers = Array.from({ length: 40 }, () => system.group(path).sendToOne('who', { on }))
          return [...new Set(await Promise.all(answers))].map(String).sort().join()
        })
      await assert.rejects(ask(), { code: 'group-empty', executed: 'no' })
      await attend(world, 'm1')
      for (const name of ['m2', 'm3']) await attend(world, name, { onDirect: () => name })
      await assert.rejects(ask('same-host'), { code: 'group-empty', message: /on this host/ })
      await attend(world, 'm4', { onDirect: (message, sender) => `m4 ${String(message)} ${sender.name}` })
      assert.deepEqual(
        [await ask(), await ask('same-host'), await ask('other-host')],
        ['m2,m3,m4 who m1', 'm4 who m1', 'm2,m3'],
      )
    }))

  it('keeps all messages of a sequencer whose system closes at once after sending', () =>
    playOnHosts(async (world) => {
      const [first, second] = [await attend(world, 'm1'), await attend(world, 'm2')]
      const large = Array.from({ length: 10 }, () => new Uint8Array(500_000))
      await world.on('m1', (system) => Promise.all([...large.map((each) => first.group.send(each)), system.close()]))
      await world.sleep(1_000)
      assert.deepEqual(second.log.slice(2), [...large, 'm2'])
    }, twoHosts))

  it('carries a large state while messages flow, and begins again if the oldest member dies meanwhile', slow, () =>
    playOnHosts(async (world) => {
      await attend(world, 'm1')
      const second = await attend(world, 'm2')
      await second.send(...Array.from({ length: 5 }, (_, index) => new Uint8Array(1_000_000).fill(index)))
      world.inject({ kind: 'bandwidth', to: 'm3', bytesPerMs: 5_000, atMs: 0 })
      const joining = attend(world, 'm3')
      await world.until(() => second.log.includes('m1+m2+m3'), { withinMs: 5_000 })
      await second.send('during')
      world.crash('m1')
      const third = await joining
      await second.send('after')
      await world.sleep(1_000)
      assert.deepEqual(third.log, second.log)
      assert.deepEqual([third.log.includes('during'), ...third.log.slice(-2)], [true, 'm2+m3', 'after'])
    }),
  )
})

describe('a slow member', () => {
  it('is put out and told so if its process stops, and other witnesses take its place before that', () =>
    playOnHosts(async (world) => {
      const first = await attend(world, 'm1', { resilience: 1 })
      const lagging = await attend(world, 'm2')
      await attend(world, 'm3')
      world.pause('m2')
      await first.send('a')
      assert.equal(first.group.view.members.length, 3)
      await world.until(() => first.log.at(-1) === 'm1+m3', { withinMs: 6_000 })
      world.resume('m2')
      assert.equal((await lagging.group.ended)?.code, 'put-out')
      await assert.rejects(lagging.send('b'), { code: 'put-out', executed: 'no' })
    }))

  it('holds up a sender only when the history is full, and only until it is put out', () =>
    playOnHosts(async (world) => {
      const first = await attend(world, 'm1')
      await attend(world, 'm2')
      world.pause('m2')
      for (let count = 0; count < 20; count++) await first.send(new Uint8Array(1_000_000))
      assert.equal(first.log.lastIndexOf('m1'), 2 + 17)
    }, twoHosts))

  it('is not put out for messages that broken links have lost', notQuick, () =>
    playOnHosts(async (world) => {
      const all = [await attend(world, 'm1', { resilience: 1 }), await attend(world, 'm2'), await attend(world, 'm3')]
      const heal = world.inject({ kind: 'break', rate: 0.05, atMs: 0 })
      for (let count = 0; count < 50; count++) await all[1]?.send(count)
      heal()
      await world.sleep(10_000)
      for (const { log } of all) assert.deepEqual(log.slice(3), [...Array(50).keys()])
    }),
  )

  it('is not put out for large messages on a link with a long delay', () =>
    playOnHosts(async (world) => {
      const [first, second] = [await attend(world, 'm1'), await attend(world, 'm2')]
      world.inject({ kind: 'delay', delay: { kind: 'constant', ms: 200 }, atMs: 0 })
      await first.send(...Array.from({ length: 2 }, () => new Uint8Array(120_000)))
      await world.sleep(10_000)
      assert.deepEqual([first.log.length, second.log.length], [4, 4])
    }, twoHosts))

  it('is put out if its handlers fall too far behind', slow, () =>
    playOnHosts(async (world) => {
      const first = await attend(world, 'm1', { onMessage: undefined })
      const slow = await attend(world, 'm1', { onMessage: never })
      for (let count = 0; count < 70; count++) await first.send(new Uint8Array(1_000_000))
      assert.match((await slow.group.ended)?.message ?? '', /put out .* waited for its handlers/)
      await world.until(() => first.log.at(-1) === 'm1', { withinMs: 1_000 })
    }, twoHosts),
  )

  it('makes a send with a time limit fail in doubt while it is the sequencer', () =>
    playOnHosts(async (world) => {
      await attend(world, 'm1')
      const { group, log } = await attend(world, 'm2')
      world.pause('m1')
      const send = (options: object) => world.on('m2', () => group.send('a', options))
      await assert.rejects(send({ signal: AbortSignal.abort() }), { code: 'cancelled', executed: 'no' })
      await assert.rejects(send({ timeoutMs: 100 }), { code: 'timed-out', executed: 'unknown' })
      await world.until(() => log.slice(-2).join() === 'm2,a', { withinMs: 8_000 })
    }, twoHosts))
})

describe('bad input to a group', () => {
  it('is refused with the name of what is wrong', () =>
    playOnHosts((world) =>
      world.on('m1', async (system) => {
        assert.throws(() => system.group('board'), { code: 'option-invalid' })
        const group = system.group(path)
        const wrong = [{ resilience: -1 }, { resilience: 1.5 }, { timeLimitMs: 10 }, { onMessage: 1 }, { onMesage: 1 }]
        for (const options of wrong)
          await assert.rejects(group.join(options as object), {
            code: 'option-invalid',
            message: new RegExp(Object.keys(options).join()),
          })
        await assert.rejects(group.send('a'), { code: 'group-empty' })
        await assert.rejects(group.sendToOne('a', { on: 'mars' as never }), { code: 'option-invalid' })
        await system.lock('/locks/a').holdAsync()
        await assert.rejects(system.group('/locks/a').join(), { code: 'wrong-kind' })
        await using joined = await group.join()
        await assert.rejects(joined.send(never), { code: 'cannot-travel' })
        await assert.rejects(joined.send(new Uint8Array(1_048_577)), { code: 'too-large' })
      }),
    ))

  it('includes more unfinished sends, and more members, than there is room for', slow, () =>
    playOnHosts(async (world) => {
      await attend(world, 'm1')
      const second = await attend(world, 'm2')
      const flood = Array.from({ length: 17 }, () => new Uint8Array(1_000_000))
      await assert.rejects(second.send(...flood), { code: 'capacity-reached', executed: 'no' })
      await world.on('m3', async (system) => {
        const group = system.group('/groups/crowd')
        await Promise.all(Array.from({ length: 64 }, () => group.join()))
        await assert.rejects(group.join(), { code: 'capacity-reached' })
      })
    }),
  )

  it('in handlers ends the membership, the call or the join that it concerns', notQuick, () =>
    playOnHosts(async (world) => {
      const fail = (): never => assert.fail('no')
      const first = await attend(world, 'm1', { onDirect: fail, onMessage: fail, getState: fail })
      await assert.rejects(attend(world, 'm2'), { code: 'handler-failed', message: /getState/ })
      await assert.rejects(
        world.on('m2', (system) => system.group(path).sendToOne('a')),
        { code: 'handler-failed', executed: 'yes' },
      )
      await first.send('a')
      assert.equal((await first.group.ended)?.code, 'handler-failed')
    }, twoHosts),
  )

  it('leaves no row behind when a join runs out of time', () =>
    playOnHosts(async (world) => {
      const first = await attend(world, 'm1', { getState: never })
      await assert.rejects(attend(world, 'm2', { timeoutMs: 2_000 }), { code: 'timed-out' })
      await world.sleep(1_000)
      assert.deepEqual(await world.on('m2', (system) => system.group(path).members()), [first.group.self])
    }, twoHosts))

  it('on the wire is not a message', () => {
    const values = [1, [], [0, 'a', 'b', 1, 'text'], [1, 'a', 'b', 0, [[1]], 0, 0], [2, 1, 'b', 0], [9, 'a', 'b', 0]]
    for (const bytes of [Uint8Array.of(0x95), ...values.map(encode)]) assert.equal(decodeMessage(bytes), undefined)
  })
})

it('a capability of a group allows only what its rights say, and destroying the group puts all members out', () =>
  playOnHosts(async (world) => {
    const first = await attend(world, 'm1')
    await world.on('m2', async (system) => {
      const { capability } = await system.directory.lookup(path)
      const reader = system.group(capability.restrict({ rights: 'read' }))
      const sender = system.group(capability.restrict({ rights: 'modify' }))
      assert.equal((await reader.members()).length, 1)
      await sender.send('a')
      for (const refused of [() => reader.send('b'), () => reader.join(), () => sender.join(), () => sender.members()])
        await assert.rejects(refused, { code: 'right-missing' })
      await system.standard(capability).destroy()
    })
    assert.deepEqual([(await first.group.ended)?.code, first.log], ['put-out', ['m1', 'a']])
  }, twoHosts))
