/** Suite `postgres`: the engine on one PostgreSQL server with its default durability, beside its peers on the same server. */
import { inParts, type Suite } from '../harness/suite.ts'
import { measureCommit } from './commit.ts'
import { measureCrowd } from './crowd.ts'
import { measureFunctions } from './functions.ts'
import { measureIdle } from './idle.ts'
import { measureIdleQueues } from './idle-queues.ts'
import { measureJobs } from './jobs.ts'
import { measureMembers } from './members.ts'
import { measureShortLife } from './short-life.ts'
import { measureSqlStarts } from './sql-starts.ts'
import { measureTrips } from './trips.ts'
import { measureWorkOff } from './work-off.ts'
import { measureLoneWorkflows } from './workflows/lone.ts'
import { measureWorkflows } from './workflows/measure.ts'

export const postgresSuite: Suite = inParts(
  'postgres',
  'durable functions on PostgreSQL beside DBOS and Restate, jobs beside three queues, and thirty members',
  {
    functions: measureFunctions,
    jobs: measureJobs,
    workflows: measureWorkflows,
    'lone-workflows': measureLoneWorkflows,
    members: measureMembers,
    commit: measureCommit,
    trips: measureTrips,
    'sql-starts': measureSqlStarts,
    crowd: measureCrowd,
    idle: measureIdle,
    'idle-queues': measureIdleQueues,
    'work-off': measureWorkOff,
    'short-life': measureShortLife,
  },
)
