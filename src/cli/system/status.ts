/**
 * `cardumen status`: shows the members and their state; with `--watch`, repeatedly.
 *
 * The data comes from the members themselves (`member-reports.ts`); this command prints it as a table or as JSON.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { hiddenFields } from '../../admin/hiding.ts'
import { membersOf, olderMembersOf } from '../../admin/shown-members.ts'
import { recoverWith, restated } from '../../base/cardumen-error.ts'
import { cardumenVersion } from '../../base/version.ts'
import type { HostReport } from '../../core/node/hosts/host-rows.ts'
import { isHostFolder, postgresAddressOf, stateFolderOf } from '../../core/node/local/state-folder.ts'
import type { System } from '../../system/system.ts'
import type { EngineFacts } from '../../admin/problems/engine-problems.ts'
import type { Outage } from './postgres-outage.ts'
import { defineCommand, option, type StandardOptions, timeOption } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { Interruption } from '../shell/interruption.ts'
import { absent, joinUnlessFull, openExisting, withoutMembers } from '../shell/joined.ts'
import type { MemberReport } from '../../admin/member-reports.ts'
import {
  headingOf,
  isAboutEngine,
  type Problem,
  problem,
  type ProblemKind,
} from '../../admin/problems/system-problem.ts'
import { withPlace } from './with-place.ts'
import { Screen } from '../shell/screen.ts'
import { type Column, tableOf, wrapped } from '../shell/table.ts'
import { note, print, styled, terminalWidth } from '../shell/terminal.ts'
import { counted, duration, size } from '../../admin/units.ts'
import { visible } from '../../base/safe-text.ts'
import { offsetText } from '../../admin/clock-offset.ts'

interface Options extends StandardOptions {
  readonly watch?: boolean
  readonly check?: boolean
  readonly dueOnly?: boolean
  readonly interval: number
}

interface Status {
  readonly stateFolder: string
  /** The URL of a system in PostgreSQL, without its password. */
  readonly engine?: string
  /** Left out on one machine. */
  readonly hosts?: readonly HostReport[]
  readonly members: readonly MemberReport[]
  /** The members, mounts and commands of an earlier release. Left out if there are none. */
  readonly olderMembers?: readonly string[]
  /** Set if `hosts` and `members` are empty only because PostgreSQL does not let them be read. */
  readonly isUnread?: true
  /** Only for PostgreSQL, while it answers. */
  readonly server?: { readonly version: string; readonly sizeBytes: number }
  readonly problems: readonly Problem[]
  /** The problems of etcd or PostgreSQL, as sentences. */
  readonly warnings?: readonly string[]
  /** The shared store of files and large values, if the system has one. */
  readonly contents?: string
  /** The queues whose workers have claimed jobs ahead. Left out if there are none. */
  readonly holding?: readonly { readonly path: string; readonly running: number; readonly held: number }[]
}

type Look = (earlier?: Status) => Promise<Status>

const intervalMsMin = 100
const relayedShownMax = 10
const problemsShownMax = 20
/**
 * `--check` passes with these. A sound program may borrow a tuple any number of times, and a sound host may get several bad
 * items in a row. Neither an early warning of space nor a failover must fail a probe.
 */
const passingKinds: readonly ProblemKind[] = [
  'tuples-returning',
  'host-failing',
  'files-space',
  'database-unconfirmed',
  'objects-inherited',
]

export const statusCommand = defineCommand({
  name: 'status',
  summary: 'show the problems of the system, and its members',
  description:
    'Shows the members of the system, and then its problems: each with since when, why, and what to do.\nOn several machines, members are grouped by site and host, and it says which links pass through the database.\nIt also works when the engine is out of space. With PostgreSQL, it shows the size, and says why if the server takes no commits.',
  inputs: [
    option('--check', 'exit with 1 if there is a problem').conflicts('watch'),
    option('--due-only', 'do not report a missing worker for work that is not due yet'),
    option('--json', 'print JSON (with --watch, one line per update)'),
    option('-w, --watch', 'update the table until Ctrl-C'),
    timeOption('--interval <time>', 'time between two updates with --watch', 1_000),
  ],
  examples: [
    ['cardumen status', 'a table'],
    ['cardumen status --check', 'for a monitor, or after a deployment'],
    ['cardumen status --check --due-only', 'where workers run only at times'],
    ['cardumen status --watch', 'a table that stays up to date'],
    ['cardumen status --json | jq .members[].pid', 'process ids for a script'],
  ],
  exitCodes:
    '0 done, 1 if the engine cannot be read, or with --check if there is a problem, 2 wrong usage, 3 nothing is running.',
  async run(options) {
    const url = postgresAddressOf(options)
    await using stack = new AsyncDisposableStack()
    let system: System | undefined
    let outage: Outage | undefined
    let lookAtSystem: Look | undefined
    // With --watch, each update tries to join until one succeeds.
    const joinAndLook: Look = async (earlier) => {
      if (lookAtSystem !== undefined) return await lookAtSystem(earlier)
      const found =
        url === undefined
          ? { system: await joinUnlessFull(options) }
          : await (await import('./postgres-outage.ts')).joinOrExplain(url, options)
      if (!('system' in found)) {
        outage = found
        return await statusOfOutage(outage, options)
      }
      system = stack.use(found.system)
      lookAtSystem = await openLook(system, options, stack)
      return await lookAtSystem()
    }
    const look: Look = async (earlier) =>
      (await joinAndLook(earlier).catch(recoverWith(undefined, 'state-older'))) ??
      (await statusOfEarlierSystem(options))
    // Awaited here, because the system must stay open until the watch ends.
    if (options.watch === true) return await watch(look, options)
    const status = await look()
    if (outage?.error !== undefined) {
      if (options.json === true) print(JSON.stringify(status))
      throw outage.error
    }
    const hasProblem = status.problems.some(({ kind }) => !passingKinds.includes(kind))
    const hasFailed = (options.check === true && hasProblem) || status.isUnread === true
    const isEarlier = status.problems.some(({ kind }) => kind === 'state-older')
    const isAlone = status.members.length === 0 && (system === undefined ? isEarlier : membersOf(system).length === 0)
    if (isAlone && status.hosts === undefined && !hasFailed) {
      for (const line of options.json === true ? [] : problemLines(status.problems)) note(line)
      if (system !== undefined) throw withoutMembers(system)
      throw restated(absent(status.stateFolder), {
        hint: 'Take a backup. Then start your programs, and the daemons with "cardumen up --as-before".',
      })
    }
    print(options.json === true ? JSON.stringify(status) : textOf(status))
    return hasFailed ? exitCode.failed : exitCode.ok
  },
})

/** @param system - undefined if etcd is too full to join. */
async function openLook(system: System | undefined, options: Options, stack: AsyncDisposableStack): Promise<Look> {
  const stateFolder = stateFolderOf(options)
  const { reportsOf, storedReportsOf } = await import('../../admin/member-reports.ts')
  const { Surveyor } = await import('../../admin/problems/problem-survey.ts')
  const engine = system?.internals.member.engine ?? stack.use(await openExisting(options))
  const surveyor = stack.use(new Surveyor(stateFolder, system, { isDueOnly: options.dueOnly }))
  const store = (await system?.internals.contents.currentStore()) ?? 'disks'
  const places = { stateFolder, ...(store !== 'disks' && { contents: store }) }
  return async (earlier) => {
    const asked =
      system === undefined
        ? storedReportsOf(engine, 'not asked, since the engine is full')
        : reportsOf(system, earlier?.members)
    const [members, { problems: found, engine: facts, queues }] = await Promise.all([asked, surveyor.survey(asked)])
    const problems = found.map((each) => withPlace(each, options))
    const holding = queues.flatMap(({ path, running, held }) => (held === undefined ? [] : { path, running, held }))
    const olderMembers = system === undefined ? [] : olderMembersOf(system)
    const common = {
      ...places,
      ...(holding.length > 0 && { holding }),
      ...(olderMembers.length > 0 && { olderMembers }),
    }
    if (!isHostFolder(stateFolder)) return { ...common, members, problems }
    if (system?.internals.member.endError !== undefined) throw system.internals.member.endError
    const { hostReports } = await import('../../core/node/hosts/host-rows.ts')
    // While the engine is away, the members still answer.
    const isAway =
      facts?.kind === 'postgres' && problems.some(({ kind, severity }) => isAboutEngine(kind) && severity === 'error')
    const hosts = isAway
      ? (earlier?.hosts ?? [])
      : await hostReports(engine, members).catch((error: unknown) => earlier?.hosts ?? Promise.reject(error))
    return { ...common, hosts, members, problems, ...(await engineFieldsOf(options, problems, facts)) }
  }
}

async function statusOfEarlierSystem(options: Options): Promise<Status> {
  const { storedReportsOf } = await import('../../admin/member-reports.ts')
  const { earlierMembersOf, placeOf } = await import('../../system/node/conversion/earlier-system.ts')
  const members = await storedReportsOf(await earlierMembersOf(placeOf(options)), 'runs an earlier release')
  const why = 'An earlier release has stored it. This release converts it when no earlier member is running.'
  const problems = [problem('state-older', { subject: 'system', sinceMs: Date.now(), why })]
  const stateFolder = stateFolderOf(options)
  const hosts = isHostFolder(stateFolder) && { hosts: [] }
  return { stateFolder, ...hosts, members, problems, ...(await engineFieldsOf(options, [])) }
}

async function statusOfOutage({ problems: found, report, stored }: Outage, options: Options): Promise<Status> {
  const { spoolProblems } = await import('../../admin/problems/mounts.ts')
  const problems = [...found, ...spoolProblems(stateFolderOf(options))].map((each) => withPlace(each, options))
  return {
    stateFolder: stateFolderOf(options),
    ...(stored ?? { hosts: [], members: [], isUnread: true }),
    problems,
    ...(await engineFieldsOf(options, problems, report?.isReadable === true ? report : undefined)),
  }
}

async function engineFieldsOf(
  options: Options,
  problems: readonly Problem[],
  { version, sizeBytes }: Pick<EngineFacts, 'version' | 'sizeBytes'> = {},
): Promise<Pick<Status, 'engine' | 'server' | 'warnings'>> {
  const url = postgresAddressOf(options)
  const label =
    url && (await import('../../engines/postgres/connection/postgres-address.ts')).parsePostgresAddress(url).label
  const warnings = problems.flatMap(({ kind, why, next }) => (isAboutEngine(kind) ? `${why} ${next}` : []))
  return {
    ...(label && { engine: label }),
    ...(label && version !== undefined && sizeBytes !== undefined && { server: { version, sizeBytes } }),
    ...(warnings.length > 0 && { warnings }),
  }
}

async function watch(look: Look, options: Options): Promise<number> {
  using interruption = new Interruption()
  using screen = new Screen()
  let status: Status | undefined
  while (!interruption.signal.aborted) {
    status = await look(status)
    if (options.json === true) print(JSON.stringify(status))
    else screen.draw(textOf(status))
    await delay(Math.max(intervalMsMin, options.interval), undefined, { signal: interruption.signal }).catch(
      () => undefined,
    )
  }
  return interruption.exitCode
}

function textOf(status: Status): string {
  const { stateFolder, engine, server, contents, hosts, members, isUnread, problems, holding = [] } = status
  const table = hosts === undefined || hosts.length === 0 ? membersText(members) : hostsText(hosts, members)
  const lines = [
    isUnread === true ? 'The members cannot be listed.' : table,
    ...(status.olderMembers === undefined
      ? []
      : [visible(`Not yet upgraded to Cardumen ${cardumenVersion}: ${status.olderMembers.join(', ')}`)]),
    ...members.flatMap(refusalsOf),
    ...(engine === undefined ? [] : linksText(members)),
    ...holding.map(({ path, running, held }) => `${visible(path)}: ${counted(running, 'job')} running, ${held} held`),
    ...problemLines(problems),
    ...(server === undefined
      ? []
      : [styled('dim', `PostgreSQL ${server.version}, in which the system takes ${size(server.sizeBytes)}`)]),
    ...(contents === undefined
      ? []
      : [styled('dim', `contents in ${contents === 'database' ? 'the database' : contents}`)]),
  ]
  return `${lines.join('\n')}\n${styled('dim', engine === undefined ? `state folder ${stateFolder}` : `engine ${engine}`)}`
}

/** Commands are not wrapped, so that they can be copied. */
function problemLines(problems: readonly Problem[]): string[] {
  if (problems.length === 0) return []
  const indented = (text: string): string => `  ${wrapped(text, terminalWidth() - 2, '  ')}`
  const lines = problems
    .slice(0, problemsShownMax)
    .flatMap((each) => [
      `\n${styled(each.severity === 'error' ? 'red' : 'yellow', `${each.severity}:`)} ${visible(headingOf(each))}`,
      ...[hiddenFields().inText(each.why), each.next].map((text) => indented(visible(text.replaceAll(/\s+/g, ' ')))),
      ...each.commands.map((command) => `    ${styled('cyan', visible(command))}`),
    ])
  const rest = problems.length - problemsShownMax
  return [...lines, rest > 0 ? `\n--json lists ${counted(rest, 'more problem')}.\n` : '']
}

function membersText(reports: readonly MemberReport[], width = terminalWidth()): string {
  const hasReleases = reports.some(({ release }) => release !== undefined)
  const hasClocks = reports.some(({ clock }) => clock !== undefined)
  const shown = columns.filter(({ title }) => (hasReleases || title !== 'RELEASE') && (hasClocks || title !== 'CLOCK'))
  return reports.length === 0 ? 'No members are running.' : tableOf(shown, reports, { width })
}

/** `hosts` is sorted by site, and those without one come first. */
function hostsText(hosts: readonly HostReport[], reports: readonly MemberReport[]): string {
  const lines: string[] = []
  for (const [site, ofSite] of Map.groupBy(hosts, (host) => host.site)) {
    if (site !== undefined) lines.push(styled('bold', `site ${site}`))
    const margin = site === undefined ? '' : '  '
    for (const { name, address, state, isUnenrolled, hasAgent, drain, lending } of ofSite) {
      const up = hasAgent || isUnenrolled === true ? styled('green', 'up') : styled('yellow', 'no agent')
      const drained = [drain, lending]
        .map((mark) => (mark ? `, ${styled('yellow', mark.replace('-', ' '))}` : ''))
        .join('')
      lines.push(
        `${margin}${styled('bold', `host ${name}`)}  ${address}  ${state === 'up' ? up : styled('red', state)}${drained}`,
      )
      const members = reports.filter((report) => report.host === name)
      if (state === 'up')
        lines.push(membersText(members, terminalWidth() - margin.length - 2).replaceAll(/^/gm, `${margin}  `))
    }
  }
  return lines.join('\n')
}

/** A link is open from its first use until it has been idle for a minute. */
function linksText(reports: readonly MemberReport[]): string[] {
  const links = reports.flatMap(({ name, links: own = [] }) =>
    own.map(({ to, isDirect }) => ({ isDirect, pair: [name, to].toSorted().join(' and ') })),
  )
  const relayed = new Set(links.filter(({ isDirect }) => !isDirect).map(({ pair }) => pair))
  const direct = new Set(links.map(({ pair }) => pair)).difference(relayed)
  if (links.length === 0) return []
  return [
    `Links between hosts: ${direct.size} direct, ${relayed.size} through the database.`,
    ...[...relayed]
      .slice(0, relayedShownMax)
      .map((pair) => styled('yellow', `${pair} cannot dial each other, so the database carries their link.`)),
    ...(relayed.size > relayedShownMax ? ['--json lists the others.'] : []),
  ]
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
  { title: 'CLOCK', align: 'right', cell: ({ clock }) => (clock === undefined ? '-' : offsetText(clock)) },
  { title: 'RELEASE', cell: ({ release = '-' }) => visible(release) },
  { title: 'SERVICES', cell: ({ services, detail }) => detail ?? services.join(', ') },
]

function figure(value: number | undefined, textOf: (value: number) => string): string {
  return value === undefined ? '-' : textOf(value)
}
