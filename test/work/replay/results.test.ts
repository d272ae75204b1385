/** A result that is not plain data never makes its body run again. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import pg from 'pg'
import { defineWork, isCardumenError, step } from '../../../src/cardumen.ts'
import { RunValues } from '../../../src/work/replay/values/run-values.ts'
import { playOnHosts } from '../../../src/simulator/members/fixtures/on-hosts.ts'
import { checkJournals, saveJournal, testRun } from '../../../src/testing.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'

const { path: folder } = temporaryFolder()

/** Like that of Prisma, it has its constructor as an own field. */
class Decimal {
  readonly digits: string
  constructor(digits: string) {
    this.constructor = Decimal
    this.digits = digits
  }
  toJSON(): string {
    return this.digits
  }
}

/** Like a result of the AI SDK, it has getters, of which one throws. */
class Answer {
  readonly steps = ['hello']
  readonly #id = 7
  get id(): number {
    return this.#id
  }
  get text(): string {
    return this.steps.join()
  }
  get output(): never {
    throw new Error('There is no output.')
  }
}

function roundTrip<Result>(given: Result, classes?: RunValues['classes']): [Result, string | undefined] {
  const values = new RunValues(1_000)
  values.classes = classes
  const { bytes, error } = values.ofStep(given, () => 'The result', 'yes')
  return [values.resultOf(bytes) as Result, error?.code]
}

describe('the copy of a result', () => {
  it('refuses an unlisted instance with toJSON, and gives no text in its place', () => {
    const known = { at: new Date(0), file: Buffer.from('a') }
    const [copy, code] = roundTrip({ known, price: new Decimal('5') })
    assert.deepEqual([copy.known, code], [known, 'cannot-travel'])
    assert.throws(() => copy.price.digits, { code: 'cannot-travel' })
  })

  it('refuses even a listed instance in the result of a run', () => {
    const values = new RunValues(1_000)
    values.classes = { Decimal, Answer }
    for (const result of [new Decimal('5'), new Answer()])
      assert.equal(values.ofRun(result, 'a').error?.code, 'cannot-travel')
  })

  it('keeps the fields of an array beside a listed class, and refuses other extra fields', () => {
    const page = Object.assign([new Decimal('5')], { total: new Decimal('9') })
    assert.deepEqual(roundTrip(page, { Decimal }), [page, undefined])
    for (const given of [Object.assign(new Map(), { total: 1 }), { [Symbol('gt')]: 1 }])
      assert.equal(roundTrip(given, { Decimal })[1], 'cannot-travel')
  })

  it('keeps listed classes, and takes no data for one', () => {
    const price = new Decimal('5')
    const forged = { 'cardumen.form': 'json', class: 'Decimal', value: '1' }
    for (const given of [price, forged, [forged, price], new Map([[price, new Set([price])]])])
      assert.deepEqual(roundTrip(given, { Decimal }), [given, undefined])
    const [answer] = roundTrip(new Answer(), { Answer })
    answer.steps.push('again')
    assert.deepEqual([answer instanceof Answer, answer.id, answer.text], [true, 7, 'hello,again'])
  })

  it('makes a DTO plain, unless its class is listed', () => {
    class Line {
      price: unknown = 5
    }
    assert.deepEqual(roundTrip([new Line()]), [[{ price: 5 }], undefined])
    assert.deepEqual(roundTrip([new Line()], { Line }), [[new Line()], undefined])
    const price = new Decimal('5')
    assert.deepEqual(roundTrip(Object.assign(new Line(), { price }), { Decimal }), [{ price }, undefined])
  })

  it('reports a listed class that cannot reverse its toJSON', () => {
    class Euros extends Decimal {
      override toJSON(): string {
        return `€${this.digits}`
      }
    }
    assert.equal(roundTrip(new Euros('5'), { Euros })[1], 'cannot-travel')
    Object.assign(Euros, { fromJSON: (text: string) => new Euros(text.slice(1)) })
    assert.deepEqual(roundTrip(new Euros('5'), { Euros }), [new Euros('5'), undefined])
  })

  it('has the public data of other instances', () => {
    const inserted = Object.assign(new pg.Result('array', pg.types), { rows: [[1]], rowCount: 1 })
    const [[result, answer], code] = roundTrip([inserted, new Answer()] as const)
    assert.deepEqual([result.rows, '_types' in result, answer.text, code], [[[1]], false, 'hello', 'cannot-travel'])
  })

  it('throws where a lost part is used', () => {
    const cycle: unknown[] = []
    cycle.push(cycle)
    for (const part of [() => 1, Promise.resolve(), cycle, 'x'.repeat(2_000), { toJSON: () => assert.fail() }]) {
      const [copy, code] = roundTrip({ id: 7, part })
      assert.deepEqual([copy.id, code], [7, typeof part === 'string' ? 'too-large' : 'cannot-travel'])
      assert.throws(() => JSON.stringify(copy), { code: 'cannot-travel' })
    }
  })
})

describe('a result that cannot be stored', () => {
  const log: unknown[] = []
  function ask(): Answer {
    log.push('ask')
    return new Answer()
  }
  const work = defineWork(
    'results',
    {
      job: ask,
      single: async () => (await step('ask', ask, { attempts: 3 })).text,
      once: async () => (await step('ask', ask, { once: true })).text,
      map: async () => (await step.map('ask', [1, 2], ask)).length,
      late: async () => (await step('ask', ({ system }) => system.sleep(200).then(ask), { timeoutMs: 100 })).text,
      caught: () => step('ask', ask).catch((error: unknown) => isCardumenError(error, 'cannot-travel')),
      async outlived() {
        const other = step.sleep('rest', 100).then(() => step('other', () => 1))
        const answer = step('ask', ask)
        await Promise.allSettled([answer, other])
        return (await answer).text
      },
      undone: () => step('ask', ask, { undo: ({ id }) => log.push(id) }),
      ofJob: (): Promise<unknown> => step.call('child', work.job),
      ofSteps: (): Promise<unknown> => step.call('child', work.single),
      async listed() {
        const price = await step('price', () => new Decimal('5'))
        await step.sleep('rest', 1_000)
        return [price instanceof Decimal, price.digits]
      },
    },
    { classes: { Decimal } },
  )
  const cases = [
    ['job', 'ask failed'],
    ['single', 'ask hello incomplete'],
    ['once', 'ask hello incomplete'],
    ['map', 'ask ask 2 incomplete'],
    ['late', 'ask hello incomplete'],
    ['caught', 'ask true'],
    ['outlived', 'ask hello incomplete'],
    ['ofJob', 'ask failed'],
    ['ofSteps', 'ask hello'],
    ['listed', 'true,5'],
  ] as const
  for (const [name, expected] of cases)
    it(`is repeated by no attempt or retry: ${name}`, () =>
      playOnHosts(
        (world) =>
          world.on('m1', async (system) => {
            await system.serve(work)
            for (const attempts of [1, 3]) {
              log.length = 0
              const run = await system.open(work)[name].with({ attempts }).start()
              await run.result().catch(() => run.retry())
              log.push(await run.result().catch(() => 'failed'))
              if ((await run.describe()).problem?.includes('incomplete result') === true) log.push('incomplete')
              assert.equal(log.join(' '), expected)
            }
          }),
        { members: 1 },
      ))

  it('reaches the undo', async () => {
    log.length = 0
    await assert.rejects(testRun(work.undone).result(), /instance of Answer/)
    assert.deepEqual(log, ['ask', 7])
  })

  it('is replayed from a journal file', async () => {
    const run = testRun(work.caught)
    await run.result()
    await saveJournal(run, join(folder, 'caught.json'))
    await checkJournals(folder, work)
  })
})
