/** The time and random values that a function reads between its steps are the same in every replay. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { it } from 'node:test'
import { inspect } from 'node:util'
import { step } from '../../../src/work/node/imported-step.ts'
import { withReadingsOfFork } from '../../../src/work/journal/recorded-readings.ts'
import { readingsMax } from '../../../src/work/replay/values/stretch.ts'
import { checkCrashes } from '../../../src/work/testing/check-crashes.ts'
import { testRun } from '../../../src/work/testing/test-run.ts'
import { fc } from '../../support/seeded-properties.ts'
import { resultOf } from './owned-run.ts'
import { exportedChild, VirtualRun } from './virtual-run.ts'

const SavedDate = Date
const sources = {
  now: () => Date.now(),
  date: () => new Date().getTime(),
  text: () => Date(),
  instant: () => Temporal.Now.instant().toString(),
  zoned: () => Temporal.Now.zonedDateTimeISO('Asia/Tokyo').toString(),
  clock: () => Temporal.Now.plainTimeISO().toString(),
  number: () => Math.random(),
  global: () => crypto.randomUUID(),
  imported: () => randomUUID(),
}
const readAll = (): unknown[] => Object.values(sources).map((read) => read())
const steps = {
  body: (name: string) => step(name, () => 1),
  failure: (name: string) => step(name, () => assert.fail()).catch(() => undefined),
  sleep: (name: string) => step.sleep(name, 50),
  child: (name: string) => step.start(name, exportedChild, 1),
  both: (name: string) => Promise.all([step(name, () => 1), step.sleep(`${name} too`, 20)]),
}
const nameIn = <Table extends object>(table: Table) => fc.constantFrom(...(Object.keys(table) as (keyof Table)[]))

it('generated functions read the same in every replay, whatever a logger reads after them', async () => {
  const stretch = fc.record({ reads: fc.array(nameIn(sources), { maxLength: 5 }), next: nameIn(steps) })
  const property = fc.asyncProperty(fc.array(stretch, { minLength: 1, maxLength: 5 }), fc.nat(), async (program, n) => {
    // `VirtualRun` wraps the function, which therefore has the real `Date` until its first step, as a job has. Its reading is
    // then the time at which it has accessed the class, and the clock can tick between that and the call.
    const isExact = (name: string, index: number): boolean => index > 0 || (name !== 'date' && name !== 'text')
    const seen: unknown[][] = []
    let calls = n
    const run = new VirtualRun(async () => {
      calls++
      for (const [index, { reads, next }] of program.entries()) {
        const values = reads.filter((name) => isExact(name, index)).map((name) => sources[name]())
        assert.deepEqual(values, (seen[index] ??= values))
        for (let count = (calls + index) % 3; count > 0; count--) readAll()
        await steps[next](`step ${index}`)
      }
    })
    for (const _ of [1, 2, 3]) resultOf(await run.finish())
  })
  await fc.assert(property, { numRuns: 25 })
})

it('a body that is cut off gets the same values again, and only the first stretch costs a commit', async () => {
  const seen: unknown[] = []
  const mainOf = (read: () => unknown): VirtualRun['main'] => {
    return async (work) => {
      for (const name of ['first', 'second', 'third']) {
        const values = read()
        await step(name, () => work(10, seen.push(values)))
      }
    }
  }
  const run = new VirtualRun(mainOf(readAll))
  for (const durationMs of [5, 15, 15]) await run.executeFor(durationMs)
  resultOf(await run.finish())
  assert.equal(seen.length, 6)
  for (const index of [0, 2, 4]) assert.deepEqual(seen[index], seen[index + 1])
  const [reading, plain] = [new VirtualRun(mainOf(readAll)), new VirtualRun(mainOf(() => 1))]
  for (const each of [reading, plain]) await each.finish()
  assert.equal(reading.commitCount, plain.commitCount + 1)
})

it('a stretch records a bounded number of values, and its further ones repeat too', async (test) => {
  test.mock.timers.enable({ apis: ['Date'], now: 0 })
  let isFirst = true
  const run = new VirtualRun(async () => {
    const drawn = Array.from({ length: 3 * readingsMax }, () => [Math.random(), randomUUID()] as const)
    while (Date.now() < 5 * readingsMax) if (isFirst) test.mock.timers.tick(1)
    const endMs = Date.now()
    await step('use', () => 1)
    assert.equal(new Set(drawn.flat()).size, 6 * readingsMax)
    for (const [number, id] of drawn) {
      assert.ok(number >= 0 && number < 1)
      assert.match(id, /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
    }
    return [drawn.at(-1), endMs]
  })
  const first = resultOf(await run.finish())
  isFirst = false
  test.mock.timers.tick(60_000)
  assert.deepEqual(resultOf(await run.finish()), first)
  const { times, numbers, uuids } = run.journal[0]?.readings?.[0] ?? {}
  assert.deepEqual([times?.length, numbers?.length, uuids?.length], [readingsMax, readingsMax, readingsMax])
})

it('a replay that waits for a time beyond its records sees that time come', async (test) => {
  test.mock.timers.enable({ apis: ['Date'], now: 0 })
  let untilMs = 0
  const run = new VirtualRun(async () => {
    while (Date.now() < untilMs) test.mock.timers.tick(100)
    await step('use', () => 1)
  })
  await run.finish()
  untilMs = 500
  resultOf(await run.finish())
})

it('a journal without readings replays, and keeps the values of that replay', async () => {
  const run = new VirtualRun(() => step('old', () => 1).then(() => step('older', () => 1)))
  await run.finish()
  run.main = async () => {
    const values = readAll()
    await step('old', () => 1)
    values.push(...readAll())
    await step('older', () => 1)
    await step('new', () => 1)
    return values
  }
  assert.deepEqual(resultOf(await run.finish()), resultOf(await run.finish()))
})

it('a step that changed code inserts does not move the values after it', async () => {
  const mainOf = (inserted: readonly string[]) => async () => {
    await step('first', () => 1)
    const ids = [randomUUID()]
    for (const name of inserted) await step(name, () => 1)
    ids.push(randomUUID())
    await step('use', () => 1)
    return ids
  }
  const run = new VirtualRun(mainOf([]))
  const ids = resultOf(await run.finish())
  run.main = mainOf(['new', 'newer'])
  for (const _ of [1, 2]) assert.deepEqual(resultOf(await run.finish({ code: 'changed' })), ids)
})

it('another attempt reads anew after the step that it repeats, and on the way to a throw', async () => {
  const seen: Record<string, Set<string>> = { start: new Set(), outcome: new Set(), end: new Set() }
  async function main(): Promise<void> {
    seen['start']?.add(randomUUID())
    await step('flaky', () => assert.ok(step.run.attempt > 1)).finally(() => {
      seen['outcome']?.add(randomUUID())
      return step.sleep(`rest ${Math.min(2, step.run.attempt)}`, 0)
    })
    seen['end']?.add(randomUUID())
    assert.ok(step.run.attempt > 2)
  }
  await testRun(main, [], { attempts: 3 }).result()
  assert.deepEqual(
    Object.values(seen).map(({ size }) => size),
    [1, 2, 2],
  )
})

it('a fork keeps the values that its kept steps have followed, and no later ones', async () => {
  const run = new VirtualRun(async () => {
    for (const name of ['a', 'b', 'c'])
      await step(
        `${name}`,
        (
          (id) => () =>
            id
        )(randomUUID()),
      )
  })
  await run.finish()
  const stretchesOf = (count: number): unknown =>
    withReadingsOfFork(run.journal.slice(0, count), run.journal).flatMap(({ readings = [] }) =>
      readings.map(({ after }) => after),
    )
  assert.deepEqual([0, 2, 3].map(stretchesOf), [[], [''], ['', 'step 0 a']])
})

it('a job without steps records nothing', async () => {
  const run = new VirtualRun(readAll)
  assert.deepEqual((await run.finish({ isUntouched: true }))?.kind, 'done')
  assert.deepEqual(run.journal, [])
})

it('a date behaves as usual in a run, and other code has the original class', async () => {
  async function main(): Promise<void> {
    class Later extends Date {}
    const date = new Date()
    assert.ok(date instanceof SavedDate && new SavedDate() instanceof Date && new Later() instanceof Later)
    assert.deepEqual([date.constructor, Date.name, Date.UTC(1970), new Date(5).getTime()], [Date, 'Date', 0, 5])
    await step('body', () => assert.equal(Date, SavedDate))
  }
  await testRun(main).result()
  assert.deepEqual([Date, new Date().constructor], [SavedDate, SavedDate])
  assert.equal(inspect(new Date(0)), '1970-01-01T00:00:00.000Z')
  assert.deepEqual([Math.random.name, Math.random.length], ['random', 0])
})

it('a job without steps has the original class, for the libraries that have saved it', async () => {
  const job = () => [step.run.attempt, Date === SavedDate, new Date().constructor === SavedDate]
  assert.deepEqual(await testRun(job).result(), [1, true, true])
  assert.deepEqual(resultOf(await new VirtualRun(job).finish({ isUntouched: true })), [1, true, true])
})

it('a function that takes its steps through a helper reads the same time in a replay', async (test) => {
  test.mock.timers.enable({ apis: ['Date'], now: 1_000 })
  const seen: number[][] = []
  async function main(): Promise<void> {
    seen.push([new Date().getTime(), Date.now()])
    await steps.body('first')
    await steps.sleep('rest')
  }
  const run = new VirtualRun(main)
  resultOf(await run.finish())
  test.mock.timers.setTime(9_000)
  await run.finish()
  assert.ok(seen.length > 1)
  for (const times of seen) assert.deepEqual(times, [1_000, 1_000])
})

it('fake timers and mocks reach a run, and leave nothing behind', async (test) => {
  async function main(): Promise<unknown[]> {
    const before = [Date.now(), Math.random()]
    await step.sleep('rest', 1)
    return [...before, new Date().getTime()]
  }
  await testRun(main).result()
  test.mock.timers.enable({ apis: ['Date'], now: 1_000 })
  const { mock } = test.mock.method(Math, 'random', () => 0.5)
  const run = testRun(main)
  await run.skip(0)
  test.mock.timers.setTime(9_000)
  assert.deepEqual(await run.result(), [1_000, 0.5, 9_000])
  assert.equal(Reflect.get(Math.random, 'mock'), mock)
  test.mock.reset()
  assert.equal(Date, SavedDate)
  assert.notEqual(Math.random(), Math.random())
})

it('checkCrashes accepts a function that reads between its steps, but not a job that writes a new id again', async () => {
  const rows = new Set<unknown>()
  async function main(): Promise<unknown[]> {
    const values = readAll()
    await step('issue', () => void rows.add(values.join()))
    return [values, readAll()]
  }
  await checkCrashes(main, [], { beforeEach: () => rows.clear(), observe: () => [...rows] })
  const job = (): void => void rows.add(randomUUID())
  await assert.rejects(checkCrashes(job, [], { beforeEach: () => rows.clear(), observe: () => rows.size }))
})
