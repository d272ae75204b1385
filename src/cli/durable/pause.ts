/** `cardumen work pause` and `cardumen work resume`: the pause of all work. */
import { copyText, reviewDatabase } from '../../core/members/confirmed-database.ts'
import { pauseWork, resumeWork } from '../../core/members/work-pause.ts'
import { defineCommand, jsonOption } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'
import { note, print } from '../shell/terminal.ts'

export const pauseCommand = defineCommand({
  name: 'pause',
  summary: 'pause all work and schedules',
  description:
    'Begins no more runs, detached programs or copies of kept services, fires no schedule or alarm, and gives subscriptions no messages.\nSteps, programs and copies that are running continue, and new runs are stored. It needs no member, and also binds those that start later.',
  inputs: [jsonOption],
  examples: [['cardumen work pause', 'before you discard the work of a copy of the database']],
  async run(options) {
    await using system = await joinExisting(options)
    const isChanged = await pauseWork(system.internals.member)
    // Every member obeys the pause. `ignoredBy` stays for the scripts that read it.
    if (options.json === true) print(JSON.stringify({ isPaused: true, isChanged, ignoredBy: [] }))
    else print(isChanged ? 'All work is paused.' : 'All work was paused already.')
  },
})

export const resumeCommand = defineCommand({
  name: 'resume',
  summary: 'end the pause of all work',
  description:
    'Ends the pause of "cardumen work pause". Queues, schedules and subscriptions with a pause of their own stay paused.',
  inputs: [jsonOption],
  examples: [['cardumen work resume', 'let the work that has waited begin']],
  async run(options) {
    await using system = await joinExisting(options)
    const isChanged = await resumeWork(system.internals.member)
    if (options.json === true) print(JSON.stringify({ isPaused: false, isChanged }))
    else print(isChanged ? 'Work is resumed.' : 'Work was not paused.')
    const standing = await reviewDatabase(system.internals.member.engine)
    if (standing?.isCopy === true) note(`${copyText(standing)} "cardumen database --confirm" confirms it.`)
  },
})
