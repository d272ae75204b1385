/**
 * `cardumen status`: shows the members and their state; with `--watch`, repeatedly.
 *
 * The data comes from the members themselves (`member-reports.ts`); this command prints it as a table or as JSON.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { System } from '../../services/system.ts'
import { type CommandDefinition, option, type StandardOptions, timeOption } from '../command.ts'
import { exitCode } from '../exit-code.ts'
import { Interruption } from '../interruption.ts'
import { absent, joinExisting, membersOf } from '../joined.ts'
import type { MemberReport } from '../member-reports.ts'
import { Screen } from '../screen.ts'
import { type Column, tableOf } from '../table.ts'
import { print, styled } from '../terminal.ts'
import { duration, size } from '../units.ts'

interface Options extends StandardOptions {
  readonly watch?: boolean
  readonly interval: number
}

const intervalMsMin = 100

export const statusCommand: CommandDefinition = {
  name: 'status',
  summary: 'show the members and their state',
  description: 'Shows the members of the system. One that does not answer is shown as unresponsive.',
  inputs: [
    option('--json', 'print JSON (with --watch, one line per update)'),
    option('-w, --watch', 'update the table until Ctrl-C'),
    timeOption('--interval <time>', 'time between two updates with --watch', 1_000),
  ],
  examples: [
    ['cardumen status', 'a table'],
    ['cardumen status --watch', 'a table that stays up to date'],
    ['cardumen status --json | jq .members[].pid', 'process ids for a script'],
  ],
  async run(options: Options) {
    await using system = await joinExisting(options)
    // Awaited here, because the system must stay open until then.
    if (options.watch === true) return await watch(system, options)
    const { reportsOf } = await import('../member-reports.ts')
    const reports = await reportsOf(system)
    if (reports.length === 0 && membersOf(system).length === 0) throw absent(system.stateFolder)
    show(system, reports, options)
    return exitCode.ok
  },
}

async function watch(system: System, options: Options): Promise<number> {
  const { reportsOf } = await import('../member-reports.ts')
  using interruption = new Interruption()
  using screen = new Screen()
  let reports: readonly MemberReport[] = []
  while (!interruption.signal.aborted) {
    reports = await reportsOf(system, reports)
    if (options.json === true) show(system, reports, options)
    else screen.draw(textOf(system, reports))
    await delay(Math.max(intervalMsMin, options.interval), undefined, { signal: interruption.signal }).catch(
      () => undefined,
    )
  }
  return interruption.exitCode
}

function show(system: System, members: readonly MemberReport[], { json }: Options): void {
  if (json === true) print(JSON.stringify({ stateFolder: system.stateFolder, members }))
  else print(textOf(system, members))
}

function textOf(system: System, reports: readonly MemberReport[]): string {
  const table = reports.length === 0 ? 'No members are running.' : tableOf(columns, reports)
  const lines = [table, ...reports.flatMap(refusalsOf)]
  return `${lines.join('\n')}\n${styled('dim', `state folder ${system.stateFolder}`)}`
}

/** Lists only members that have refused something. */
function refusalsOf({ name, refusals }: MemberReport): string[] {
  if (refusals === undefined || refusals.total === 0) return []
  const reasons = Object.entries(refusals.byReason).map(([reason, count]) => `${count} ${reason}`)
  const [most] = refusals.peers
  const who = most === undefined ? '' : `; most from ${most.peer} (${most.refused})`
  return [styled('yellow', `${name} has refused ${reasons.join(', ')}${who}`)]
}

const columns: readonly Column<MemberReport>[] = [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'PID', align: 'right', cell: ({ pid }) => String(pid) },
  {
    title: 'STATE',
    cell: ({ state }) => styled(state === 'live' ? 'green' : state === 'starting' ? 'yellow' : 'red', state),
  },
  { title: 'UP', align: 'right', cell: ({ upMs }) => figure(upMs, duration) },
  { title: 'MEMORY', align: 'right', cell: ({ residentBytes }) => figure(residentBytes, size) },
  { title: 'CPU', align: 'right', cell: ({ cpuPercent }) => figure(cpuPercent, (share) => `${Math.round(share)} %`) },
  { title: 'CALLS', align: 'right', cell: ({ callsInFlight }) => figure(callsInFlight, String) },
  { title: 'SERVICES', cell: ({ services, detail }) => detail ?? services.join(', ') },
]

function figure(value: number | undefined, textOf: (value: number) => string): string {
  return value === undefined ? '-' : textOf(value)
}
