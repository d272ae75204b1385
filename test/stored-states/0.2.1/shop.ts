/** The application whose runs 0.2.1 stored. */
import { once } from 'node:events'
import process from 'node:process'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { defineService, defineTopic, defineWork, emit, jobSignal, NonRetryableError, step, type System } from 'cardumen'
import { z } from 'zod'
import { century, effect, fails, forever, hangs, noted, phase, word } from '../application.ts'

export const farAway = Date.UTC(2120, 0, 1)
export const longKey = `/search?q=${'tea '.repeat(100)}`
export const names = (prefix: string, length = 100): string[] =>
  Array.from({ length }, (_, index) => `${prefix}-${index}`)
export const values = () => ({
  buffer: Buffer.from('hola'),
  plain: Uint8Array.of(1, 2),
  url: new URL('https://shop.example/a?b=1'),
  pattern: /te+a/giu,
})
export const largeValues = () => ({ buffer: Buffer.alloc(100_000, 7), plain: new Uint8Array(100_000).fill(8) })

export const shop = defineWork('shop', {
  mail: (to: string) => effect(`mail ${to}`, `sent to ${to}`),
  /** The writer dies here, while the jobs around this one are handed out, under way or just finished. */
  async busy(name: string) {
    await nextTurn()
    if (phase.isWriting && name === 'busy-700') process.kill(process.pid, 'SIGKILL')
    return effect(name, name)
  },
  prints: (name: string) => {
    console.log(`printed ${name}`)
    return effect(name, name)
  },
  mixed: (name: string) => (name.endsWith('7') ? fails({ key: name }) : effect(name, name)),
  slow: () => hangs(step.run),
  oneStep: (name: string) =>
    step('send', (context) => {
      console.log(`printed ${name}`)
      return noted(context)
    }),
  async cutOff() {
    const first = await step('first', (context) => {
      console.log('printed first')
      return noted(context)
    })
    return [first, await step('second', hangs)]
  },
  atMostOnce: () => step('pay', hangs, { once: true }).catch((error: { code: string }) => error.code),
  async limited() {
    if (step.run.attempt === 1) await once(jobSignal()!, 'abort')
    return [step.run.attempt, step.run.attempts]
  },
  refused: () => Promise.reject(new NonRetryableError('No.')),
  backsOff: () => step('load', fails, { attempts: 3, backoff: { initialMs: century, maxMs: century } }),
  trip: () =>
    step.all('trip', {
      hotel: () => step('book', noted),
      car: async () => [await step('book', noted), await step('pay', hangs)],
      visa: () => step.receive('visa', z.string()),
    }),
  async raced(): Promise<unknown> {
    const { name } = await step.race('answer', {
      paid: () => step.receive('paid', z.boolean()),
      async held() {
        try {
          await step('hold', noted)
          await step.with({ key: 'loser' }).call('ask', shop.child)
        } finally {
          await step('release', noted)
        }
      },
    })
    return [name, await word()]
  },
  child: () => word(),
  parent: (): Promise<string> =>
    step
      .with({ key: 'chosen', deadlineMs: century, retentionMs: { done: Infinity, failed: century } })
      .call('child', shop.child),
  async reused() {
    const first = await step('first', (context) => {
      emit('before')
      return noted(context)
    })
    await word()
    return [
      first,
      await step('second', (context) => {
        emit('after')
        return noted(context)
      }),
    ]
  },
  async saga() {
    await step('reserve', noted)
    try {
      return await step('charge', fails)
    } catch (error) {
      await step('undo', noted)
      throw error
    }
  },
  async values(input: unknown) {
    const recorded = await step('small', ({ key }) => effect(key, values()))
    const large = await step('large', ({ key }) => effect(key, largeValues()))
    const mapped = await step.map('item', [{ user: { id: 1 }, bytes: Buffer.from('a') }], ({ user }, { key }) =>
      effect(key, user.id),
    )
    await word()
    return { input, recorded, large, mapped, message: await step.receive('values', z.unknown()) }
  },
})

export const Uploads = defineTopic('uploads', z.unknown(), forever)
export const Task = z.object({ id: z.int() })
export const Box = defineService(
  'box',
  { swap: { input: z.unknown(), output: z.unknown() } },
  { state: z.object({ held: z.unknown().default(null) }) },
)

export async function serveShop(system: System): Promise<void> {
  await system.serve(shop, { concurrency: 32 })
  await system.serve(Box, {
    swap(value, { state }) {
      const { held } = state
      state.held = value
      return held
    },
  })
}
