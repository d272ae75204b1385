/** Rows that change under their reader or writer: a server that was replaced, and a look-up whose way changes. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { CardumenError } from '../../../base/cardumen-error.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { portKeyOf } from '../../../kernel/ports/server-rows.ts'
import type { Directory } from './client.ts'
import { playDirectory, refusedAs } from './fixtures/directory-world.ts'
import { rootObject } from './interface.ts'
import { encodeHead, headKeyOf, rowKeyOf } from './rows.ts'
import { DirectoryStore } from './directory-store.ts'
import { sleep } from '../../../kernel/sleep.ts'

describe('a directory server that another has replaced', () => {
  it('writes nothing any more, and says that it did not run', () =>
    playDirectory(async ({ on }) => {
      await on(
        'm2',
        async (
          root,
          {
            internals: {
              member: { engine },
            },
          },
        ) => {
          const key = portKeyOf(Capability.portOf(root.capability))
          const row = await engine.get(key)
          assert.ok(row)
          const old = new DirectoryStore(engine, [{ kind: 'revision', key, equals: row.revision }])
          const head = await old.knownHead(rootObject)
          await engine.put(key, row.value, row.lease === undefined ? {} : { lease: row.lease })
          const put = { kind: 'put', key: head.key, value: encodeHead({ columns: [], count: 9, changes: [] }) } as const
          await refusedAs('address-unknown', () => old.write([head.condition], [put]))
          assert.equal((await engine.get(headKeyOf(rootObject)))?.revision, head.version)
        },
      )
    }))

  it('is told apart from one whose rows have changed, which is planned again', () =>
    playDirectory(async ({ on }) => {
      await on(
        'm2',
        async (
          root,
          {
            internals: {
              member: { engine },
            },
          },
        ) => {
          const key = portKeyOf(Capability.portOf(root.capability))
          const row = await engine.get(key)
          assert.ok(row)
          const store = new DirectoryStore(engine, [{ kind: 'revision', key, equals: row.revision }])
          const { condition } = await store.knownHead(rootObject)
          await root.enter('meanwhile', root.capability)
          assert.equal(await store.write([condition], []), undefined)
        },
      )
    }))

  it('leaves no change of the next one half, though it was paused in the middle of its own', () =>
    playDirectory(async ({ on, world }) => {
      const outcomes: Promise<unknown>[] = []
      await on('m3', (root) => {
        for (let at = 0; at < 20; at++) {
          const change = (name: string): { kind: 'enter'; path: string; capability: Capability } => ({
            kind: 'enter',
            path: `${name}${at}`,
            capability: root.capability,
          })
          outcomes.push(root.install([change('left'), change('right')]))
        }
        return Promise.resolve()
      })
      world.pause('m1')
      await world.sleep(15_000)
      await on('m2', (_, __, host) => host.ensure())
      await on('m2', (root) => root.enter('after', root.capability))
      world.resume('m1')
      const acknowledged = (await Promise.allSettled(outcomes)).filter(({ status }) => status === 'fulfilled').length
      const names = await on('m3', async (root) => {
        const all: string[] = []
        for await (const { name } of root.list()) all.push(name)
        return all
      })
      assert.ok(names.includes('after'))
      const numbers = (side: string): readonly string[] =>
        names.filter((name) => name.startsWith(side)).map((name) => name.slice(side.length))
      assert.deepEqual(numbers('left'), numbers('right'))
      assert.ok(numbers('left').length >= acknowledged)
    }))
})

describe('installs of new names in one directory', () => {
  const pairsOf = (root: Directory, names: readonly string[]) =>
    names.map((name) =>
      root.install([name, `${name}-too`].map((path) => ({ kind: 'enter', path, capability: root.capability }))),
    )

  it('are sent to the engine without waiting for each other', () =>
    playDirectory(({ on }) =>
      on('m1', async (root, { internals: { member }, clock }) => {
        const transact = member.engine.transact.bind(member.engine)
        let [waiting, waitingMax] = [0, 0]
        member.engine.transact = async (transaction) => {
          if (!transaction.then.some(({ key }) => key === headKeyOf(rootObject))) return await transact(transaction)
          waitingMax = Math.max(waitingMax, ++waiting)
          const result = await transact(transaction)
          await sleep(clock, 100, undefined)
          waiting--
          return result
        }
        const versions = await Promise.all(pairsOf(root, ['a', 'b', 'c', 'd']))
        assert.deepEqual([waitingMax, new Set(versions).size], [4, 4])
      }),
    ))

  it('keep the count and the order of changes when one among them is refused', () =>
    playDirectory(({ on }) =>
      on('m1', async (root, system) => {
        const from = await root.enter('b', root.capability)
        const outcomes = await Promise.allSettled([...pairsOf(root, ['a', 'b', 'c', 'a', 'd']), root.remove('c')])
        const codes = outcomes.map((each) =>
          each.status === 'rejected' ? (each.reason as CardumenError).code : 'done',
        )
        assert.deepEqual(codes.slice(0, 5), ['done', 'name-clash', 'done', 'name-clash', 'done'])
        const last = await root.sequence()
        const names = new Set(['b'])
        for await (const { sequence, changes } of root.watch('/', { from })) {
          for (const { kind, name } of changes) names[kind === 'entered' ? 'add' : 'delete'](name)
          if (sequence === last) break
        }
        assert.deepEqual(new Set(await Array.fromAsync(root.list(), ({ name }) => name)), names)
        const store = new DirectoryStore(system.internals.member.engine, [])
        assert.equal((await store.knownHead(rootObject)).value.count, names.size)
      }),
    ))
})

describe('a look-up of many names', () => {
  it('needs no transaction if the engine reads many keys, and notices a change of the way', () =>
    playDirectory(({ on }) =>
      on('m1', async (root, { internals: { member } }) => {
        const [a, b] = [await root.create('a'), await root.create('b')]
        await a.enter('x', root.capability)
        await b.enter('y', root.capability)
        let change: (() => Promise<unknown>) | undefined = () => root.move('a', 'c').then(() => root.move('b', 'a'))
        let reads = 0
        member.engine.getMany = async (keys) => {
          reads++
          await change?.()
          change = undefined
          return (await Promise.all(keys.map((key) => member.engine.get(key)))).filter((entry) => entry !== undefined)
        }
        const found = await root.lookupMany(['a/x', 'a/y', 'missing/z'])
        assert.deepEqual([found.map((each) => each?.name), reads], [[undefined, 'y', undefined], 2])
      }),
    ))
})

describe('a look-up along a path', () => {
  it('gives nothing that was never there, though the way changed between its reads', () =>
    playDirectory(async ({ on }) => {
      await on(
        'm1',
        async (
          root,
          {
            internals: {
              member: { engine },
            },
          },
        ) => {
          const [a, b] = [await root.create('a'), await root.create('b')]
          const early = root.capability.restrict({ rights: 'read' })
          const late = root.capability.restrict({ rights: 'modify' })
          const other = root.capability.restrict({ rights: 'destroy' })
          const version = await a.enter('x', early)
          await b.enter('x', other)
          const linked = await root.enter('link', a.capability)
          const key = rowKeyOf(Capability.partsOf(a.capability).object, 'x')
          const get = engine.get.bind(engine)
          let isChanged = false
          engine.get = async (asked) => {
            if (asked !== key || isChanged) return await get(asked)
            isChanged = true
            await root.replace('link', b.capability, { expected: linked })
            await a.replace('x', late, { expected: version })
            return await get(asked)
          }
          const { capability } = await root.lookup('link/x')
          assert.equal(isChanged, true)
          assert.equal(capability.branch, other.branch)
        },
      )
    }))
})
