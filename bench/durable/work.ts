/** The durable functions that are measured. */
import { step } from '../../src/cardumen.ts'

export async function twoSteps(input: number): Promise<number> {
  const first = await step('first', () => input + 1)
  return await step('second', () => first + 1)
}

/** In the process `pid`, the second step reports on the channel `stuck` and never ends. */
export async function stuckIn(pid: number): Promise<void> {
  await step('first', () => 1)
  await step('second', async () => {
    if (process.pid !== pid) return
    const channel = new BroadcastChannel('stuck')
    channel.postMessage(null)
    channel.close()
    await new Promise(() => undefined)
  })
}

export async function sleepForADay(): Promise<void> {
  await step.sleep('a day', 86_400_000)
}

/** A plain job, which makes a thread load this module. */
export function load(): void {}
