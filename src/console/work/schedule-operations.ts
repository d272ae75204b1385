/** Schedules for the view Work. */
import { objectOf } from '../../kernel/schemas.ts'
import { readSchedule, type ScheduleRow, scheduleTable } from '../../work/schedules/inspect.ts'
import { change, type ConsoleContext, query } from '../console-operation.ts'
import { described, pageOf } from './list-bounds.ts'
import { idText, listInput, type Named, pathInput, type ResourceFinder } from './resources.ts'
import { problemText } from './value-text.ts'

export function scheduleOperations({ system }: ConsoleContext, resources: ResourceFinder) {
  const describe = async (row: Named & ScheduleRow) => {
    const schedule = await system.internals.work.schedules.describe(row)
    return { ...schedule, id: row.id, problem: problemText(schedule.problem) }
  }
  return {
    workSchedules: query(listInput, async ({ prefix, page }) =>
      described(
        pageOf(await resources.stored(scheduleTable, prefix), page),
        describe,
        ({ problem }) => problem !== undefined,
      ),
    ),
    workSchedule: query(pathInput, async ({ path }) => {
      const resource = await resources.at(path, ['schedule'])
      const row = resource && (await readSchedule(system.internals.member.engine, resource.id)).row
      return resource === undefined || row === undefined ? null : await describe({ ...row, id: resource.id, path })
    }),
    /** Resolves to the key of the run. */
    workRunNow: change(
      objectOf({ id: idText, path: idText }),
      async (schedule) => (await system.schedules.get(await resources.toChange(schedule, 'schedule')).runNow()).key,
    ),
  }
}
