/**
 * Finds the mocks that are for paths which a run has not taken, such as its cleanup. It calls the function again with no
 * bodies, while one step after the other fails or gives another result.
 */
import { stepsOfJournal } from '../runs/read/inspect.ts'
import { type Family, MemoryRun } from './memory-run.ts'
import { hang } from './mocks.ts'
import { TestTime } from './test-time.ts'

const variedStepsMax = 50
/** Ends an endless loop. */
const newStepsMax = 100
/** It is true, has fields, and is a list with one item. */
const someResult = (): unknown => [{}]
const otherOutcomes = [() => Promise.reject(new Error('A rehearsed failure.')), () => undefined, () => true, someResult]

export async function rehearseOtherPaths(run: MemoryRun, { mocks, system }: Family): Promise<void> {
  const done = stepsOfJournal(run.journal).filter(({ state }) => state === 'done')
  const results = new Map(done.map(({ name, result }) => [name, () => result]))
  for (const varied of [...run.stepNames].slice(0, variedStepsMax))
    for (const outcome of otherOutcomes) {
      let stepsLeft = run.journal.length + newStepsMax
      const standInOf = (name: string): (() => unknown) =>
        stepsLeft-- < 0 ? hang : name === varied ? outcome : (results.get(name) ?? someResult)
      const time = new TestTime(0)
      const rehearsal = new MemoryRun(
        { time, system, mocks, runs: new Map(), standInOf },
        { key: run.key, ...run.call, settings: { carried: run.carried } },
      )
      await time.idle()
      rehearsal.close()
    }
}
