/** Short ways to find, answer and await the runs of a system that serves the shop. */
import assert from 'node:assert/strict'
import type { System } from 'cardumen'
import { ran } from '../application.ts'
import { timeoutMs } from '../stored-state.ts'
import { shop } from './shop.ts'

export function runsOf(system: System) {
  const work = system.open(shop)
  const run = (key: string) => system.runs.get(key)
  const queue = (name: string) => system.queue(`/queues/${name}`)
  const resultOf = (key: string) => run(key).result({ timeoutMs })
  const resultsOf = (keys: string[]) => Array.fromAsync(keys, resultOf)
  /** In the order in which they began. */
  const ranOf = (prefix: string): string[] => ran.filter((key) => key.startsWith(prefix))
  const found = async (filter: Parameters<typeof system.runs.list>[0]): Promise<string[]> =>
    (await Array.fromAsync(system.runs.list(filter), ({ key }) => key)).sort()
  const answer = async (key: string) => {
    await run(key).send('word', 'go')
    return resultOf(key)
  }
  const hurry = async (key: string) => {
    assert.equal(await run(key).runNow(), true)
    return resultOf(key)
  }
  /** Ends after the jobs of that queue that may begin have been chosen. */
  const lastIn = async (name: string) =>
    (await work.job.with({ queue: queue(name), group: 'other', priority: 255 }).start('last')).result()

  return { work, run, queue, resultOf, resultsOf, ranOf, found, answer, hurry, lastIn }
}
