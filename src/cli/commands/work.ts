/** `cardumen work`: the commands for work that outlives its process. */
import type { CommandDefinition } from '../command.ts'
import { leadersCommand, locksCommand } from './work-locks.ts'
import { objectsCommand } from './work-objects.ts'
import { queuesCommand } from './work-queues.ts'
import { runsCommand } from './work-runs.ts'
import { schedulesCommand } from './work-schedules.ts'
import { topicsCommand } from './work-topics.ts'

export const workCommand: CommandDefinition = {
  name: 'work',
  summary: 'show durable runs, locks and leaders',
  description: 'Shows and steers the work that outlives its process.',
  examples: [
    ['cardumen work runs', 'list the runs of durable functions'],
    ['cardumen work queues', 'how many jobs wait, run and have failed'],
    ['cardumen work locks', 'who holds which lock'],
    ['cardumen work leaders', 'who leads what'],
  ],
  parts: [runsCommand, objectsCommand, queuesCommand, schedulesCommand, topicsCommand, locksCommand, leadersCommand],
}
