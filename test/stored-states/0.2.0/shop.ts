/** The application whose runs 0.2.0 stored. The run `bundled` has its code only in the stored bundle. */
import {
  defineService,
  defineTopic,
  defineWork,
  emit,
  NonRetryableError,
  pinned,
  reportProgress,
  step,
  type System,
} from 'cardumen'
import { z } from 'zod'
import { century, effect, forever, phase } from '../application.ts'

export const large = (label: string): string => label.padEnd(200_000, '.')

class Declined extends Error {}

// Do not edit these functions, not even their spaces. The run `trial` is pinned to a hash of their text.
// biome-ignore format: the text is part of the stored state.
export const shop = defineWork('shop', {
  async order(id: string) {
    const receipt = await step('charge', ({ key }) => effect(key, `receipt ${id}`))
    const way = (await step.patched('new carrier')) ? 'by air' : 'by sea'
    const labels = await step.map('label', ['ana', 'ben'], (user, { key }) => effect(key, `label ${user}`))
    const declined = await step('tip', ({ key }) => Promise.reject(effect(key, new Declined('No tip.')))).catch((error) => error instanceof Declined)
    const packer = await step.receive('packed', z.string())
    return { receipt, way, labels, declined, packer }
  },
  async parent(): Promise<string> {
    return `child said ${await step.call('child', shop.child)}`
  },
  child: () => step.receive('word', z.string()),
  sleeper: () => step.sleep('long', century),
  async cutOff() {
    await step('first', ({ key }) => effect(key, 1))
    return await step('second', ({ key }) => (effect(key, 2), phase.isWriting ? new Promise<never>(() => {}) : 'continued'))
  },
  async webhook() {
    const token = await step.createToken('callback', { expiresInMs: century })
    await step('tell', () => reportProgress({ token }))
    return await step.waitForToken('answer', token, z.string())
  },
  chat: () =>
    step('ask', () => {
      console.log('asking the model')
      for (const token of ['ho', 'la']) emit(token)
      return large('answer')
    }),
  flaky: () =>
    step('try', () => {
      if (phase.isWriting) throw new NonRetryableError('The provider refuses.')
      return 'accepted'
    }),
  trial: pinned(async () => `pinned, ${await step.receive('ended', z.string())}`),
  mail: (to: string) => effect(`mail ${to}`, `sent to ${to}`),
}, { errors: { Declined } })

export const Orders = defineTopic('orders', z.object({ id: z.int() }), forever)
export const Task = z.object({ kind: z.string(), id: z.int() })
export const Account = defineService(
  'account',
  { pay: { input: z.number(), output: z.number() } },
  {
    state: z.object({ balance: z.number().default(0) }),
    keyRetentionMs: Infinity,
  },
)

export async function serveShop(system: System): Promise<void> {
  await system.serve(shop)
  await system.serve(Account, { pay: (sum, { state }) => (state.balance += sum) })
}

export const names = (prefix: string): string[] => Array.from({ length: 100 }, (_, index) => `${prefix}-${index}`)
