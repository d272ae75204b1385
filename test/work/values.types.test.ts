/** The linter checks the marks: it reports a call that is struck through, and a directive above one that is not. */
import { type Capability, defineWork, step, type System, type WorkFunction } from 'cardumen'

type Json = string | number | null | Json[] | { [name: string]: Json }
declare const system: System
declare const storable: {
  file: Buffer
  url: URL
  patterns: Map<string, RegExp>
  at?: Date
  json: Json
  access: Capability
  id: string & { brand: symbol }
  rest: unknown
}
const work = system.open(
  defineWork('work', { good: (given: typeof storable) => given, bad: (given: { done(): void }) => given.done() }),
)

export const same: typeof storable = await step('good', () => storable)
export const literal: 'a' | 'b' = await step('literal', () => 'a')
export const keyed: { kind: 'a'; key: string } = await step('keyed', async ({ key }) => ({ kind: 'a', key }))
await step('unknown', ({ key }): unknown => key)
await step('promised', ({ signal }) => new Promise((resolve) => resolve(signal.aborted)))
await step('throws', ({ key }) => Promise.reject(new Error(key)))
type Untyped = ReturnType<typeof JSON.parse>
declare const untyped: Untyped
await Promise.all([step('untyped', untyped), step.map('untyped', [1], untyped)])
await step<Untyped>('stated', ({ key }) => key)
export const expected: Promise<Untyped> = step('expected', ({ key }) => key)
await work.good.start(storable)
export const generic = <Result>(body: () => Promise<Result>): Promise<Result> => step('generic', body)
export const genericStart = <Item>(item: Item): unknown =>
  system.open(defineWork('any', { take: (given: Item) => given })).take.start(item)
declare const unmarked: WorkFunction<(given: { done(): void }) => void>
export const marked: typeof work.bad = unmarked

// oxlint-disable-next-line typescript/no-deprecated -- it must be marked
export const response: Response = await step('bad', async () => new Response())
// oxlint-disable-next-line typescript/no-deprecated -- it must be marked
await step.map('bad', [1], (item) => ({ later: [Promise.resolve(item)] }))
// oxlint-disable-next-line typescript/no-deprecated -- it must be marked
await work.bad.with({ key: 'a' }).start({ done() {} })
// oxlint-disable-next-line typescript/no-deprecated -- it must be marked
await work.bad({ done() {} })

declare const price: { toJSON(): string; round(): number }
const prices = system.open(defineWork('prices', { get: () => price, set: (given: typeof price) => given.round() }))
await step('listed', () => ({ rows: [{ price }] }))
// oxlint-disable-next-line typescript/no-deprecated -- only steps may return a listed class
await prices.get()
// oxlint-disable-next-line typescript/no-deprecated -- it must be marked
await prices.set(price)
