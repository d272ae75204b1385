/** The uses of a handler's context that the compiler refuses; `tsc -b` runs this file. */
import { z } from 'zod'
import { defineService } from '../../kernel/service.ts'
import type { DurableFunction } from '../run/remote-module.ts'
import type { ObjectHandlers } from './types.ts'

const schema = z.object({ balance: z.number().default(0) })
const Account = defineService(
  'account',
  { balance: { output: z.number(), reads: true }, pay: { input: z.number() }, expire: {} },
  { state: schema, migrations: [(old: { sum: number }) => ({ balance: old.sum }), (old) => old] },
)
declare const receipt: DurableFunction<(sum: number) => void>

export const handlers: ObjectHandlers<typeof Account.operations, typeof schema> = {
  balance: (_, context) => {
    // @ts-expect-error A read changes nothing.
    context.state.balance = 1
    // @ts-expect-error A read starts nothing.
    void context.start
    return context.state.balance
  },
  pay: (sum, { start, setAlarm }) => {
    start(receipt.with({ key: 'k' }), sum)
    // @ts-expect-error The arguments are those of the function.
    start(receipt, 'much')
    setAlarm('expire', 1)
    // @ts-expect-error An alarm has no argument.
    setAlarm('pay', 1)
    // @ts-expect-error An alarm is a change.
    setAlarm('balance', 1)
  },
  expire: (_, context) => void (context.state = { balance: 0 }),
}
