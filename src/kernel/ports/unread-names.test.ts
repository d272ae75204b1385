/** Names whose rows are decoded at their first use behave like those that are decoded at once. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { BackgroundErrors } from '../../base/background-errors.ts'
import { slow } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import type { Change, Engine, Entry, WatchBatch } from '../../platform/engine.ts'
import { hostCrypto } from '../../core/node/platform/host-crypto.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { type Address, revision } from '../../base/identifiers.ts'
import { HandClock } from '../fixtures/hand-clock.ts'
import { namedServer, testMemberKey, testSystemId } from '../fixtures/named-server.ts'
import { decodedAtOnceMax, Names } from './server-names.ts'
import { inUsePrefix } from './server-rows.ts'
import { leftMax } from './unread-names.ts'

const at = revision(1)
const servers = ['cod', 'eel'].flatMap((name) =>
  [1, 2].map((digit) => {
    const address = `m${digit}#1` as Address
    return { name, address, isKept: true, ...namedServer(name, address, { digit, isKept: true }) }
  }),
)
type Server = (typeof servers)[number]
const rows = servers.map(({ nameKey, nameValue }) => rowOf(nameKey, nameValue))
/** Rows that name no server, and make a listing long. */
const padding = Array.from({ length: decodedAtOnceMax }, (_, index) => rowOf(`name/pad/${index}`))

function rowOf(key: string, value: Uint8Array = new Uint8Array(0)): Entry {
  return { key, value, revision: at, createdRevision: at, lease: undefined }
}

async function started(moreRows: readonly Entry[]) {
  let listed = rows
  let next = Promise.withResolvers<WatchBatch>()
  const engine = {
    systemId: testSystemId,
    list: async () => ({ entries: [...listed, ...moreRows], revision: at, more: false }),
    async *watch() {
      for (;;) {
        next = Promise.withResolvers()
        yield await next.promise
      }
    },
    background: new BackgroundErrors(assert.fail),
  } as unknown as Engine
  const names = new Names({
    ...{ engine, clock: new HandClock(), crypto: hostCrypto },
    publicKeyOf: () => testMemberKey,
    identify: async () => undefined,
    onUnproven: () => assert.fail('all proofs are valid'),
  })
  await names.start()
  return {
    names,
    told: [] as string[],
    change: (change: Change) => next.resolve({ revision: at, changes: [change] }),
    listWithout(key: string) {
      listed = rows.filter((row) => row.key !== key)
      next.reject(new CardumenError('compacted', 'list again'))
    },
  }
}

const actions = {
  servers: ({ names }, { name }) =>
    names
      .servers(name)
      .map(({ address, isProven }) => `${address} ${isProven}`)
      .toSorted(),
  names: ({ names }) => names.names(),
  isAwaited: ({ names }, { name }) => names.isAwaited(name),
  listen: ({ names, told }, { name }) => void names.onChanged(name, () => told.push(name)),
  listenAndRead: ({ names }, { name }) => void names.onChanged(name, () => names.names()),
  add: ({ names }, server) => names.add(server),
  drop: ({ names }, { name, port }) => names.drop(name, port),
  forgetServer: ({ names }, server) => names.forgetServer(server.name, { ...server, isProven: true }),
  forgetMember: ({ names }, { address }) => names.forgetMember(address),
  put: (side, { nameKey, nameValue }) => side.change({ kind: 'put', ...rowOf(nameKey, nameValue) }),
  delete: (side, { nameKey }) => side.change({ kind: 'delete', key: nameKey }),
  list: (side, { nameKey }) => side.listWithout(nameKey),
} satisfies Record<string, (side: Awaited<ReturnType<typeof started>>, server: Server) => unknown>

describe('a long listing of names', () => {
  it('leads to the same servers, and tells the same listeners, as a short one', slow, async () => {
    const step = fc.tuple(fc.constantFrom(...Object.values(actions)), fc.constantFrom(...servers))
    const property = fc.property(fc.array(step), async (steps) => {
      const [long, short] = await Promise.all([started(padding), started([])])
      for (const [act, server] of steps) {
        assert.deepEqual(act(long, server), act(short, server))
        await nextTurn()
      }
      for (const server of servers) assert.deepEqual(actions.servers(long, server), actions.servers(short, server))
      assert.deepEqual(long.told.toSorted(), short.told.toSorted())
    })
    await fc.assert(property, { numRuns: 300 })
  })

  it('keeps the servers of a name that a listener first uses during the listing', async () => {
    const side = await started(padding)
    side.names.onChanged('cod', () => side.names.servers('eel'))
    side.listWithout((servers[0] as Server).nameKey)
    await nextTurn()
    assert.deepEqual([side.names.servers('cod').length, side.names.servers('eel').length], [1, 2])
  })

  it('is decoded only where a name is used', async () => {
    const { nameKey, nameValue } = namedServer('ray', 'm1#1')
    let reads = 0
    const counted = {
      ...rowOf(nameKey),
      get value() {
        reads++
        return nameValue
      },
    }
    const { names } = await started([...padding, counted])
    names.forgetMember('m2#1' as Address)
    assert.deepEqual([names.servers('cod').length, reads], [1, 0])
    assert.equal(names.servers('ray').length, 1)
  })

  it('does not lead to a member that has left, however many have left since', async () => {
    const { names } = await started(padding)
    for (let life = 1; life <= leftMax + 1; life++) names.forgetMember(`m1#${life}` as Address)
    assert.deepEqual(
      names.servers('cod').map(({ address }) => address),
      ['m2#1'],
    )
  })

  it('shows at once which features are in use', async () => {
    const { names, told } = await started([...padding, rowOf(`${inUsePrefix}queues`)])
    names.onceInUse('queues', () => told.push('queues'))
    assert.deepEqual(told, ['queues'])
  })
})
