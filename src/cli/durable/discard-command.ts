/** `cardumen work discard`: ends the unfinished work that a copy has from its original. */
import { counted } from '../../admin/units.ts'
import { oneLine } from '../../base/safe-text.ts'
import type { DiscardedWork, Listed } from '../../system/discard.ts'
import { reviewDatabase } from '../../core/members/confirmed-database.ts'
import { type DiscardedKind, discardedKinds } from '../../core/members/discard-report.ts'
import { announceSystem } from '../shell/chosen-system.ts'
import { defineCommand, jsonOption, option } from '../shell/command.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinExisting } from '../shell/joined.ts'
import { ProgressBar } from '../shell/progress-bar.ts'
import { confirm } from '../shell/question.ts'
import { note, print } from '../shell/terminal.ts'

export interface DiscardReport {
  readonly isDone: boolean
  readonly discarded: DiscardedWork
  readonly kept: Readonly<Record<'schedules' | 'services', Listed>>
}

const titles: Readonly<Record<DiscardedKind, string>> = {
  runs: 'unfinished runs',
  programs: 'detached programs, sweeps and items',
  undos: 'runs that owe undos',
  handlers: 'failures that are due a handler',
  staged: 'staged starts and messages',
  schedules: 'schedules with missed instants',
  alarms: 'alarms',
  messages: 'unacknowledged messages of subscriptions',
}

export const discardCommand = defineCommand({
  name: 'discard',
  summary: "discard a copy's unfinished work, without undos or handlers",
  description:
    'Cancels all unfinished runs and detached programs without their code, and drops owed undos, due failure handlers, staged writes, missed instants, alarms and unacknowledged messages.\nSchedules and kept services stay. It needs "cardumen work pause", lists the work first, and asks. If it is interrupted, repeat it.',
  inputs: [
    option('--dry-run', 'only list the work; this needs no pause'),
    option('-y, --yes', 'do not ask'),
    jsonOption,
  ],
  examples: [
    ['cardumen work discard --dry-run', 'what has this copy taken from production?'],
    ['cardumen work discard', 'after "cardumen work pause", and before "cardumen work resume"'],
  ],
  exitCodes: '0 done, 1 work is not paused or you have not agreed, 2 wrong usage, 3 there is no system.',
  async run(options) {
    const { checkPaused, declaredWork, discardWork, totalOf } = await import('../../system/discard.ts')
    const isJson = options.json === true
    await announceSystem(options)
    await using system = await joinExisting(options)
    const { engine } = system.internals.member
    if (options.dryRun !== true) await checkPaused(engine)
    const found = await discardWork(system, { isDryRun: true })
    const report: DiscardReport = { isDone: false, discarded: found, kept: await declaredWork(engine) }
    for (const line of linesOf(report)) (isJson ? note : print)(line)
    if (options.dryRun === true) return print(isJson ? JSON.stringify(report) : 'Nothing was changed.')

    const standing = await reviewDatabase(engine)
    if (standing !== undefined && standing.original === undefined)
      note(`${standing.label} is the confirmed database, and may be the original.`)
    if (options.yes !== true)
      await confirm('Discard this work for good?').catch((error: unknown) => {
        if (isJson) print(JSON.stringify(report))
        throw error
      })
    using interruption = new Interruption()
    using bar = new ProgressBar('discarding', totalOf(found))
    const onProgress = (count: number): void => bar.advanceTo(Math.min(count, totalOf(found)))
    const { signal } = interruption
    const discarded = await discardWork(system, { signal, onProgress }).catch((error: unknown) => {
      if (!signal.aborted) throw error
    })
    bar.clear()
    if (discarded === undefined) {
      note('Only a part is discarded. Repeat the command before you resume work.')
      return interruption.exitCode
    }
    if (isJson) return print(JSON.stringify({ ...report, isDone: true, discarded }))
    print(`Discarded ${counted(totalOf(discarded), 'piece')} of work. "cardumen work resume" ends the pause.`)
  },
})

function linesOf({ discarded, kept }: DiscardReport): string[] {
  const line = (title: string, { count, examples }: Listed): string[] =>
    count === 0 ? [] : [oneLine(`${title}: ${count}, such as ${examples.join(', ')}`)]
  const section = (heading: string, lines: readonly string[]): string[] =>
    lines.length === 0 ? [] : [heading, ...lines.map((each) => `  ${each}`)]
  const work = discardedKinds.flatMap((kind) => line(titles[kind], discarded[kind]))
  return [
    ...(work.length === 0 ? ['There is no unfinished work.'] : []),
    ...section('This discards, without undos or handlers:', work),
    ...section('These stay, and make new work once it is resumed:', [
      ...line('schedules', kept.schedules),
      ...line('kept services', kept.services),
    ]),
  ]
}
