/** The application that uses what 0.7.0 added, and relies on its defaults. */
import { once } from 'node:events'
import { checked, declaresSteps, defineWork, step } from 'cardumen'
import { z } from 'zod'
import { forever, phase, ran, word } from '../application.ts'

/** In the writer, this body never ends. */
const cutOff = (line: string) => async () => {
  if (phase.isWriting) await once(new EventTarget(), 'never')
  ran.push(line)
}

export const office = defineWork(
  'office',
  {
    order: checked(
      [z.object({ id: z.number(), at: z.coerce.date(), note: z.string().default('none') })],
      async ({ id, at, note }) => `${id} ${at.getUTCFullYear()} ${note} ${await word()}`,
    ),
    mail: declaresSteps((address: string) => step('send', cutOff(`mail ${address}`))),
    ticket: async (ticket: { id: number }) => `${ticket.id} ${await word()}`,
    digest: (customer: string) => void ran.push(`digest ${customer}`),
    parent: (name: string): Promise<string> => step.with({ queue: '/queues/slots' }).call('child', office.child, name),
    child: async (name: string): Promise<string> => `${name} ${await word()}`,
    plain: (name: string) => void ran.push(`plain ${name}`),
    /** Its first step has failed once, which was its only attempt. */
    async fallback() {
      const first = await step('first', () => (phase.isWriting ? Promise.reject(new Error('down')) : 'again')).catch(
        () => 'failed',
      )
      return `${first} ${await word()}`
    },
    /** Cancelled, and cut off in the second step of its `finally`. */
    async trip(name: string) {
      await step('book', () => void ran.push(`book ${name}`))
      try {
        await word()
      } finally {
        await step('unbook', () => void ran.push(`unbook ${name}`))
        await step('refund', cutOff(`refund ${name}`))
      }
    },
    values: async () =>
      [
        await step('values', () => ({
          at: new Date(1e12),
          big: 2n ** 70n,
          bytes: Uint8Array.of(1, 2),
          set: new Set(['ñ']),
          long: 'x'.repeat(200_000),
        })),
        await word(),
      ] as const,
  },
  { defaults: forever },
)
