/** Objects that a service hands to a partner. The rule: the partner has what the service, the grant and itself all allow. */
import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import { z } from 'zod'
import { encode } from '../../src/base/codec/codec.ts'
import { Capability, CardumenError, defineService, type Served } from '../../src/cardumen.ts'
import {
  connectGateway,
  grant,
  type GrantOptions,
  listGrants,
  revokeGrants,
  type ServedGateway,
  serveGateway,
} from '../../src/gateway.ts'
import { capabilitiesPerBodyMax } from '../../src/gateway/boundary.ts'
import { Tickets } from '../../src/gateway/gateway-tickets.ts'
import { encodeHeader, withCaveats } from '../../src/kernel/capabilities/capability.ts'
import { allRights } from '../../src/kernel/capabilities/rights.ts'
import { fc } from '../support/seeded-properties.ts'
import { outcomeOf, TwoSystems } from './fixtures/two-systems.ts'

const capability = z.instanceof(Capability)
const Desk = defineService('desk', {
  take: { output: z.any() },
  self: { output: capability },
  give: { input: capability },
  show: { output: z.array(z.number()) },
  watch: { output: capability, stream: true },
})
const two = new TwoSystems()
let gateway: ServedGateway
let served: Served
let offered: unknown
let given: Capability
let partnerCount = 0

before(async () => {
  await two.start()
  gateway = await serveGateway(two.ours, { port: 0 })
  served = await two.ours.serve(Desk, {
    take: () => offered,
    self: (_, context) => context.capability,
    give: (returned) => void (given = returned),
    show: (_, { object, rights }) => [object, rights],
    async *watch(_, { object }) {
      yield served.capabilityFor(object + 1)
    },
  })
  await two.ours.directory.enter('/desk', served.capability)
})
after(() => two[Symbol.asyncDispose]())

async function partnerWith(options: GrantOptions = {}, name = `partner-${partnerCount++}`) {
  const invitation = await grant(two.ours, name, '/desk', {
    rights: 'all',
    objects: 'all',
    address: gateway.address,
    ...options,
  })
  const connect = () => connectGateway(two.theirs, invitation, `/${name}`)
  const connected = await connect()
  const desk = two.theirs.open(Desk, `/${name}`)
  const hand = <Value>(value: Value): Promise<Value> => {
    offered = value
    return desk.take()
  }
  return { name, desk, hand, connect, connected }
}

const open = (proxy: Capability) => two.theirs.open(Desk, proxy)

it('an object has the rights that all three have left, in a call and when it is handed back', async () => {
  const allowed = 0b1011_0111
  const { hand, desk } = await partnerWith({ objects: allowed })
  const property = fc.property(fc.integer({ min: 1 }), fc.nat(255), fc.nat(255), async (object, handed, kept) => {
    const proxy = (await hand(served.capabilityFor(object, handed))).restrict({ rights: kept })
    const rights = allowed & handed & kept
    assert.equal(proxy.rights, rights)
    assert.deepEqual(await open(proxy).show(), [object, rights])
    await desk.give(proxy)
    assert.deepEqual(served.opens(given), { object, rights })
  })
  await fc.assert(property, { numRuns: 20 })
})

it('limits of operations and time hold, whichever side has set them', async () => {
  const { hand, desk } = await partnerWith({ operations: ['take', 'self', 'give'] })
  const limits = {
    operations: ['show', ...['a', 'b', 'c'].map((letter) => letter.repeat(60))],
    expiresAtMs: Date.now() + 3_600_000,
  }
  const object = served.capabilityFor(1)
  for (const proxy of [await hand(object.restrict(limits)), (await hand(object)).restrict(limits)]) {
    assert.deepEqual(await open(proxy).show(), [1, allRights])
    assert.equal(await outcomeOf(open(proxy).take()), 'right-missing no')
    await desk.give(proxy)
    assert.deepEqual([proxy.expiresAtMs, given.expiresAtMs], [limits.expiresAtMs, limits.expiresAtMs])
    assert.equal(served.opens(given, { operation: 'take' }), undefined)
  }
  assert.equal(await outcomeOf(open(await desk.self()).show()), 'right-missing no')
})

it('objects cross inside values and streams, and no row is stored for them', async () => {
  const { hand } = await partnerWith()
  const object = served.capabilityFor(1)
  const proxy = await hand(object)
  const within = (each: Capability) => ({
    map: new Map([[each, new Set([each])]]),
    rest: [new Date(5), Buffer.of(1), 2n],
  })
  assert.deepEqual(encode(await hand(within(object))), encode(within(proxy)))
  const [next] = await Array.fromAsync(open(proxy).watch())
  assert.deepEqual(await open(next as Capability).show(), [2, allRights])
  const rowCounts = () =>
    Promise.all(
      [two.ours, two.theirs].map(async ({ internals }) => (await internals.member.engine.list('')).entries.length),
    )
  const counts = await rowCounts()
  await hand(Array.from({ length: 300 }, (_, index) => served.capabilityFor(index)))
  // The audit and the metrics may add a few rows meanwhile.
  for (const [index, count] of (await rowCounts()).entries()) assert(count < (counts[index] ?? 0) + 30)
})

it('an object outlives both gateways, and ends with its revocation or its grant', async () => {
  const { name, hand, connect, connected } = await partnerWith()
  const [kept, revoked] = await hand([served.capabilityFor(7), served.capabilityFor(8)] as const)
  await connected.close()
  await gateway.close({ timeoutMs: 0 })
  gateway = await serveGateway(two.ours, { port: Number(gateway.address.split(':')[1]) })
  const again = await connect()
  await served.revokeAll(8)
  assert.deepEqual(await open(kept).show(), [7, allRights])
  assert.equal(await outcomeOf(open(revoked).show()), 'capability-refused no')
  await revokeGrants(two.ours, name)
  assert.equal(await outcomeOf(open(kept).show()), 'capability-revoked no')
  await again.close()
  await partnerWith({}, name)
  assert.equal(await outcomeOf(open(kept).show()), 'capability-refused no')
})

it('nothing else crosses', async () => {
  const { hand, desk } = await partnerWith()
  const object = served.capabilityFor(1)
  await two.ours.queue('/queue').describe()
  const { capability: queue } = await two.ours.directory.lookup('/queue')
  for (const value of [
    two.ours.directory.capability,
    queue,
    object.restrict({ holder: new Uint8Array(32) }),
    [object, encode(object)],
  ])
    assert.equal(await outcomeOf(hand(value)), 'cannot-travel yes')
  assert.equal(await outcomeOf(hand(Array.from({ length: capabilitiesPerBodyMax + 1 }, () => object))), 'too-large yes')
  const parts = Capability.partsOf(await hand(object))
  const forged = withCaveats(
    Capability.fromHeader(encodeHeader({ ...parts, rights: allRights }), new Uint8Array(32)),
    parts.caveats,
  )
  for (const value of [two.theirs.directory.capability, object, forged, await (await partnerWith()).hand(object)])
    assert.equal(await outcomeOf(desk.give(value)), 'cannot-travel no')
  assert.doesNotMatch(JSON.stringify(await listGrants(two.ours)), /ticketKey/)
})

it('a temporary failure to check an object is reported as one, without its details', async (test) => {
  const { hand } = await partnerWith()
  const object = served.capabilityFor(1)
  const failure = new CardumenError('engine-failed', 'PostgreSQL at db.internal is unreachable.')
  const check = test.mock.method(two.ours.internals.resources, 'isResource', (checked: Capability) =>
    Capability.partsOf(checked).object === 1 ? Promise.reject(failure) : Promise.resolve(false),
  )
  await assert.rejects(hand(object), {
    code: 'unreachable',
    executed: 'yes',
    message: /^(?!.*db\.internal)/s,
  })
  check.mock.restore()
  assert.ok((await hand(object)) instanceof Capability)
})

it('a ticket gives no more than was handed over, and nothing once a byte is changed or cut', () => {
  const tickets = new Tickets('ab'.repeat(64), 0b011)
  const [caveat] = Capability.partsOf(tickets.carrierOf(served.capabilityFor(1, 0b110)) as Capability).caveats
  assert(caveat?.kind === 'ticket')
  assert.equal(tickets.open(Buffer.from(caveat.bytes), allRights)?.rights, 0b010)
  for (const [at, byte] of caveat.bytes.entries())
    for (const bytes of [caveat.bytes.with(at, byte ^ 1), caveat.bytes.subarray(0, at)])
      assert.equal(tickets.open(Buffer.from(bytes), allRights), undefined)
})
