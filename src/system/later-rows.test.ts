/** What every reader of rows does with a row that a later version wrote. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode, encode } from '../base/codec/codec.ts'
import { revision } from '../base/identifiers.ts'
import { signalSource } from '../base/signal.ts'
import { keptIdentity } from '../kernel/capabilities/identity.ts'
import { type Keeping, Revocations } from '../kernel/capabilities/revocations.ts'
import { follow } from '../kernel/follow-prefix.ts'
import type { Crypto } from '../platform/crypto.ts'
import type { Engine, Entry } from '../platform/engine.ts'
import type { RunEntry } from '../platform/run-store.ts'
import { playOnHosts, surroundings } from '../simulator/members/fixtures/on-hosts.ts'
import { memberScenario } from '../simulator/members/member-scenario.ts'
import { planOf } from '../simulator/search/seed-plans.ts'
import { offerDuty } from '../core/store/duty.ts'
import { decodeFields, decodeRow, encodeFields, encodeRow } from '../core/store/row-formats.ts'
import { rowPrefix, View } from '../compute/keeper/rows.ts'
import { readMemberRows } from '../coordination/groups/rows.ts'
import { cursorOf } from '../coordination/topics/rows.ts'
import { objectOf } from '../work/objects/rows.ts'
import { runOf } from '../work/runs/state/rows.ts'
import { Versions } from '../work/runs/code/module-versions.ts'
import { readSchedule } from '../work/schedules/rows.ts'
import { decodeRecord } from '../files/storage/rows.ts'
import { readGraceMs } from '../core/contents/interface.ts'
import { rootObject } from '../core/naming/directory/interface.ts'
import { readRoot } from '../core/naming/directory/root.ts'
import {
  decodeHead,
  decodeRemovedRow,
  decodeRow as decodeDirectoryRow,
  headKeyOf,
  rowKeyOf,
} from '../core/naming/directory/rows.ts'
import { readClaim } from '../core/naming/resources/offers.ts'
import { resourceRowOf } from '../core/naming/resources/rows.ts'

function entryWith(value: Uint8Array): Entry {
  return { key: `${rowPrefix}key`, value, revision: revision(1), createdRevision: revision(1), lease: undefined }
}

/** Has this entry under every key. */
function engineWith(entry: Entry): Engine {
  const listing = { entries: [entry], revision: entry.revision, more: false }
  const transact = (): Promise<object> => Promise.resolve({ succeeded: false, reads: [entry] })
  return { get: () => Promise.resolve(entry), list: () => Promise.resolve(listing), transact } as unknown as Engine
}

const readers: Record<string, (entry: Entry, engine: Engine) => unknown> = {
  'the layout with an object': decodeRow,
  'the layout with fields': decodeFields,
  "a directory's head": decodeHead,
  'a name in a directory': decodeDirectoryRow,
  'a removed name': decodeRemovedRow,
  'the root directory': (_, engine) => readRoot({ engine, keptCapability: () => assert.fail('The row exists.') }),
  'an identity': (_, engine) =>
    keptIdentity(engine, { randomBytes: (size: number) => new Uint8Array(size) } as Crypto, 'key'),
  'a revocation': (_, engine) => new Revocations(() => 0).load({ engine, identity: 'key' } as Keeping),
  'a resource': resourceRowOf,
  "a resource's claim": (_, engine) => readClaim(engine, 'id'),
  "a topic's cursor": cursorOf,
  "a group's member": (_, engine) => readMemberRows(engine, 'id'),
  'a kept service': (_, engine) => View.read(engine),
  'a run': ({ key, value }) => runOf({ key, details: value, input: value } as RunEntry),
  'a schedule': (_, engine) => readSchedule(engine, 'id'),
  'a durable object': objectOf,
  'a file': decodeRecord,
  'the upkeep of files': (_, engine) => readGraceMs(engine),
}

for (const [subject, read] of Object.entries(readers))
  test(`the row of ${subject} gives state-newer in a later format, and state-damaged if it is malformed`, async () => {
    const outcomes = [
      [encode([2, {}]), 'state-newer'],
      [encode([2, 'a', 'b']), 'state-newer'],
      // As long as the number in a revocation.
      [encode([2, 'abcde']), 'state-newer'],
      [encode('text'), 'state-damaged'],
      [Uint8Array.of(0xc1), 'state-damaged'],
    ] as const
    for (const [value, code] of outcomes) {
      const entry = entryWith(value)
      await assert.rejects(Promise.try(read, entry, engineWith(entry)), {
        code,
        message: subject === 'the root directory' ? /row root/ : /key/,
      })
    }
  })

test('the row of a durable module gives state-newer in a later format', async () => {
  const versions = new Versions({ engine: engineWith(entryWith(encode({ format: 2 }))) } as never, undefined, undefined)
  await assert.rejects(versions.lastStart('id'), { code: 'state-newer' })
})

test('both layouts begin with the format 1', () => {
  assert.deepEqual(decode(encodeRow({ a: 1 })), [1, { a: 1 }])
  assert.deepEqual(decode(encodeFields(['a', null])), [1, 'a', null])
})

test('a directory of a later format fails a look-up and a watch at once, without retries', () =>
  playOnHosts(async (world) => {
    const system = world.system('m1')
    const {
      directory: root,
      clock,
      internals: { member },
    } = system
    const watched = assert.rejects(Array.fromAsync(root.watch('/')), { code: 'state-newer' })
    await system.sleep(1_000)
    const startMs = clock.now()
    for (const key of [rowKeyOf(rootObject, 'later'), headKeyOf(rootObject)]) await member.engine.put(key, encode([2]))
    await assert.rejects(root.lookup('/later'), { code: 'state-newer' })
    await watched
    assert.ok(clock.now() - startMs < 200)
  }))

test('a duty and a follower warn once of each row that they cannot read, and go on when it is mended', async () => {
  const warnings: string[] = []
  const read = new Set<string>()
  const scenario = memberScenario({ name: 'unreadable', members: 1 }, async (world) => {
    const system = world.system('m1')
    const { member } = system.internals
    const { engine } = member
    const { warn } = member.background
    member.background.warn = (text) => {
      warnings.push(text)
      warn(text)
    }
    const readRow = (row: Entry): void => void (decodeRow(row) && read.add(row.key))
    const following = await follow(member, 'followed', {
      onListing: (entries) => entries.forEach(readRow),
      onChange: (change) => void (change.kind === 'put' && decodeRow(change)),
    })
    for (const key of ['followed', 'worked']) await engine.put(key, encode([2, {}]))
    const stopper = signalSource()
    const { signal } = stopper
    const offered = offerDuty(
      member,
      { task: 'work', key: 'duty', signal, claim: (row) => member.ownership.claim(row, signal) },
      async () => readRow((await engine.get('worked')) as Entry),
    )
    for (const value of [encode('text'), encodeRow({})]) {
      await system.sleep(3_000)
      assert.equal(read.size, 0)
      for (const key of ['followed', 'worked']) await engine.put(key, value)
    }
    await system.sleep(3_000)
    stopper.abort()
    await Promise.all([offered, following.close()])
  })
  const { violations } = await scenario.run(planOf(scenario, 1, { faults: 'none' }), surroundings)
  assert.deepEqual([...read].sort(), ['followed', 'worked'])
  assert.deepEqual(warnings.map((text) => /\[(.*)\].* row (\w+)/.exec(text)?.slice(1).join(' ') ?? text).sort(), [
    'state-damaged followed',
    'state-damaged worked',
    'state-newer followed',
    'state-newer worked',
  ])
  // A simulation counts a warning of its machine as a violation.
  assert.match(violations[0]?.text ?? '', /A background task could not.*state-newer/)
})

test("the keeper's view warns of a service that it cannot read, and keeps the others", async () => {
  const warnings: string[] = []
  const view = new View()
  const scenario = memberScenario({ name: 'unreadable-service', members: 1 }, async (world) => {
    const { member } = world.system('m1').internals
    member.background.warn = (text) => warnings.push(text)
    await member.engine.put(`${rowPrefix}listed`, encode([2, {}]))
    const following = await view.follow(member, () => undefined)
    await member.engine.put(`${rowPrefix}changed`, encode('text'))
    await member.engine.put(`${rowPrefix}sound`, encodeRow({}))
    while (!view.services.has('sound')) await world.sleep(10)
    await following.close()
  })
  await scenario.run(planOf(scenario, 1, { faults: 'none' }), surroundings)
  assert.deepEqual([...view.services.keys()], ['sound'])
  assert.deepEqual(
    warnings.map((text) => /\[(.*)\].* row service\/row\/(\w+)/.exec(text)?.slice(1).join(' ')),
    ['state-newer listed', 'state-damaged changed'],
  )
})
