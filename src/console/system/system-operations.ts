/** The operations of the view System: an overview of hosts, members and departures, and the ways to end a member. */
import process from 'node:process'
import { membersOf } from '../../admin/shown-members.ts'
import type { Problem } from '../../admin/problems/system-problem.ts'
import { Surveyor } from '../../admin/problems/problem-survey.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { memberOf } from '../../base/identifiers.ts'
import { type MemberReport, reportsOf } from '../../admin/member-reports.ts'
import { isCommand, isDaemon } from '../../kernel/member-role.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import { objectOf, oneOf, text, wholeNumber } from '../../kernel/schemas.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { ownHostOf, runningDaemons } from '../../core/node/local/daemon-records.ts'
import { signalMemberProcess } from '../../system/node/daemons/member-signals.ts'
import { hasSignals } from '../../core/node/local/windows-signals.ts'
import type { SignalName } from '../../platform/processes.ts'
import { type HostReport, hostReports } from '../../core/node/hosts/host-rows.ts'
import { isHostFolder } from '../../core/node/local/state-folder.ts'
import { MemberService, memberServiceName } from '../../core/members/status/interface.ts'
import { Run } from '../../compute/interface.ts'
import { runName } from '../../work/model/module-code.ts'
import type { System } from '../../system/system.ts'
import { change, type ConsoleContext, query } from '../console-operation.ts'
import { type Departure, Departures } from './departures.ts'
import { type Holding, readHoldings } from './owned-by-members.ts'

const problemsSentMax = 200
/** Pages that ask within this time share one survey of problems. A slow survey is shared for longer. */
const sharedMsMin = 1_000
const sharedMsPerMs = 4
const sharedMsMax = 5_000

export interface ShownMember extends MemberReport {
  /** False for a daemon that is still starting, or has lost its lease. Another process may have its name. */
  readonly isMember: boolean
  /** Jobs that wait or run on it, if it offers to run any. */
  readonly jobs: number | undefined
  readonly holds: Partial<Record<Holding['kind'], number>>
  /** Only processes of the console's host can be stopped. The console's own cannot even be killed. */
  readonly location: 'own' | 'here' | 'elsewhere'
  /** False on another host, and on Windows. */
  readonly canSuspend: boolean
}

export interface Overview {
  /** Undefined on one machine. */
  readonly hosts: readonly HostReport[] | undefined
  readonly members: readonly ShownMember[]
  /** Whether members hold more than was counted. */
  readonly isCut: boolean
  readonly departures: readonly Departure[]
  /** The engine did not answer, so all but the members' own figures are from an earlier overview. */
  readonly isEngineAway: boolean
}

/** With the process id, a dialog that was left open cannot hit a later member of the same name. */
const target = { name: text(256), pid: wholeNumber() }
const answerMsMax = 1_500
const engineMsMax = 2_000
/** Pages that ask within this time share one overview. */
const pollMs = 400

type Stored = Pick<Overview, 'hosts' | 'isCut' | 'departures'> & { readonly holdings: readonly Holding[] }

export function systemOperations(context: ConsoleContext) {
  const { system, signal } = context
  const { engine } = system.internals.member
  const departures = new Departures(engine)
  const stopListening = system.onMemberLeft((entry) => {
    if (!isCommand(entry)) departures.onLeft(entry)
  })
  signal.addEventListener('abort', stopListening)
  let reports: readonly MemberReport[] = []
  let stored: Stored = { hosts: undefined, holdings: [], isCut: false, departures: [] }
  let reading: Promise<boolean> | undefined
  let looking: Promise<Overview> | undefined

  async function readEngine(): Promise<boolean> {
    try {
      const held = await readHoldings(engine)
      departures.onLook(held.holdings)
      const hosts = isHostFolder(system.stateFolder) ? await hostReports(engine, membersOf(system)) : undefined
      stored = { ...held, hosts, departures: await departures.list() }
      return true
    } catch (error) {
      if (!isCardumenError(error)) throw error
      return false
    } finally {
      reading = undefined
    }
  }

  /** Waits only briefly for the engine, since the members still answer while it is unavailable. */
  async function isEngineRead(): Promise<boolean> {
    reading ??= readEngine()
    const read = reading
    return (await settlesWithin(system.clock, engineMsMax, read)) && (await read)
  }

  async function look(): Promise<Overview> {
    const [now, jobs, isRead] = await Promise.all([reportsOf(system, reports), jobsOf(system), isEngineRead()])
    reports = now
    const { holdings, ...rest } = stored
    const byMember = Map.groupBy(holdings, ({ holder }): string => memberOf(holder))
    const pids = new Map<string, number>(membersOf(system).map(({ id, pid }) => [id, pid]))
    const members = now.map((report): ShownMember => {
      const holds: ShownMember['holds'] = {}
      const location = locationOf(system, report)
      const shown = { ...report, holds, location, canSuspend: hasSignals && location === 'here' }
      if (pids.get(report.name) !== report.pid) return { ...shown, isMember: false, jobs: undefined }
      for (const { kind } of byMember.get(report.name) ?? []) holds[kind] = (holds[kind] ?? 0) + 1
      return { ...shown, isMember: true, jobs: jobs.get(report.name) }
    })
    return { ...rest, members, isEngineAway: !isRead }
  }

  return {
    ...problemOperations(context),
    overview: query(objectOf({}), () => {
      looking ??= look().finally(() => setTimeout(() => (looking = undefined), pollMs).unref())
      return looking
    }),

    signalMember: change(objectOf({ ...target, signal: oneOf('SIGKILL', 'SIGSTOP', 'SIGCONT') }), async (input) => {
      if (input.signal === 'SIGKILL') await isEngineRead()
      await signalMember(system, input)
    }),

    drainMember: change(objectOf(target), async (input) => {
      await isEngineRead()
      const entry = entryOf(system, input) ?? gone(input.name)
      if (locationOf(system, entry) === 'own') refuseOwn(input.name)
      // A repeated call could reach a successor.
      const options = { timeoutMs: 2 * answerMsMax, semantics: 'at-most-once' } as const
      await system.open(MemberService, memberServiceName(entry.id)).stop(undefined, options)
    }),
  }
}

async function jobsOf(system: System): Promise<ReadonlyMap<string, number | undefined>> {
  const asked = system.internals.member.servers(runName).map(async ({ address, capability }) => {
    const asking = system.open(Run, capability).load(undefined, { timeoutMs: answerMsMax, semantics: 'at-most-once' })
    return [memberOf(address), (await asking.catch(() => undefined))?.unfinished] as const
  })
  return new Map(await Promise.all(asked))
}

/** Containers can share a state folder without being enrolled, and have process numbers of their own. */
function locationOf(
  system: System,
  member: Pick<MemberEntry, 'host' | 'pid' | 'isInOtherContainer'>,
): ShownMember['location'] {
  if (member.host !== ownHostOf(system) || member.isInOtherContainer === true) return 'elsewhere'
  return member.pid === process.pid ? 'own' : 'here'
}

interface Target {
  readonly name: string
  readonly pid: number
}

function entryOf(system: System, { name, pid }: Target): MemberEntry | undefined {
  return membersOf(system).find((entry) => entry.id === name && entry.pid === pid)
}

async function signalMember(system: System, wanted: Target & { readonly signal: SignalName }): Promise<void> {
  const { name, pid, signal } = wanted
  const entry = entryOf(system, wanted)
  // A daemon that was stopped for longer than its lease is no longer a member, but its process exists.
  const isStray = (): boolean =>
    runningDaemons(system.stateFolder).some((each) => each.name === name && each.pid === pid)
  if (entry === undefined && !isStray()) gone(name)
  const location = entry === undefined ? 'here' : locationOf(system, entry)
  if (location === 'own') refuseOwn(name)
  if (entry === undefined || location === 'here') return await signalMemberProcess(system, name, pid, signal)
  if (signal !== 'SIGKILL')
    throw new CardumenError('option-invalid', `${name} is on ${entry.host}; only a console there can send ${signal}.`)
  await killElsewhere(system, entry)
}

/** Asks another member on the victim's host if there is one, because a member that must be killed may not answer. */
async function killElsewhere(system: System, victim: MemberEntry): Promise<void> {
  // A program is listed under its person, but runs as the user of its host's daemons.
  const isNeighbour = ({ host, user, role, tags, state, address }: MemberEntry): boolean =>
    host === victim.host &&
    (user === victim.user || isDaemon({ role, tags })) &&
    state === 'live' &&
    address !== victim.address
  // Containers may have the same host name.
  const candidates = membersOf(system).filter((entry) => entry.isInOtherContainer === victim.isInOtherContainer)
  const asked = candidates.find(isNeighbour) ?? victim
  try {
    await system.open(MemberService, memberServiceName(asked.id)).kill(victim.address, { timeoutMs: 2 * answerMsMax })
  } catch (error) {
    if (asked !== victim || !isCardumenError(error, 'member-died')) throw error
  }
}

function refuseOwn(name: string): never {
  throw new CardumenError('option-invalid', `${name} runs in the console's own process.`)
}

function gone(name: string): never {
  throw new CardumenError('name-unknown', `That process of ${name} has already ended.`)
}

/** The list of problems for the first page, and for the counts in the menu. */
function problemOperations({ system, signal }: ConsoleContext) {
  const surveyor = new Surveyor(system.stateFolder, system)
  signal.addEventListener('abort', () => void surveyor[Symbol.asyncDispose]())
  let looking: ReturnType<typeof look> | undefined

  async function look(): Promise<{ problems: readonly Problem[]; total: number; nowMs: number; tookMs: number }> {
    const startMs = performance.now()
    try {
      const { problems } = await surveyor.survey()
      const tookMs = performance.now() - startMs
      return { problems: problems.slice(0, problemsSentMax), total: problems.length, nowMs: Date.now(), tookMs }
    } finally {
      const sharedMs = Math.min(sharedMsMax, sharedMsMin + sharedMsPerMs * (performance.now() - startMs))
      setTimeout(() => (looking = undefined), sharedMs).unref()
    }
  }

  return {
    problems: query(objectOf({}), () => {
      looking ??= look()
      return looking
    }),
  }
}
