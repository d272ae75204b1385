/** Queues for the view Work. */
import { countReplacedJobs, type ReplacedJobs, withConditions } from '../../admin/queue-conditions.ts'
import { memberOf } from '../../base/identifiers.ts'
import { queuesServedBy, type QueueSurvey, queueTable, surveyQueue } from '../../work/queues/inspect.ts'
import { type ConsoleContext, query } from '../console-operation.ts'
import { CostlyAnswer, described, pageOf, type Scanned } from './list-bounds.ts'
import { listInput, type Named, pathInput, type ResourceFinder } from './resources.ts'

/** The most jobs that are counted in each state. The queues of a page share this limit. */
const jobsCountedMax = 100_000

export function queueOperations(context: ConsoleContext, resources: ResourceFinder) {
  const { system } = context
  const { member } = system.internals
  const kept = new CostlyAnswer<ReplacedJobs>()
  const shown = (queues: readonly QueueSurvey[]) =>
    withConditions(system, queues, (engine) =>
      kept.to(
        '',
        () => countReplacedJobs(engine),
        ({ readCount }) => readCount,
      ),
    )
  return {
    workQueues: query(listInput, async (input) => {
      const page = pageOf(await matchingQueues(context, resources, input), input.page)
      const jobsMax = Math.floor(jobsCountedMax / page.rows.length)
      const rows = await shown(await Promise.all(page.rows.map((queue) => surveyQueue(member, queue, jobsMax))))
      return await described(
        { ...page, rows },
        async (queue) => queue,
        ({ failed, state }) => failed > 0 || state === 'no workers',
      )
    }),
    workQueue: query(pathInput, async ({ path }) => {
      const resource = await resources.at(path, ['queue'])
      if (resource === undefined) return null
      return (await shown([await surveyQueue(member, { id: resource.id, path }, jobsCountedMax)]))[0] ?? null
    }),
  }
}

export async function matchingQueues(
  { system }: ConsoleContext,
  resources: ResourceFinder,
  { prefix, member }: { readonly prefix?: string | undefined; readonly member?: string | undefined },
): Promise<Scanned<Named>> {
  const queues = await resources.stored(queueTable, prefix)
  if (member === undefined) return queues
  const worker = system.members().find(({ address }) => memberOf(address) === member)
  if (worker === undefined) return { rows: [], isCut: false }
  const isServed = await queuesServedBy(system.internals.member.engine, worker.address)
  return { rows: queues.rows.filter(({ id }) => isServed(id)), isCut: queues.isCut }
}
