/** The compiler checks the sender of a defined message, and gives its type to the receiver. */
import { z } from 'zod'
import { defineMessage, defineTopic, type RunHandle, type StartOptions, step } from '../../src/cardumen.ts'
import { defineMessage as defineForClient, type ThinSystem } from '../../src/client.ts'
import type { TestRun } from '../../src/testing.ts'

const Approval = defineMessage('approval', z.boolean())
const Seats = defineForClient('seats', z.string().transform(Number))
const Ping = defineMessage('ping', z.undefined())
const Size = defineMessage('size', z.object({ size: z.enum(['S', 'M']) }))

export async function send(run: RunHandle, client: ThinSystem, test: TestRun): Promise<void> {
  await run.send(Approval, true, { key: 'click' })
  await run.send(Seats, '3')
  await run.send(Size, { size: 'S' })
  await run.send(Ping)
  await run.send('approval', 'anything')
  // @ts-expect-error The value has another type.
  await run.send(Approval, 'yes')
  // @ts-expect-error The value is missing.
  await run.send(Approval)
  // @ts-expect-error A sender gives the input of the schema.
  await run.send(Seats, 3)
  // @ts-expect-error The value does not widen the definition.
  await run.send(Size, { size: 'XL' })
  // @ts-expect-error A topic is not a message.
  await run.send(defineTopic('news', z.string()), 'tea')
  // @ts-expect-error A thin client has the same handle.
  await client.runs.get('order').send(Approval, 'yes')
  test.send(Approval, true, { to: 'test/child' })
  // @ts-expect-error A test is checked too.
  test.send(Approval, 'yes')
}

export const starts: readonly StartOptions[] = [
  { message: Approval.of(true, { key: 'click' }) },
  { message: Ping.of() },
  { message: { name: 'approval', value: true } },
  // @ts-expect-error The value has another type.
  { message: Approval.of('yes') },
  // @ts-expect-error The compiler could not check this value.
  { message: { name: Approval, value: true } },
]

export async function receive(): Promise<boolean | number> {
  const seats: number = await step.receive(Seats, { timeoutMs: 1 })
  // @ts-expect-error The receiver gets the type.
  const text: string = await step.receive(Approval)
  const first = await step.receiveAny(text, [Approval, Seats])
  // @ts-expect-error No message has this name.
  if (first.name === 'aproval') return false
  return first.name === 'seats' ? first.value + seats : (first.value satisfies boolean)
}
