/** Calls that several replicas vote on. m1 calls, and the members from m2 on serve. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { notQuick } from '../../../test/support/effort.ts'
import type { System } from '../../system/system.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { Capability } from '../capabilities/capability.ts'
import { defineService, type ServiceCallOptions } from '../service.ts'

const Oracle = defineService('oracle', { ask: { output: z.unknown() } })
const ofThree = { replicas: 3, vote: 'majority' } as const

type Replica = (system: System) => unknown

interface Stage {
  readonly world: World
  /** The members whose handlers have begun. */
  readonly ran: string[]
  readonly capabilities: Capability[]
  readonly ask: (options?: ServiceCallOptions, target?: string) => Promise<unknown>
}

function play(replicas: readonly Replica[], direct: (stage: Stage) => Promise<void>, hosts = 1): Promise<void> {
  return playOnHosts(
    async (world) => {
      const ran: string[] = []
      const capabilities: Capability[] = []
      for (const [index, replica] of replicas.entries()) {
        const served = await world.on(`m${index + 2}`, (system, { name }) =>
          system.serve(Oracle, { ask: () => ran.push(name) && replica(system) }, { name: 'oracle' }),
        )
        capabilities.push(served.capability)
      }
      await world.sleep(10)
      const ask: Stage['ask'] = (options, target = 'oracle') =>
        world.on('m1', (system) => system.open(Oracle, target).ask(undefined, { ...ofThree, ...options }))
      await direct({ world, ran, capabilities, ask })
    },
    { members: Math.max(2, replicas.length + 1), hosts },
  )
}

function says(value: unknown, afterMs = 0): Replica {
  return (system) => system.sleep(afterMs).then(() => value)
}

function throws(message: string): Replica {
  return () => Promise.reject(new Error(message))
}

describe('a call with replicas', () => {
  for (const hosts of [1, 3])
    it(`outvotes a replica that lies first, on ${hosts} hosts`, () =>
      play(
        [says(41), says(42, 500), says(42, 500)],
        async ({ ask, ran }) => {
          assert.equal(await ask(), 42)
          assert.deepEqual(ran.sort(), ['m2', 'm3', 'm4'])
        },
        hosts,
      ))

  it('finds all replicas of a path at its first call', () =>
    play([says(41), says(42), says(42)], async ({ world, ask, capabilities }) => {
      await world.on('m2', (system) => system.directory.enter('/oracle', capabilities))
      world.inject({ kind: 'engine-slow', atMs: world.nowMs, delay: { kind: 'uniform', minMs: 1, maxMs: 100 } })
      assert.equal(await ask({}, '/oracle'), 42)
      world.crash('m2')
      assert.equal(await ask({}, '/oracle'), 42)
    }))

  it('does not wait for a paused replica, which still gets the call', () =>
    play([says(42), says(42), says(42)], async ({ world, ask, ran }) => {
      world.pause('m4')
      assert.equal(await ask(), 42)
      world.resume('m4')
      await world.until(() => ran.includes('m4'), { withinMs: 5_000 })
    }))

  it('needs two of three servers, and counts a member once however often it serves', () =>
    play([says(42), says(42)], async ({ world, ask }) => {
      assert.equal(await ask(), 42)
      world.crash('m3')
      await world.on('m2', (system) => system.serve(Oracle, { ask: () => 42 }, { name: 'oracle' }))
      await world.sleep(100)
      await assert.rejects(ask(), { code: 'no-majority', executed: 'yes', message: /result 1, no further server/ })
      await assert.rejects(ask({}, 'other'), { code: 'name-unknown', executed: 'no' })
    }))

  for (const [semantics, runs] of [
    ['at-least-once', 4],
    ['at-most-once', 3],
  ] as const)
    it(`runs ${runs} times if it is ${semantics}, a replica dies, and there is a spare`, () =>
      play(Array(4).fill(says(42, 1_000)), async ({ world, ask, ran }) => {
        const answer = ask({ semantics })
        await world.until(() => ran.length === 3, { withinMs: 500 })
        world.crash(ran[0] ?? '')
        assert.equal(await answer, 42)
        assert.deepEqual([ran.length, new Set(ran).size], [runs, runs])
      }))

  it('stops looking for a spare when the vote is over', () =>
    play(Array(3).fill(says(42, 1_000)), async ({ world, ask, ran }) => {
      const answer = ask({ semantics: 'at-least-once', timeoutMs: Infinity })
      await world.until(() => ran.length === 3, { withinMs: 500 })
      world.crash('m2')
      await answer
      await world.sleep(2_000)
      await world.on('m1', (system) => system.serve(Oracle, { ask: () => ran.push('m1') }, { name: 'oracle' }))
      await world.sleep(2_000)
      assert.equal(ran.length, 3)
    }))

  it('says what each replica did if they disagree', () =>
    play([says(1), says(2, 100), throws('broken')], ({ ask }) =>
      assert.rejects(ask(), {
        code: 'no-majority',
        executed: 'yes',
        message: /2 of 3 .* m2#\d+ gave result 1, m3#\d+ gave result 2, m4#\d+ failed with handler-failed/,
      }),
    ))

  it('throws what a majority throws, and outvotes a single error', async () => {
    await play([says(1), throws('empty'), throws('empty')], ({ ask }) =>
      assert.rejects(ask(), { code: 'handler-failed', message: /empty/ }),
    )
    await play([throws('empty'), says(1, 100), says(1, 100)], async ({ ask }) => assert.equal(await ask(), 1))
  })

  for (const field of ['code', 'cause'])
    it(`outvotes an error that differs only in its ${field}`, notQuick, () => {
      const fails =
        (value: string, afterMs: number): Replica =>
        async (system) => {
          await system.sleep(afterMs)
          throw Object.assign(new Error('refused'), { [field]: value })
        }
      return play([fails('wrong', 0), fails('right', 100), fails('right', 100)], ({ ask }) =>
        assert.rejects(ask(), ({ cause }: { cause: Record<string, unknown> }) => cause[field] === 'right'),
      )
    })

  it('ends at its deadline or signal, and admits that a replica ran', () =>
    play([says(1, 200), says(1, 9_000), says(1, 9_000)], async ({ world, ask }) => {
      await assert.rejects(ask({ timeoutMs: 100 }), { code: 'timed-out', executed: 'unknown' })
      await assert.rejects(ask({ timeoutMs: 500 }), { code: 'no-majority', executed: 'yes' })
      const source = new AbortController()
      const rejected = assert.rejects(ask({ signal: source.signal }), { code: 'cancelled', executed: 'yes' })
      await world.sleep(500)
      await world.on('m1', () => source.abort())
      await rejected
    }))

  it('compares results by value', () => {
    let pair: readonly unknown[] = []
    const distinct = [undefined, null, 0, '0', NaN, 1n, [], {}, [['a', 1]], { a: 1 }, { a: 2 }, new Map([['a', 1]])]
    const objects = [1, 2].flatMap((n) => [new Date(n), Uint8Array.of(n), Int16Array.of(n), new Error(`${n}`)])
    return play([() => pair[0], () => pair[1]], async ({ ask, capabilities }) => {
      const agree = (...values: unknown[]): Promise<unknown> => {
        pair = values
        return ask({ replicas: 2 }).then(
          () => true,
          (error: { code: string }) => error.code,
        )
      }
      const values = [...distinct, ...objects, ...capabilities]
      for (const [index, left] of values.entries())
        for (const right of values.slice(index, index + 5))
          assert.equal(await agree(left, right), Object.is(left, right) || 'no-majority', `value ${index}`)
      assert.equal(await agree([{ a: 1, b: 2 }], [{ b: 2, a: 1 }]), true)
    })
  })

  it('applies the output schema to the winner', () =>
    play([says('x'), says(42), says(42)], ({ world }) =>
      world.on('m1', async (system) => {
        const ask = (output: z.ZodType) =>
          system.open(defineService('oracle', { ask: { output } })).ask(undefined, ofThree)
        assert.equal(await ask(z.number().transform((value) => value + 1)), 43)
        await assert.rejects(ask(z.string()), { code: 'output-refused' })
      }),
    ))

  it('refuses wrong options and streams before anything runs', () =>
    play([says(1)], async ({ world, ask, ran }) => {
      for (const wrong of [{ vote: 'most' }, ...[undefined, 0, 1.5, 16, '3'].map((replicas) => ({ replicas }))])
        await assert.rejects(ask(wrong as ServiceCallOptions), { code: 'option-invalid' })
      const client = world.system('m1').open(defineService('oracle', { ask: { stream: true } }))
      assert.throws(() => client.ask(undefined, ofThree), { code: 'option-invalid' })
      assert.deepEqual(ran, [])
    }))
})
