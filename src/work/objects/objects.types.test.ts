/** The uses of durable objects that the compiler refuses; `tsc -b` runs this file. */
import { z } from 'zod'
import { type Client, defineService, type Handlers, type Operations, type Service } from '../../kernel/service.ts'
import type { Served, ServeOptions } from '../../kernel/serving.ts'
import type { System } from '../../system/system.ts'
import type { DurableFunction } from '../../compute/jobs/durable-module.ts'
import type { ObjectHandlers } from './object-types.ts'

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

export async function serveAndCall(system: System): Promise<number> {
  // @ts-expect-error A service with state has no name.
  await system.serve(Account, handlers, { name: 'account' })
  // @ts-expect-error A change takes effect at most once, whatever the caller asks for.
  await system.open(Account, '/ana').pay(1, { semantics: 'maybe' })
  return await system.open(Account, '/ana').balance()
}

/** Generic code for services without state needs no knowledge of objects. */
export async function serveAny<Ops extends Operations>(
  system: System,
  service: Service<Ops>,
  given: Handlers<Ops>,
  ...forwarded: Parameters<System['serve']>
): Promise<[Served, Served, Served, Served, Client<Ops>]> {
  const serve: <Of extends Operations>(of: Service<Of>, by: Handlers<Of>, options?: ServeOptions) => Promise<Served> =
    system.serve.bind(system)
  return [
    await system.serve(service, given),
    await system.serve<Ops>(service, given, { name: 'any' }),
    await system.serve(...forwarded),
    await serve(service, given),
    system.open(service, 'any'),
  ]
}
