/** `cardumen database`: whether the database may be a copy, and whether its work is paused. */
import { confirmDatabase, copyText, reviewDatabase } from '../../core/members/confirmed-database.ts'
import { readWorkPause } from '../../core/members/work-pause.ts'
import { defineCommand, jsonOption, option } from '../shell/command.ts'
import { timeText } from '../shell/printed-facts.ts'
import { joinExisting } from '../shell/joined.ts'
import { print } from '../shell/terminal.ts'

export const databaseCommand = defineCommand({
  name: 'database',
  summary: 'show whether the database may be a copy; confirm it',
  description:
    'Shows whether the database may be a copy of another, and whether all work is paused.\nOn PostgreSQL, a copy or a restored dump does no work until you confirm it. After a failover, members work, and only warn.\nConfirming neither ends a pause of "cardumen work pause", nor lets a copy remove the objects of its original from a bucket.',
  inputs: [option('--confirm', 'settle that this database is meant to do the work'), jsonOption],
  examples: [
    ['cardumen database', 'before you start workers on a restored database'],
    ['cardumen database --confirm', 'after a restore or a failover, or once a copy is fit for staging'],
  ],
  async run(options) {
    const { bucketProblems } = await import('../../admin/problems/work-problems.ts')
    await using system = await joinExisting(options)
    const { engine } = system.internals.member
    if (options.confirm === true) await confirmDatabase(engine)
    const [standing, pausedSinceMs, [inherited]] = await Promise.all([
      reviewDatabase(engine),
      readWorkPause(engine),
      bucketProblems(system),
    ])
    const { original, isCopy = false } = standing ?? {}
    if (options.json === true) {
      const copy = { engine: standing?.label, mayBeCopy: original !== undefined, isCopy, original }
      const pause = { isPaused: pausedSinceMs !== undefined, pausedSinceMs }
      return print(JSON.stringify({ ...copy, ...pause, hasInheritedObjects: inherited !== undefined }))
    }
    if (standing === undefined) print('Only PostgreSQL can tell a copy from its original.')
    else if (original === undefined) print(`${standing.label} is meant to do the work.`)
    else print(`${copyText(standing)}\nIf it is meant to do the work, run "cardumen database --confirm".`)
    if (pausedSinceMs !== undefined)
      print(`All work is paused, since ${timeText(pausedSinceMs)}. "cardumen work resume" resumes it.`)
    else if (!isCopy) print('Work is not paused.')
    if (inherited !== undefined)
      print('It does not collect the objects of its original in the bucket. "cardumen status" says what to do.')
  },
})
