/** The lifetime of the pools for sent modules, with workers that never answer. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { OpenBundle } from '../../platform/bundle-files.ts'
import type { Clock } from '../../platform/clock.ts'
import { SentPools, sentPoolsMax } from './sent-pools.ts'

it('closes the pools of sent modules that are unused, and never one that has a job', async () => {
  let check = (): void => undefined
  const after = (delayMs: number, callback: () => void) => {
    if (delayMs > 10_000) check = callback
    return () => undefined
  }
  const pools = new SentPools({ after } as Clock, { name: 'm', threadsMax: 1, memoryMegabytesMax: 1, idleMs: 1 })
  const closed: string[] = []
  const workers = { start: () => ({ submit: () => undefined }) }
  const ticketFor = async (digest: string): Promise<number> =>
    await pools.ticketFor(digest, async () => ({ workers, close: () => closed.push(digest) }) as unknown as OpenBundle)
  const occupy = async (digest: string): Promise<unknown> =>
    pools.poolOf(await ticketFor(digest))?.submit(new Uint8Array(), () => undefined)

  await occupy('busy')
  const first = await ticketFor('idle')
  check()
  assert.deepEqual(closed, [])
  check()
  assert.deepEqual([closed, pools.poolOf(first)], [['idle'], undefined])
  assert.notEqual(await ticketFor('idle'), first)
  for (let count = 1; count < sentPoolsMax; count++) await occupy(`busy ${count}`)
  await assert.rejects(ticketFor('one more'), { code: 'try-again' })
  assert.deepEqual([closed, pools.count('unfinished')], [['idle', 'idle', 'one more'], sentPoolsMax])
})
