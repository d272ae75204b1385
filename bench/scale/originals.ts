/** The real runs whose rows are copied, and how often each is. */
import { defineWork, step, type System } from '../../src/cardumen.ts'

export const RETENTION_MS = 7 * 86_400_000
const UNFINISHED_JOBS = 500

const handle = async (fails: boolean): Promise<void> => {
  if (fails) throw new Error('the bank is busy')
}

export const shop = defineWork('shop', {
  audit: (fails: boolean) => handle(fails),
  invoice: (fails: boolean) => handle(fails),
  mail: (fails: boolean) => handle(fails),
  migrate: (fails: boolean) => handle(fails),
  order: (fails: boolean) => step('charge', () => handle(fails)),
  webhook: (fails: boolean) => handle(fails),
})

interface Original {
  readonly name: 'audit' | 'invoice' | 'mail' | 'migrate' | 'order' | 'webhook'
  readonly queue: string
  readonly tags?: readonly string[]
  readonly end?: 'failed' | 'cancelled'
  /** A condition in SQL on the number `n` of a copy, from 1 for the oldest to `total`. The first that holds counts. */
  readonly when: string
}

/** The rare and the retired runs are the oldest, so a walk from the newest finds them last. */
export const ORIGINALS: readonly Original[] = [
  { name: 'audit', queue: 'rare', tags: ['rare'], when: 'n <= 20' },
  { name: 'webhook', queue: 'hooks', end: 'cancelled', when: 'n <= 40' },
  { name: 'migrate', queue: 'retired', tags: ['retired'], when: 'n <= total / 100' },
  { name: 'invoice', queue: 'main', end: 'failed', when: 'n % 200 = 1' },
  { name: 'mail', queue: 'main', end: 'failed', when: 'n % 200 = 101' },
  { name: 'invoice', queue: 'main', tags: ['common'], when: 'n % 50 = 2' },
  { name: 'mail', queue: 'main', tags: ['newsletter'], when: 'n % 10 = 3' },
  { name: 'order', queue: 'main', when: 'n % 10 = 4' },
  { name: 'webhook', queue: 'hooks', when: 'n % 5 = 0' },
  { name: 'invoice', queue: 'main', when: 'n % 2 = 0' },
  { name: 'mail', queue: 'main', when: 'true' },
]

/** The recipe of SQL queries asks for "order-7". */
export function keyOf(original: Original): string {
  return `${original.name}-${ORIGINALS.indexOf(original)}`
}

/** Runs the originals to their ends. It also leaves ready and delayed jobs in a paused queue. */
export async function runOriginals(system: System): Promise<void> {
  await system.serve(shop)
  const work = system.open(shop)
  for (const original of ORIGINALS) {
    const { name, tags, end } = original
    const queue = system.queue(`/queues/${original.queue}`)
    const delayMs = end === 'cancelled' ? RETENTION_MS : undefined
    const options = { key: keyOf(original), queue, tags, delayMs, retentionMs: RETENTION_MS }
    const run = await work[name].with(options).start(end === 'failed')
    if (end === 'cancelled') await run.cancel()
    await run.result().catch((error: unknown) => {
      if (end === undefined) throw error
    })
  }
  const queue = system.queue('/queues/main')
  await queue.pause()
  const starts = Array.from({ length: UNFINISHED_JOBS }, (_, index) =>
    work.mail.with({ queue, group: `tenant-${index % 50}`, delayMs: (index % 2) * RETENTION_MS }).start(false),
  )
  await Promise.all(starts)
}
