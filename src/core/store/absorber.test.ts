/** Absorbers that die or are stopped at the worst moments, on the simulator's engine and a table in memory. */
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { CardumenError } from '../../base/cardumen-error.ts'
import { hostClock } from '../../os/host-clock.ts'
import type { CommittedRow, Staging } from '../../platform/staging.ts'
import { TestClient, TestTime } from '../../simulator/engine/fixtures/test-time.ts'
import { VirtualEngineStore } from '../../simulator/engine/virtual-engine-store.ts'
import { Absorber } from './absorber.ts'
import type { Participant } from './participant.ts'
import { encodeRow } from './row-formats.ts'
import type { Applier } from './staged-appliers.ts'
import { donePrefix, refusedWrites } from './staged-rows.ts'

const dayMs = 86_400_000

function setUp(test: TestContext) {
  const time = new TestTime(1, { drivesItself: true })
  const engine = new VirtualEngineStore({ time, seed: 1 }).connect(new TestClient('m1', time))
  test.after(() => engine.close())
  const world = { rows: [] as CommittedRow[], applied: [] as string[], warnings: [] as string[], nowMs: dayMs }
  const table: Pick<Staging, 'rowsPerRead' | 'read' | 'remove'> = {
    rowsPerRead: 256,
    read: (among = []) =>
      Promise.resolve(
        world.rows.filter(({ position }) => among.some(([first, last]) => position >= first && position <= last)),
      ),
    remove: (ids) => Promise.resolve(void (world.rows = world.rows.filter(({ id }) => !ids.includes(id)))),
  }
  const absorber = (before: (subject: string) => unknown = () => undefined, changes: Partial<Staging> = {}) => {
    const note: Applier = {
      async apply([{ subject }], writer) {
        await before(subject)
        if ((await writer.transact({ then: [] })).succeeded) world.applied.push(subject)
      },
    }
    return new Absorber({
      member: {
        engine,
        background: engine.background,
        clock: { ...hostClock, wallMs: () => world.nowMs },
      } as unknown as Participant,
      staging: { ...table, ...changes } as Staging,
      appliers: { note },
      keep: (kept) => Promise.resolve({ kept, conditions: [] }),
      warn: (text) => void world.warnings.push(text),
    })
  }
  let position = 0
  const stage = (id: string, partition = 'one', kind = 'note'): unknown =>
    world.rows.push({
      id,
      position: ++position,
      partition,
      value: encodeRow({ kind, subject: id, bytes: new Uint8Array(0) }),
    })
  /** Lets time pass, and takes in a row, which begins a sweep. */
  const sweepAfter = async (passedMs: number): Promise<void> => {
    world.nowMs += passedMs
    stage(`tick ${world.nowMs}`, 'ticks')
    const sweeper = absorber()
    await sweeper.absorbAll()
    await sweeper.sweep()
  }
  const applied = (): string[] => world.applied.filter((subject) => !subject.startsWith('tick'))
  return { engine, world, absorber, stage, sweepAfter, applied }
}

describe('an absorber', () => {
  it('applies nothing twice after one that died before it removed its rows', async (test) => {
    const { world, absorber, stage, applied } = setUp(test)
    for (const id of ['a', 'b']) stage(id)
    await assert.rejects(absorber(undefined, { remove: () => Promise.reject(new Error('killed')) }).absorbAll())
    stage('c')
    assert.equal(await absorber().absorbAll(), true)
    assert.deepEqual([applied(), world.rows], [['a', 'b', 'c'], []])
  })

  for (const isSwept of [false, true])
    it(`that was stopped applies nothing that another has${isSwept ? ', also when the mark is gone' : ''}`, async (test) => {
      const { engine, absorber, stage, sweepAfter, applied } = setUp(test)
      await sweepAfter(0)
      const [reached, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      stage('a')
      const stopped = absorber(() => (reached.resolve(), resumed.promise)).absorbAll()
      await reached.promise
      await absorber().absorbAll()
      if (isSwept) for (const passedMs of [dayMs, dayMs]) await sweepAfter(passedMs)
      assert.equal((await engine.get(`${donePrefix}a`)) === undefined, isSwept)
      resumed.resolve()
      assert.equal(await stopped, true)
      assert.deepEqual(applied(), ['a'])
    })

  it('holds up only the partition of a row that it cannot apply now, and says why', async (test) => {
    const { world, absorber, stage, applied } = setUp(test)
    stage('of a later version', 'one', 'other')
    stage('behind it', 'one')
    stage('failing', 'two')
    stage('free', 'three')
    const failure = new CardumenError('disk-failed', 'The disk is broken.')
    assert.equal(await absorber((subject) => subject === 'failing' && Promise.reject(failure)).absorbAll(), false)
    assert.deepEqual([applied(), world.rows.length], [['free'], 3])
    assert.match(world.warnings.join(), /held up.*disk is broken/)
  })

  it('goes on after a refusal, which is listed for 30 days', async (test) => {
    const { engine, absorber, stage, sweepAfter, applied } = setUp(test)
    const listed = (): Promise<string[]> => Array.fromAsync(refusedWrites(engine), ({ code }) => code)
    await sweepAfter(0)
    for (const id of ['refused', 'next']) stage(id)
    await absorber(
      (subject) => subject === 'refused' && Promise.reject(new CardumenError('run-ended', 'No.')),
    ).absorbAll()
    await sweepAfter(29 * dayMs)
    assert.deepEqual([applied(), await listed()], [['next'], ['run-ended']])
    await sweepAfter(2 * dayMs)
    assert.deepEqual(await listed(), [])
  })
})
