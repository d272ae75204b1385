/** Questions in the words of the users of other tools. They and their right pages are model-labelled. */

/** Each query, with the ends of the paths of the pages that answer it. */
export type Queries = Readonly<Record<string, readonly string[]>>

/** Headings, the index and the synonyms were tuned for these. */
export const tunedQuestions: Queries = {
  // BullMQ, pg-boss, Sidekiq and Celery
  'prevent duplicate jobs': ['durable/runs'],
  'delay a job': ['durable/queues'],
  'why is my job not running': ['operations/problems', 'durable/runs'],
  'delete old jobs': ['durable/runs', 'durable/queues'],
  'reset local data': ['operations/sqlite', 'join-a-system'],
  'stalled jobs': ['durable/bad-jobs', 'durable/queues'],
  'get job status by id': ['durable/runs'],
  'report job progress': ['durable/events'],
  'process jobs in order fifo': ['durable/queues'],
  'add jobs in bulk': ['durable/queues'],
  'stop a running job': ['durable/cancel'],
  'requeue all failed jobs': ['durable/retry'],
  'run workers in a separate process': ['functions-by-name'],
  'enqueue a job after the transaction commits': ['database-transactions', 'recipes/outbox'],
  // Temporal and DBOS
  'terminate a workflow': ['durable/cancel'],
  'reset a workflow to an earlier step': ['durable/retry'],
  'compensate when an activity fails': ['durable/undo', 'recipes/saga'],
  'activity retry policy': ['durable/durable-functions'],
  'nondeterminism error after a deploy': ['deploying-your-code'],
  'workflow id reuse policy': ['durable/runs'],
  'signal with start': ['durable/messages'],
  'search attributes': ['durable/runs'],
  'workflow history too long': ['durable/durable-functions'],
  'interceptors and context propagation': ['durable/middleware'],
  // Inngest and Trigger.dev
  'wait for an event with a timeout': ['durable/messages'],
  'limit concurrency per user': ['tenant-limits', 'durable/queues'],
  'get notified when a function fails': ['durable/failures'],
  'invoke another function and get its result': ['durable/durable-functions'],
  'trigger a function manually from the dashboard': ['start-a-run'],
  'sleep until a date': ['durable/durable-functions'],
  'backfill missed cron runs': ['durable/schedules'],
  // Slurm, HTCondor and GNU parallel
  'submit a job array': ['compute/sweeps'],
  'submit a batch job and log out': ['detached-programs'],
  'request a gpu': ['processor-pool'],
  'mpirun on several nodes': ['mpi-and-snakemake'],
  'drain a node for maintenance': ['run-in-production'],
  'fair share between users': ['processor-pool'],
  'add a node to the cluster': ['three-machines', 'operations/etcd'],
  'interactive shell on a compute node': ['compute/exec'],
  'shared filesystem like nfs': ['files/mount'],
}

/** Written after that tuning. Do not tune for them: they show how the search does on questions that are new to it. */
export const untunedQuestions: Queries = {
  'job ran twice': ['durable/queues', 'durable/durable-functions', 'durable/rules', 'durable/runs'],
  'obliterate a queue': ['durable/queues'],
  'promote a delayed job': ['durable/runs'],
  'default job options': ['durable/queues'],
  'finish active jobs on sigterm': ['operations/platforms', 'join-a-system'],
  'non cancellable scope': ['durable/cancel', 'durable/durable-functions'],
  'time skipping test environment': ['durable/testing'],
  'resume a failed workflow': ['durable/retry'],
  'complete an activity asynchronously with a task token': ['durable/messages', 'recipes/webhook'],
  'stream realtime updates to the browser': ['durable/events'],
  'step output too large': ['large-values', 'reference/limits'],
  'redirect job stdout to a file': ['detached-programs'],
  'set a walltime limit': ['compute/exec', 'detached-programs', 'compute/sweeps'],
  'checkpoint and restart after a node failure': ['detached-programs'],
  'use idle desktops at night': ['idle-machines'],
}
