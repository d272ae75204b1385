/** Suite `durable`: work that outlives its process, on the SQLite engine, synced. */
import { inParts, type Suite } from '../harness/suite.ts'
import { measureOnEtcd } from './etcd.ts'
import { measureEvents } from './events.ts'
import { measureFunctions } from './functions.ts'
import { measureJobs, measureMillionJobs, measureWaitingJobs } from './jobs.ts'
import { measureLocks } from './locks.ts'
import { measureLogs } from './logs.ts'
import { measureObjects } from './objects.ts'
import { measureRounds } from './rounds.ts'
import { measureReplicas, measureTransactions } from './shared-objects.ts'
import { measureSleepers } from './sleepers.ts'
import { measureSpread } from './spread.ts'
import { measureStepSystem } from './step-system.ts'
import { measureStopped } from './stopped.ts'
import { measureTakeOver } from './take-over.ts'
import { measureTests } from './tests.ts'
import { measureTopics } from './topics.ts'

export const durableSuite: Suite = inParts(
  'durable',
  'durable functions, jobs, objects, locks and topics, beside DBOS, Restate and three queues',
  {
    functions: measureFunctions,
    jobs: measureJobs,
    'waiting-jobs': measureWaitingJobs,
    'million-jobs': measureMillionJobs,
    'take-over': measureTakeOver,
    objects: measureObjects,
    replicas: measureReplicas,
    transactions: measureTransactions,
    locks: measureLocks,
    topics: measureTopics,
    rounds: measureRounds,
    tests: measureTests,
    'step-system': measureStepSystem,
    events: measureEvents,
    logs: measureLogs,
    sleepers: measureSleepers,
    stopped: measureStopped,
    spread: measureSpread,
    etcd: measureOnEtcd,
  },
)
