/**
 * Lets several runs on one thread do their next piece of work in the same turn of the event loop. That saves a timer
 * for each. Short jobs then also end together, so their worker can fill all the free slots with one claim.
 */
import type { Clock } from '../../platform/clock.ts'

const dueTasks = new WeakMap<Clock, (() => void)[]>()

/** Like `clock.soon`, but the promises that the task settles continue only after the other tasks. So it should be brief. */
export function inSharedTurn(clock: Clock, task: () => void): void {
  const known = dueTasks.get(clock)
  const tasks = known ?? []
  if (known === undefined) dueTasks.set(clock, tasks)
  if (tasks.push(task) === 1) clock.soon(() => runAll(clock, tasks.splice(0)))
}

/** If a task throws, the tasks after it get another turn, so that one run's error does not strand the others. */
function runAll(clock: Clock, tasks: readonly (() => void)[]): void {
  let begunCount = 0
  try {
    for (const task of tasks) {
      begunCount++
      task()
    }
  } catch (error) {
    for (const task of tasks.slice(begunCount)) inSharedTurn(clock, task)
    throw error
  }
}
