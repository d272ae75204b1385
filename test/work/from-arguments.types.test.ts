/** The compiler checks the paths of `fromArguments`, and still takes options that are typed without them. */
import { defineWork, type FunctionDefaults, type WorkDefaults, type WorkOptions } from '../../src/cardumen.ts'

interface Order {
  readonly id: number
  readonly note?: string
  readonly earlier: Order
}

const functions = { order: (_: Order): void => undefined }

// @ts-expect-error An order has no such field.
defineWork('shop', functions, { defaults: { functions: { order: { fromArguments: { key: '{0.di}' } } } } })
// @ts-expect-error The note may be missing.
defineWork('shop', functions, { defaults: { functions: { order: { fromArguments: { key: '{0.note}' } } } } })
// @ts-expect-error An order is not a text.
defineWork('shop', functions, { defaults: { functions: { order: { fromArguments: { tags: ['{0}'] } } } } })
const pack = (_name: string, _orders: Order[]): void => undefined
defineWork('shop', { pack }, { defaults: { functions: { pack: { fromArguments: { tags: ['{0}', '{1.0.id}'] } } } } })
defineWork('shop', functions, { defaults: {} as WorkDefaults })
defineWork('shop', functions, {} as WorkOptions)
defineWork('shop', functions, { defaults: { functions: {} as Record<string, FunctionDefaults> } })
defineWork<typeof functions, string>('shop', functions, {
  defaults: { functions: { order: { fromArguments: { key: '{0.earlier.id}' } } } },
})
