/** The numbers on the tabs of the view Work. They ignore filters. */
import { objectOf } from '../../kernel/schemas.ts'
import { topicTable } from '../../coordination/topics/inspect.ts'
import { queueTable } from '../../work/queues/inspect.ts'
import { scheduleTable } from '../../work/schedules/inspect.ts'
import { type ConsoleContext, query } from '../console-operation.ts'
import { CostlyAnswer, scan, type Scanned } from './list-bounds.ts'
import { scanLocks } from './lock-operations.ts'
import type { Finders } from './work-search.ts'

const runsWaitMsMax = 500

export interface Count {
  readonly count: number
  /** There may be more. */
  readonly isCut: boolean
}

type StoredCounts = Readonly<Record<'queues' | 'schedules' | 'locks' | 'topics', Count>>

export function countOperations({ system }: ConsoleContext, { resources, runs }: Finders) {
  const { engine } = system.internals.member
  const kept = new CostlyAnswer<StoredCounts>()
  const read = async (): Promise<StoredCounts> => ({
    queues: countOf(await scan(engine, queueTable)),
    schedules: countOf(await scan(engine, scheduleTable)),
    locks: countOf(await scanLocks(engine)),
    topics: countOf(await scan(engine, topicTable)),
  })
  return {
    workCounts: query(objectOf({}), async () => {
      const [stored, { rows, isCut }, found] = await Promise.all([
        kept.to('', read, (counts) => Object.values(counts).reduce((sum, { count }) => sum + count, 0)),
        resources.all(),
        runs.newest.find({}, runsWaitMsMax),
      ])
      return {
        ...stored,
        objects: countOf({ rows: rows.filter(({ kind }) => kind === 'object'), isCut }),
        runs: {
          count: found.older.reduce((sum, { count }) => sum + count, found.runs.length),
          isCut: found.progress !== undefined || found.older.some((older) => older.isCut),
        },
      }
    }),
  }
}

function countOf({ rows, isCut }: Scanned<unknown>): Count {
  return { count: rows.length, isCut }
}
