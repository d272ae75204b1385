/** `cardumen work`: the commands for work that outlives its process. */
import type { CommandDefinition } from '../shell/command.ts'
import { leadersCommand, locksCommand } from '../coordination/locks-command.ts'
import { checkCommand } from './work-check-command.ts'
import { journalsCommand } from './journals-command.ts'
import { damagedCommand } from './damaged.ts'
import { discardCommand } from './discard-command.ts'
import { eraseCommand } from './erase-command.ts'
import { moveCommand } from './move.ts'
import { objectsCommand } from './objects-command.ts'
import { pauseCommand, resumeCommand } from './pause.ts'
import { queuesCommand } from './queues-command.ts'
import { releasesCommand } from './releases-command.ts'
import { runsCommand } from './runs-command.ts'
import { schedulesCommand } from './schedules-command.ts'
import { sendCommand } from './send.ts'
import { stagedCommand } from './staged.ts'
import { rerunCommand, startCommand } from './start-command.ts'
import { topicsCommand } from '../coordination/topics-command.ts'
import { tuplesCommand } from '../coordination/tuples-command.ts'
import { undosCommand } from './undos-command.ts'
import { viewsCommand } from './views-command.ts'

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
  parts: [
    runsCommand,
    startCommand,
    rerunCommand,
    sendCommand,
    undosCommand,
    eraseCommand,
    objectsCommand,
    queuesCommand,
    schedulesCommand,
    pauseCommand,
    resumeCommand,
    discardCommand,
    topicsCommand,
    tuplesCommand,
    locksCommand,
    leadersCommand,
    releasesCommand,
    moveCommand,
    checkCommand,
    journalsCommand,
    stagedCommand,
    damagedCommand,
    viewsCommand,
  ],
}
