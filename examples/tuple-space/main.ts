/**
 * Counts primes with a master and workers that share only a tuple space.
 *
 *     node examples/tuple-space/main.ts           both roles in one process
 *     node examples/tuple-space/main.ts worker    on any number of hosts; kill one, and another gets its task
 *     node examples/tuple-space/main.ts master
 */
import { randomUUID } from 'node:crypto'
import process from 'node:process'
import { join } from 'cardumen'
import { z } from 'zod'

const Item = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('task'), job: z.string(), from: z.number(), to: z.number() }),
  z.object({ kind: z.literal('count'), job: z.string(), primes: z.number() }),
])
const [role] = process.argv.slice(2)
const [tasks, taskSize] = [10, 10_000]

await using system = await join()
const space = system.tuples('/spaces/primes', Item)
const stopper = new AbortController()

function isPrime(number: number): boolean {
  for (let divisor = 2; divisor * divisor <= number; divisor++) if (number % divisor === 0) return false
  return number > 1
}

async function work(): Promise<void> {
  try {
    for (;;) {
      await using task = await space.in({ kind: 'task' }, { attempts: 5, signal: stopper.signal })
      const { job, from, to } = task.tuple
      const primes = Array.from({ length: to - from }, (_, at) => from + at).filter(isPrime).length
      await task.done({ kind: 'count', job, primes })
    }
  } catch (error) {
    if (!stopper.signal.aborted) throw error
  }
}

async function lead(): Promise<void> {
  const job = randomUUID()
  for (let at = 0; at < tasks; at++)
    await space.out({ kind: 'task', job, from: at * taskSize, to: (at + 1) * taskSize })
  let primes = 0
  for (let at = 0; at < tasks; at++) {
    const count = await space.in({ kind: 'count', job })
    await count.done()
    primes += count.tuple.primes
  }
  console.log(`${primes} primes below ${tasks * taskSize}`)
  stopper.abort()
}

await Promise.all([role === 'master' ? undefined : work(), role === 'worker' ? undefined : lead()])
