/** The conversion of rows in the formats of earlier releases. `test/core/members/releases.test.ts` lets the real ones write them. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { encode } from '../../../base/codec/codec.ts'
import { entriesBelow } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import { conversionKey } from '../../../platform/carried-runs.ts'
import type { Engine } from '../../../platform/engine.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import { encodePage } from '../state/journal-page.ts'
import { existingRun } from '../state/rows.ts'
import { convertRuns } from './client.ts'

const none = new Uint8Array(0)
const garbage = Uint8Array.of(0xc1, 7)
const waiting = { kind: 'waiting', messages: [], children: 1 }

const stepOf = (name: string) => ({ kind: 'began', type: 'sleep', name, occurrence: 0, atMs: 6 }) as const

/** A run with a step in its tail also has a page. */
function runRow(
  others: object = {},
  state: object = { kind: 'ready', sinceMs: 5 },
  format = 1,
  tail: object[] = [],
): Uint8Array {
  return encode([
    format,
    ['work:w', 'f', encode([]), 5, Infinity, state, [], tail.length, tail, 0, 0, ['q', 'g', 'A11', 7], others],
  ])
}

function segmentRow(keys?: readonly string[]): Uint8Array {
  return runRow({ jobs: { inputs: [[1, 2], Uint8Array.of(1, 2, 3)], keys } }, undefined, 2)
}

const earlierRows: Record<string, Uint8Array> = {
  'durable/run/a-b-02/': segmentRow(),
  'durable/run/m-n+02/': segmentRow(['first', 'second']),
  'durable/run/first': encode([2, 'm-n+02/']),
  'durable/run/second': encode([2, 'm-n+02/']),
  'durable/run/dangling': encode([2, 'x-y+02/']),
  'durable/run/damaged': garbage,
  'durable/run/timeless': runRow({}, { kind: 'ready', sinceMs: Number.NaN }),
  'durable/run/keeper': runRow({}, waiting),
  'durable/run/repaired': runRow({}, waiting),
  'durable/run/running': runRow(
    { instance: 9, hasSteps: true, cutOffAt: '0.1.1' },
    { kind: 'running', owner: 'old#1' },
    1,
    [stepOf('tail')],
  ),
  'durable/journal/"running"/00000000': encodeRow([stepOf('page')]),
  'durable/journal/"running"/00000001': encodeRow([stepOf('of an earlier generation')]),
  'durable/run/child': runRow({ instance: 9, hasSteps: true, continuation: { generation: 9 }, callDeadlineAtMs: 8e12 }),
  'durable/journal/"keeper"/00000000': garbage,
  'durable/inbox/"keeper"/cancel': garbage,
  'durable/sent/"keeper"/': none,
  'durable/journal/"absent"/00000000': garbage,
  'durable/live/old#1/running': none,
  'durable/ended/~aside/repaired': none,
  'durable/ended/~replaced.1/first': garbage,
  'queue/q/limits': encodeRow({ concurrency: 2, keepSlot: true }),
  'queue/q/kept/"g"/keeper': none,
  'queue-group/q/"g"': encodeRow({ concurrency: 3 }),
  'queue/damaged/limits': garbage,
  [conversionKey]: none,
}

/** Writes the earlier rows, lets `act` convert them, and checks the result. */
function converting(act: (member: Member) => Promise<unknown>): Promise<void> {
  const play = async (member: Member): Promise<void> => {
    const then = Object.entries(earlierRows).map(([key, value]) => ({ kind: 'put', key, value }) as const)
    const { revision } = await member.engine.transact({ then })
    await act(member)
    await assertConverted(member.engine, revision)
  }
  return playOnHosts((world) => world.on('m1', (system) => play(system.internals.member)), {
    members: 1,
    hosts: 1,
    sites: 1,
  })
}

function convert({ engine, clock }: Member): Promise<void> {
  return convertRuns({
    engine,
    clock,
    onProgress: () => undefined,
    warn: (text) => assert.match(text, /damaged.*paused/),
  })
}

async function assertConverted(engine: Engine, revision: number): Promise<void> {
  const keys = (await entriesBelow(engine, '')).map(({ key }) => key)
  assert.deepEqual(
    keys.filter((key) => /^(?:durable|queue|conversion)/.test(key)),
    ['durable/ended/~replaced.1/first'],
  )
  const runs = await engine.runs.find({}, { by: 'key', runsMax: 100 })
  assert.ok(runs.every(({ version }) => version > revision))
  assert.deepEqual(
    runs.map(({ key, facts }) =>
      [key, facts.flag ?? facts.state, facts.order, facts.keepsSlot ?? facts.owner].join(' ').trim(),
    ),
    [
      'a-b-02.00 ready 7',
      'a-b-02.01 ready 8',
      'child ready 7',
      'damaged unreadable 0',
      'first ready 7',
      'keeper waiting 7 true',
      'repaired ready 7',
      'running running 7 old#1',
      'second ready 8',
      'timeless unreadable 0',
    ],
  )
  assert.deepEqual((await engine.runs.read(['damaged']))[0]?.details, garbage)
  const rowOf = async (key: string) => (await existingRun(engine, key)).row
  assert.partialDeepStrictEqual(await rowOf('second'), { input: Uint8Array.of(2, 3), job: { priority: 17 } })
  const { hasShortKeys, pages, tail, cutOffAt } = await rowOf('running')
  assert.deepEqual([hasShortKeys, pages, tail, cutOffAt], [true, 2, [], '0.2.0'])
  assert.deepEqual(
    (await engine.runs.parts('running', { prefix: '', partsMax: 10 })).map(({ value }) => value),
    [encodePage([stepOf('page')]), encodePage([stepOf('tail')])],
  )
  const child = await rowOf('child')
  assert.deepEqual([child.deadlineAtMs, child.continuation, child.hasShortKeys], [8e12, undefined, undefined])
  assert.deepEqual(
    (await engine.runs.parts('keeper', { prefix: '', partsMax: 10 })).map(({ name, value }) => [name, value]),
    [
      ['inbox/cancel', garbage],
      ['journal/00000000', garbage],
      ['sent/', none],
    ],
  )
  assert.deepEqual(await engine.runs.queues(['q', 'damaged']), [
    {
      limits: { concurrency: 2, keepSlot: true },
      groupLimits: [{ group: 'g', concurrency: 3 }],
      pausedUntilMs: undefined,
    },
    { limits: {}, groupLimits: [], pausedUntilMs: Infinity },
  ])
}

/** Converts in one world for each of its transactions, and calls `disturb` before that transaction. */
async function atEveryCommit(disturb: (member: Member) => Promise<void>): Promise<void> {
  for (let at = 0, count = 1; at < count; at++)
    await converting(async (member) => {
      const { engine } = member
      const transact = engine.transact.bind(engine)
      count = 0
      engine.transact = async (transaction) => {
        if (transaction.conditions?.[0]?.key === conversionKey && count++ === at) await disturb(member)
        return await transact(transaction)
      }
      await convert(member).catch((error: CardumenError) => {
        assert.equal(error.code, 'disk-full')
        return convert(member)
      })
    })
}

it('two conversions at once move every run, part and setting, and leave no index', () =>
  converting((member) => Promise.all([convert(member), convert(member)])))

it('a conversion that fails at any commit is finished by the next', () =>
  atEveryCommit(() => Promise.reject(new CardumenError('disk-full', 'The disk is full.'))))

it('a conversion that is frozen before any commit is taken over, and then changes nothing', () =>
  atEveryCommit(convert))

it('a conversion that is frozen before it pauses a queue leaves the queue alone once it was resumed', () =>
  converting(async (member) => {
    const { runs } = member.engine
    const changeQueue = runs.changeQueue.bind(runs)
    runs.changeQueue = async (id, change, conditions) => {
      if (change.kind === 'pause') {
        runs.changeQueue = changeQueue
        await convert(member)
        await changeQueue(id, { kind: 'resume' })
      }
      return await changeQueue(id, change, conditions)
    }
    await convert(member)
    assert.equal((await runs.queues(['damaged']))[0]?.pausedUntilMs, undefined)
    await changeQueue('damaged', { kind: 'pause', untilMs: Infinity })
  }))
