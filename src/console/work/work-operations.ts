/** The operations of the view Work. A query for one thing resolves to null if there is none of that kind. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { objectOf, oneOf, optional, truth, wholeNumber } from '../../kernel/schemas.ts'
import { scheduleTable } from '../../work/schedules/inspect.ts'
import { change, type ConsoleContext, query } from '../console-operation.ts'
import { countOperations } from './tab-counts.ts'
import { lockOperations } from './lock-operations.ts'
import { changeMany } from './many-changes.ts'
import { objectOperations } from './object-operations.ts'
import { oneRunOperations } from './one-run.ts'
import { idText, type Named, ResourceFinder } from './resources.ts'
import { matchingQueues, queueOperations } from './queue-operations.ts'
import { RunFinder } from './run-finder.ts'
import { runOperations } from './run-view-operations.ts'
import { scheduleOperations } from './schedule-operations.ts'
import { search } from './work-search.ts'
import { startOperations } from './start-operations.ts'
import { topicOperations } from './topic-operations.ts'

const pausing = { kind: oneOf('queue', 'schedule'), isPaused: truth() }

export function workOperations(context: ConsoleContext) {
  const { system } = context
  const resources = new ResourceFinder(context)
  const runs = new RunFinder(context)
  const setPaused = async (named: Named, kind: 'queue' | 'schedule', isPaused: boolean): Promise<true> => {
    const capability = await resources.toChange(named, kind)
    await (kind === 'queue' ? system.queue(capability) : system.schedules.get(capability))[
      isPaused ? 'pause' : 'resume'
    ]()
    return true
  }
  return {
    ...runOperations(context, runs),
    ...oneRunOperations(context),
    ...startOperations(context, resources),
    ...countOperations(context, { resources, runs }),
    ...queueOperations(context, resources),
    ...scheduleOperations(context, resources),
    ...objectOperations(context, resources),
    ...lockOperations(context, resources),
    ...topicOperations(context, resources),
    workSearch: query(objectOf({ text: idText }), ({ text }, signal) =>
      search(context, { resources, runs }, text, signal),
    ),
    workPause: change(objectOf({ ...pausing, id: idText, path: idText }), ({ kind, isPaused, ...named }) =>
      setPaused(named, kind, isPaused),
    ),
    /** `count` is the number that the user has confirmed. */
    workPauseAll: change(
      objectOf({ ...pausing, prefix: optional(idText), member: optional(idText), count: wholeNumber() }),
      async ({ kind, isPaused, count, ...filter }, signal) => {
        const { rows } = await (kind === 'queue'
          ? matchingQueues(context, resources, filter)
          : resources.stored(scheduleTable, filter.prefix))
        if (rows.length !== count)
          throw new CardumenError('input-refused', `The filter now matches ${rows.length}, not ${count}; look again.`)
        return await changeMany(rows, (named) => setPaused(named, kind, isPaused), signal)
      },
    ),
  }
}
