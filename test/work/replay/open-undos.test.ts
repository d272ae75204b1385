/** What an execution undoes, what its journal still owes, and where a retry begins. */
import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { z } from 'zod'
import { encode } from '../../../src/base/codec/codec.ts'
import { step } from '../../../src/work/node/imported-step.ts'
import type { UndoNote } from '../../../src/work/model/journal.ts'
import { UndoLedger } from '../../../src/work/journal/undo-ledger.ts'
import type { StepContext } from '../../../src/work/replay/step.ts'
import { errorOf } from './owned-run.ts'
import { exportedChild, type Main, VirtualRun } from './virtual-run.ts'

let log: unknown[] = []
let isDown = true
beforeEach(() => {
  log = []
  isDown = true
})

const undo = (result: unknown): unknown => log.push(`-${String(result)}`)
const noted = ({ key }: StepContext): number => log.push(key)
const book = (name: string): Promise<number> => step(name, noted, { undo })
const flaky = (): void => assert.ok(!isDown)
const ship = (): Promise<void> => step('ship', flaky)
const wait = (): Promise<boolean> => step.receive('go', z.boolean())
const untilAborted = ({ signal }: StepContext): Promise<number> =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(new Error('Aborted.'))))
const cancelled = { cancel: 'cancelled' } as const

const owedBy = ({ journal, end }: VirtualRun): string[] =>
  new UndoLedger(journal).owed(end?.kind === 'done').map((each) => `${each.step.name} ${each.reason}`)
const isRefused = ({ end }: VirtualRun): boolean => end !== undefined && 'mayBeUndone' in end
const childKeysOf = ({ journal }: VirtualRun): string[] => journal.flatMap((each) => ('key' in each ? each.key : []))

async function finished(main: Main): Promise<VirtualRun> {
  const run = new VirtualRun(main)
  await run.finish()
  return run
}

function retry(run: VirtualRun): Promise<unknown> {
  isDown = false
  run.journal.push({ kind: 'retried', atMs: run.time.clock.wallMs(), skipsUnasked: false })
  return run.finish()
}

function send(run: VirtualRun): void {
  run.inbox.push({ kind: 'message', id: 'm', name: 'go', atMs: run.time.clock.wallMs() + 1, value: encode(true) })
}

function endChild(run: VirtualRun, value: unknown, flags = {}): void {
  const key = childKeysOf(run).at(-1) as string
  run.inbox.push({ kind: 'child', id: key, key, isFailure: value instanceof Error, value: encode(value), ...flags })
}

function addNote(run: VirtualRun, name: string, note: UndoNote, occurrence = 0): void {
  run.journal.push({ kind: 'undo', type: 'step', name, occurrence, note, atMs: 0 })
}

describe('a step that has begun', () => {
  const ways: Record<string, (options: object) => Main> = {
    'times out': (options) => () => step('a', untilAborted, { ...options, timeoutMs: 10 }),
    'times out and then throws': (options) => () =>
      step('a', (context) => (context.attempt === 1 ? untilAborted(context) : flaky()), {
        ...options,
        timeoutMs: 10,
        attempts: 2,
      }),
    'is aborted by its scope': (options) => () => step.all('s', { x: () => step('a', untilAborted, options), ship }),
    'loses a race': (options) => () =>
      step.race('s', { x: () => step('a', untilAborted, options), y: () => step.sleep('b', 10) }),
    'is cut off by a failure': (options) => () => Promise.race([step('a', untilAborted, options), ship()]),
  }
  for (const [way, mainOf] of Object.entries(ways))
    it(`is reported, or undone by its key, if it ${way}`, async () => {
      assert.match(owedBy(await finished(mainOf({ undo }))).join(), /^[sx.]*a unknown$/)
      const run = await finished(mainOf({ undo, undoUnknown: undo }))
      const kind = run.end?.kind
      assert.equal((await run.finish({ wasCutOff: true }))?.kind, kind)
      assert.match(log.join(), /^-run\/[sx.]*a$/)
      assert.deepEqual(owedBy(run), [])
    })

  it('is in the journal before its body, and owes nothing if that only throws', async () => {
    const run: VirtualRun = new VirtualRun(() =>
      step('a', () => [log.push(...owedBy(run)), flaky()], { undo, attempts: 2 }),
    )
    await run.finish()
    assert.deepEqual([log, owedBy(run)], [['a unknown', 'a unknown'], []])
  })

  it('is reported if the function catches its timeout and succeeds', async () => {
    const run = await finished(() => step('a', untilAborted, { undo, timeoutMs: 10 }).catch(() => book('b')))
    assert.deepEqual([run.end?.kind, owedBy(run)], ['done', ['a unknown']])
  })

  it('is reported if its error wraps a timeout', async () => {
    const error = new Error('The charge failed.', { cause: new DOMException('Too slow.', 'TimeoutError') })
    const run = await finished(() => step('a', () => Promise.reject(error), { undo }))
    assert.deepEqual([log, owedBy(run)], [[], ['a unknown']])
  })

  it('is reported if its body outlives the grace, and so may take effect after its undo', async () => {
    for (const durationMs of [1_000, 60_000]) {
      const run = new VirtualRun((work) =>
        step('a', () => work(durationMs, 0).then(flaky), { undo, undoUnknown: undo, timeoutMs: 10 }),
      )
      await run.executeFor(9_000)
      const isOverdue = durationMs > 5_000
      assert.deepEqual(
        [log.splice(0), owedBy(run), isRefused(run)],
        [['-run/a'], isOverdue ? ['a unknown'] : [], isOverdue],
      )
      await run.finish()
      assert.deepEqual([log, isRefused(run)], [[], isOverdue])
      if (!isOverdue) continue
      addNote(run, 'a', 'requested')
      await run.finish()
      assert.deepEqual([log, owedBy(run), isRefused(run)], [['-run/a'], [], false])
    }
  })

  it('gets a new key after undoUnknown', async () => {
    await retry(await finished(() => step('a', (context) => [noted(context), flaky()], { undo, undoUnknown: undo })))
    assert.deepEqual(log, ['run/a', '-run/a', 'run/a@2'])
  })

  it('gives its late result to a cancelled branch, which then only cleans up', async () => {
    await finished((work) =>
      step.all('s', {
        ship,
        async hotel() {
          const id = await step('book', () => work(20, 7))
          try {
            await Promise.all([book('b'), book('c')])
          } finally {
            await step.cleanup(() => step('cancel', () => undo(id)))
          }
        },
      }),
    )
    assert.deepEqual(log, ['-7'])
  })
})

describe('a late result', () => {
  for (const cleansUp of [false, true])
    it(`${cleansUp ? 'does not replace the plain cleanup of' : 'reaches'} its branch while a body outside of the scope runs`, async () => {
      const run = new VirtualRun((work) => {
        const ids: number[] = []
        async function hotel(): Promise<void> {
          try {
            ids.push(await step('book', () => work(20, 7)))
          } catch {
            if (cleansUp) await step('cancel', noted)
          }
        }
        return Promise.all([
          step('outside', (context) => work(500, context).then(noted)),
          step.all('s', { hotel, ship }).catch(() => step.map('cancel', ids, undo)),
        ])
      })
      for (const _ of [1, 2]) assert.equal((await run.finish({ hasPlainCleanups: true }))?.kind, 'done')
      assert.deepEqual(log, [cleansUp ? 'run/s.hotel.cancel' : '-7', 'run/outside'])
    })

  for (const waitsInScope of [false, true])
    it(`reaches its branch in a long run that has waited ${waitsInScope ? 'in' : 'before'} the scope`, async () => {
      const run = new VirtualRun(async (work) => {
        for (let count = 0; count < 40; count++) await step('earlier', () => count)
        const ids: number[] = []
        const pause = async (isDue: boolean): Promise<unknown> => isDue && (await step.sleep('pause', 5_000))
        await pause(!waitsInScope)
        const branches = {
          hotel: () => pause(waitsInScope).then(async () => ids.push(await step('book', () => work(200, 7)))),
          ship: () => pause(waitsInScope).then(() => step('ship', () => work(100, 0).then(flaky))),
        }
        await Promise.all([
          pause(waitsInScope).then(() => step('outside', (context) => work(500, context).then(noted))),
          step.all('s', branches).catch(() => step.map('cancel', ids, undo)),
        ])
      })
      assert.partialDeepStrictEqual(await run.executeFor(9_000, { executionId: 1 }), { isWarm: true })
      assert.equal((await run.executeFor(9_000, { resumes: 1, journal: [] }))?.kind, 'done')
      assert.deepEqual(log, ['-7', 'run/outside'])
    })

  it('of a child reaches a branch that has lost a race', async () => {
    const run = await finished(async () => {
      const ids: number[] = []
      const child = async (): Promise<number> => ids.push(await step.call('c', exportedChild, 1))
      await step.race('s', { child, other: () => step('b', () => 0) })
      await step.map('cancel', ids, undo)
    })
    endChild(run, 5)
    await run.finish()
    assert.deepEqual(log, ['-5'])
  })
})

it('a call with an undo cannot share its child through a key', async () => {
  const run = await finished(() => step.with({ key: 'shared', undo }).call('c', exportedChild, 1))
  assert.match(errorOf(run.end).message, /left out if the call has an undo/)
  assert.deepEqual(childKeysOf(run), [])
})

describe('a child that succeeds', () => {
  const call = (): Promise<number> => step.with({ undo: (result: number) => undo(result) }).call('c', exportedChild, 1)
  const ways: [string, Main, object?][] = [
    ['before a failure', () => call().then(ship)],
    ['after a failure', () => Promise.all([call(), ship()])],
    ['in a failed scope', () => step.all('s', { call, ship })],
    ['in a lost race', () => step.race('s', { call, other: () => step('b', () => 0) })],
    ['after a cancellation', call, cancelled],
  ]
  for (const [way, main, options] of ways)
    it(`${way} is undone once`, async () => {
      const run = await finished(main)
      await run.finish(options)
      endChild(run, 5)
      await run.finish(options)
      await run.finish(options)
      assert.deepEqual([log, owedBy(run)], [['-5'], []])
    })

  it('only after the undos of its parent is reported', async () => {
    const run = await finished(async () => {
      const booked = await book('a')
      return Promise.all([step.call('c', exportedChild, booked), ship()])
    })
    assert.deepEqual([owedBy(run), isRefused(run)], [['c child'], true])
    const [first, last] = [run.journal[0]?.atMs ?? 0, run.journal.at(-1)?.atMs ?? 0]
    assert.equal(Math.round((last - first) / 1_000), 5)
  })

  it('with undos of its own is reported', async () => {
    const run = await finished(() => step.call('c', exportedChild, 1).then(ship))
    endChild(run, 5, { hasOpenUndos: true })
    await run.finish()
    assert.deepEqual(owedBy(run), ['c child'])
  })
})

describe('a retry after an undo', () => {
  it('sleeps again', async () => {
    const run = await finished(async () => [await book('a'), await step.sleep('pause', 50), await ship()])
    assert.ok(!isRefused(run))
    await retry(run)
    assert.deepEqual([run.end?.kind, run.journal.filter(({ kind }) => kind === 'began').length], ['done', 2])
  })

  it('repeats a cleanup, unless that may have released an effect that stays', async () => {
    async function main(): Promise<void> {
      try {
        await book('a')
      } finally {
        await step.cleanup(() => step('tidy', noted))
      }
      await ship()
    }
    const renting = await finished(() => step('rent', noted).then(main))
    assert.partialDeepStrictEqual(renting.end, { retryObstacle: { reason: 'cleanup', step: 'tidy' } })
    log = []
    const run = await finished(main)
    assert.ok(!isRefused(run))
    await retry(run)
    assert.deepEqual(log, ['run/a', 'run/tidy', '-1', 'run/a@2', 'run/tidy@2'])
  })

  it('is refused if any attempt of a later step may have taken effect', async () => {
    const body = (context: StepContext): unknown => (context.attempt === 1 ? untilAborted(context) : flaky())
    const run = await finished(() => book('a').then(() => step('b', body, { timeoutMs: 10, attempts: 2 })))
    assert.partialDeepStrictEqual(run.end, { retryObstacle: { reason: 'unknown', step: 'b', undone: 'a' } })
    assert.deepEqual(owedBy(run), [])
  })

  it('is refused after a message, read or not', async () => {
    for (const between of [wait, () => step.sleep('pause', 50)]) {
      const run = new VirtualRun(async () => [await book('a'), await between(), await ship()])
      await run.executeFor(10)
      send(run)
      await run.finish()
      assert.ok(isRefused(run))
    }
  })

  it('calls a child with the new result under a new key, and needs force if the old child keeps results', async () => {
    for (const keepsResults of [undefined, true]) {
      const run = await finished(async () => step.call('c', exportedChild, await book('a')))
      endChild(run, new Error('No.'), { keepsResults })
      await run.finish()
      assert.equal(isRefused(run), keepsResults === true)
      await retry(run)
      assert.deepEqual(childKeysOf(run), ['run/c', 'run/c@2'])
    }
  })
})

it('a cleanup after a cancellation prevents a retry, or runs again if no effect came before it', async () => {
  async function guarded(): Promise<void> {
    try {
      await wait()
    } finally {
      await step.cleanup(() => step('release', noted))
    }
  }
  const run = await finished(guarded)
  assert.ok(!Object.hasOwn((await run.finish(cancelled)) ?? {}, 'needsForce'))
  send(run)
  await retry(run)
  assert.deepEqual(log, ['run/release', 'run/release@2'])
  const renting = await finished(() => step('rent', noted).then(guarded))
  assert.ok(Object.hasOwn((await renting.finish(cancelled)) ?? {}, 'needsForce'))
})

it('a point of no return drops the earlier undos, but not those of later steps or of a sibling', async () => {
  const x = async (): Promise<unknown> => [await book('c'), await step.pointOfNoReturn(), await book('d')]
  const run = await finished(async () => [
    await book('a'),
    await step.all('s', { y: () => book('b'), x }),
    await wait(),
  ])
  assert.deepEqual(owedBy(run), ['s.y.b open', 's.x.d open'])
  await run.finish(cancelled)
  assert.deepEqual([log.slice(4), owedBy(run)], [['-4', '-2'], []])
})

it('a point of no return leaves a step with an unknown outcome to an operator', async () => {
  for (const undoUnknown of [undefined, undo]) {
    log = []
    const run = await finished(async () => {
      await step('a', untilAborted, { undo, undoUnknown, timeoutMs: 10 }).catch(() => book('b'))
      await step.pointOfNoReturn()
      await ship()
    })
    assert.deepEqual([log, owedBy(run)], [['run/b'], ['a unknown']])
    if (undoUnknown === undefined) continue
    addNote(run, 'a', 'requested')
    await run.finish()
    assert.deepEqual([log, owedBy(run)], [['run/b', '-run/a'], []])
    assert.partialDeepStrictEqual(run.end, { retryObstacle: { reason: 'kept', step: 'b', undone: 'a' } })
  }
})

describe('an undo that is owed', () => {
  it('is repeated alone, with its key and its own attempts', async () => {
    const refund = (_: unknown, context: StepContext): unknown => [noted(context), flaky()]
    const charge = (): Promise<unknown> => step('a', () => 0, { undo: refund, undoOptions: { attempts: 2 } })
    const run = await finished(async () => [await charge(), await charge(), await ship()])
    log = []
    addNote(run, 'a', 'requested')
    await run.finish()
    assert.deepEqual(owedBy(run), ['a failed', 'a failed'])
    isDown = false
    addNote(run, 'a', 'requested')
    await run.finish()
    assert.deepEqual([log, owedBy(run)], [Array(3).fill('run/a.undo#2'), ['a failed']])
  })

  it('waits for a release that offers it, unless it was waived', async () => {
    const main: Main = async () => [await book('a'), await book('b'), await book('c'), await wait()]
    const run = await finished(main)
    addNote(run, 'a', 'waived')
    run.main = async () => [await book('a'), await book('b'), await step('c', noted), await wait()]
    assert.equal((await run.finish({ ...cancelled, code: 'changed' }))?.kind, 'stopped')
    run.main = main
    assert.equal((await run.finish({ ...cancelled, code: 'older' }))?.kind, 'cancelled')
    assert.deepEqual([log.slice(3), owedBy(run)], [['-2', '-3'], []])
  })
})
