/** What members record about their calls, in a simulated world. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { notQuick } from '../../../../test/support/effort.ts'
import { memberOf } from '../../../base/identifiers.ts'
import { text, wholeNumber } from '../../../kernel/schemas.ts'
import { defineService } from '../../../kernel/service.ts'
import type { ServeOptions } from '../../../kernel/serving.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../../simulator/members/world.ts'
import { type CallRecord, type CallRecords, MemberService, recordingMs, recordsMax, slowCallMs } from './interface.ts'

const Desk = defineService('desk', { wait: { input: wholeNumber() }, fail: { input: text(100) } })

function read(world: World, name: string, after = 0, perSecond = 100): Promise<CallRecords> {
  return world.on('m4', (system) => system.open(MemberService, `member.${name}`).calls({ after, perSecond }))
}

/** Serves at m2, and starts the recordings of m1 and m2. */
async function begin(world: World, options: ServeOptions = {}, perSecond = 100): Promise<void> {
  await world.on('m2', (system) => {
    const wait = (ms: number): Promise<void> | undefined => (ms > 0 ? system.sleep(ms) : undefined)
    const fail = (secret: string): never => assert.fail(secret)
    return system.serve(Desk, { wait, fail }, { name: 'desk', ...options })
  })
  await world.sleep(100)
  for (const name of ['m1', 'm2']) await read(world, name, 0, perSecond)
}

function wait(world: World, ...times: readonly number[]): Promise<unknown> {
  return world.on('m1', (system) => Promise.all(times.map((ms) => system.open(Desk).wait(ms))))
}

function numbersOf(records: readonly CallRecord[]): readonly string[] {
  return records.map(({ number }) => number).toSorted()
}

it('caller and server record the same calls, with the time in the queue and in the handler', () =>
  playOnHosts(async (world) => {
    await begin(world, { concurrency: 1 })
    await wait(world, 300, 200)
    const [made, served] = [await read(world, 'm1'), await read(world, 'm2')]
    assert.deepEqual(numbersOf(made.records), numbersOf(served.records))
    const tenths = (from = NaN, to = NaN): number => Math.round((to - from) / 100)
    assert.deepEqual(
      served.records.map((each) => [
        each.operation,
        tenths(each.beganMs, each.startedMs),
        tenths(each.startedMs, each.endedMs),
      ]),
      [
        ['desk.wait', 0, 3],
        ['desk.wait', 3, 2],
      ],
    )
    assert.deepEqual((await read(world, 'm1', made.next)).records, [])
    assert.equal((await read(world, 'm1')).records.length, 2, 'another reader still gets them')
  }))

it('a busy member thins its calls to a subset of those that a quieter peer takes, and stops when the load ends', () =>
  playOnHosts(async (world) => {
    await begin(world)
    await read(world, 'm2', 0, 10)
    for (let round = 0; round < 3; round++) await wait(world, ...Array<number>(30).fill(0))
    const [made, served] = [await read(world, 'm1'), await read(world, 'm2', 0, 10)]
    assert.deepEqual([made.oneIn, made.records.length], [1, 90])
    assert.ok(served.oneIn >= 4 && served.records.length > 10 && served.records.length < 40)
    assert.ok(new Set(numbersOf(served.records)).isSubsetOf(new Set(numbersOf(made.records))))
    for (let second = 0; second < 3; second++) await world.sleep(1_000).then(() => read(world, 'm2', 0, 10))
    assert.equal((await read(world, 'm2')).oneIn, 1)
  }))

it('equally busy members choose the same calls, and failed and slow ones are added without their messages', () =>
  playOnHosts(async (world) => {
    await begin(world, {}, 4)
    for (let round = 0; round < 4; round++) await wait(world, ...Array<number>(200).fill(0))
    const [made, served] = [await read(world, 'm1', 0, 4), await read(world, 'm2', 0, 4)]
    assert.deepEqual(numbersOf(made.records.filter(({ oneIn }) => oneIn > 0)), numbersOf(served.records))
    await wait(world, slowCallMs)
    await assert.rejects(world.on('m1', (system) => system.open(Desk).fail('password')))
    await assert.rejects(world.on('m1', (system) => system.open(Desk, 'absent').wait(0)))
    const { records } = await read(world, 'm1', made.next)
    assert.deepEqual(
      records.map(({ oneIn, error }) => [oneIn, error?.code, error?.executed]),
      [
        [0, undefined, undefined],
        [0, 'handler-failed', 'yes'],
        [0, 'name-unknown', 'no'],
      ],
    )
    assert.doesNotMatch(JSON.stringify(records), /password/)
  }))

it('each try that finds no room is a record of its own', () =>
  playOnHosts(async (world) => {
    await begin(world, { concurrency: 1, mailbox: 0 })
    await wait(world, 200, 0)
    const { records } = await read(world, 'm1')
    assert.ok(records.every(({ endedMs }) => endedMs !== undefined))
    assert.deepEqual(new Set(records.map(({ error }) => error?.code)), new Set([undefined, 'try-again']))
    assert.deepEqual(numbersOf(records), numbersOf((await read(world, 'm2')).records))
  }))

it('a member keeps a bounded number of records, and none once it is no longer asked', notQuick, () =>
  playOnHosts(async (world) => {
    await begin(world)
    for (let second = 0; second < 14; second++) {
      await wait(world, ...Array<number>(75).fill(0))
      await world.sleep(1_000).then(() => read(world, 'm1', Number.MAX_SAFE_INTEGER))
    }
    assert.equal((await read(world, 'm1')).records.length, recordsMax)
    await world.sleep(recordingMs)
    await wait(world, 0)
    assert.deepEqual((await read(world, 'm1')).records, [])
  }),
)

it('a reader can tell a member that has left from one that has died', () =>
  playOnHosts(async (world) => {
    await begin(world)
    const [left, gone]: [string[], string[]] = [[], []]
    await world.on('m4', async ({ internals: { member } }) => {
      member.leftGracefully.add((address) => left.push(memberOf(address)))
      member.left.add(({ id }) => gone.push(id))
    })
    await world.on('m1', async (system) => void system.close())
    world.crash('m2')
    await world.sleep(30_000)
    assert.deepEqual([left, gone.toSorted()], [['m1'], ['m1', 'm2']])
  }))
