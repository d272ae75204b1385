/** The application whose runs 0.3.0 stored. The states of 0.4.0 and 0.5.0 have runs of it too. */
import { once } from 'node:events'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineWork, emit, reportProgress, RetryAfterError, step, type System } from 'cardumen'
import { z } from 'zod'
import { effect, fails, hangs, noted, phase, ran, word } from '../application.ts'

export const farAway = new Date(Date.UTC(2120, 0, 1))
/** The jobs of `measured` run until `release` is resolved. `most` has the most that have run at once, for each group. */
export const newMeasurement = () => ({
  running: {} as Record<string, number>,
  most: {} as Record<string, number>,
  release: Promise.withResolvers<void>(),
})
export const measurement = { current: newMeasurement() }
export const names = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, index) => `${prefix}-${index}`)
export const payload = (name: string, length = 1_000): string => ''.padEnd(length, `${name} `)
export const tokensCount = 110
export const token = (index: number): string => `${index} `.padEnd(200_000, 'x')
export const journal = (lines: number): string =>
  payload('base', 300_000) +
  names('line', lines)
    .map((line) => `${line}\n`)
    .join('')

export class Money {
  readonly #cents: number
  constructor(text: string) {
    this.#cents = Math.round(Number(text) * 100)
  }
  toJSON(): string {
    return (this.#cents / 100).toFixed(2)
  }
}
export class Size {
  width = 3
  height = 4
  area(): number {
    return this.width * this.height
  }
}
export class Rows {
  rows = [1, 2]
}
export const brand = Symbol.for('shop.error')

function postpones({ key, attempt }: { key: string; attempt: number }): number {
  if (effect(key, phase.isWriting)) throw new RetryAfterError('Not ready.', farAway, { usesAttempt: false })
  return attempt
}
/** An undo is noted with the result that it gets. */
const undoing = (body: (context: { key: string }) => unknown) => ({
  undo: (result: string) => body({ key: `${result} undone` }),
})
type Result = Promise<string>

export const shop = defineWork(
  'shop',
  {
    job: (name: string) => effect(name, name),
    carries: (text: string) => effect(step.run.key, text),
    /** The writer dies here, while the jobs around this one are claimed, between two steps or just finished. */
    async busy(text: string) {
      const { key } = step.run
      if (key.endsWith('5')) await step('first', noted)
      else ran.push(key)
      await sleep(5)
      if (phase.isWriting && key === 'busy-400') process.kill(process.pid, 'SIGKILL')
      return text
    },
    slow: async (text = '') => {
      await hangs(step.run)
      return [step.run.attempt, text]
    },
    async measured(group: string) {
      const { running, most, release } = measurement.current
      running[group] = (running[group] ?? 0) + 1
      most[group] = Math.max(most[group] ?? 0, running[group])
      await release.promise
      running[group]--
    },
    flaky: () => {
      fails(step.run)
      return [step.run.attempt, step.run.attempts]
    },
    postponed: () => postpones(step.run),
    polls: async () => [await step('first', noted), await step('check', postpones)],
    sleeps: () => step.race('until', { date: () => step.sleep('sleep', farAway), word }),
    naps: async () => {
      await step.sleep('nap', new Date(step.run.startedAtMs + 45_000))
      return step('after', noted)
    },
    async saga(how: 'cut off' | 'undone' | 'undo fails') {
      await step('a', noted, undoing(noted))
      await step('b', noted, undoing({ 'cut off': hangs, undone: noted, 'undo fails': fails }[how]))
      await step('c', noted, undoing(noted))
      return await step('d', fails, undoing(noted))
    },
    async booked() {
      for (const name of ['a', 'b']) await step(name, noted, undoing(noted))
      return await word()
    },
    async cleans() {
      await step('a', noted, undoing(noted))
      await word().catch(() => {})
      await step('swallowed', noted).catch(() => {})
      await step.cleanup(async () => [await step('sweep', noted), await step('lock', hangs)])
    },
    async lateSuccess() {
      await step<Result>(
        'pay',
        async (context) => {
          noted(context)
          await once(context.signal, 'abort')
          return context.key
        },
        undoing(hangs),
      )
      await word()
    },
    branches: () =>
      step.all('trip', {
        hotel: async () => [await step('book', noted, undoing(hangs)), await word()],
        car: async () => [await step.receive('go', z.boolean()), await step('book', fails)],
      }),
    child: async () => {
      await step('speak', (context) => {
        emit('from the child')
        return noted(context)
      })
      return word()
    },
    parent: (): Promise<string> =>
      step.with({ queue: '/queues/children', priority: 200, group: 'acme' }).call('child', shop.child),
    failingChild: () => step('load', fails),
    async family(): Promise<string[]> {
      const children = ['one', 'two'].map((name) => step.call(name, shop.failingChild))
      await Promise.allSettled(children)
      return await Promise.all(children)
    },
    customer: (text: string): Promise<string> => step.call('child', shop.carries, text),
    async inbox() {
      const items = [await step.receive('item', z.string())]
      await word()
      while (items.at(-1) !== 'last') items.push(await step.receive('item', z.string()))
      return items
    },
    ledger: async (words: string[]): Promise<string[]> =>
      words.length === 3 ? words : await step.continueAs(shop.ledger, [...words, await word()]),
    async chat() {
      for (let index = 0; index < tokensCount; index++) await step(`turn ${index}`, () => emit(token(index)))
      reportProgress({ turns: tokensCount })
      await word()
      await step('bye', () => emit('bye'))
    },
    async classes() {
      const { price, size } = await step('load', ({ key }) =>
        effect(key, { price: new Money('19.90'), size: new Size() }),
      )
      const plain = await step('plain', ({ key }) =>
        effect(
          key,
          new (class {
            toJSON = () => 'as text'
          })(),
        ),
      )
      const error = await step('error', ({ key }) =>
        Promise.reject(effect(key, Object.assign(new Error('No.'), { [brand]: true }))),
      ).catch((thrown) => thrown)
      await word()
      return [price instanceof Money && price.toJSON(), size.area(), plain, error[brand]]
    },
    unstorable: async () => (await step('query', ({ key }) => effect(key, new Rows()))).rows,
  },
  { cleanups: 'declared', classes: { Money, Size } },
)

export const serveShop = (system: System) => system.serve(shop, { concurrency: 40 })
