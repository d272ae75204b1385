/**
 * `cardumen ps` and `cardumen kill`: list and signal the programs that run on the members, whichever process started them.
 *
 * A program may be on any machine, since its signal goes through its member. A member must be on this machine to be signalled.
 */
import { InvalidArgumentError } from 'commander'
import { usageError } from '../../admin/errors.ts'
import { membersOf } from '../../admin/shown-members.ts'
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { type ListedProgram, programName, programsOf } from '../../admin/running-programs.ts'
import type { Detached } from '../../compute/detached/inspect.ts'
import { chosenProcess } from './chosen-process.ts'
import { detailsOf, isProcessOf, namedProgram, ownProgram, noteWorkPause, stateText } from './detached.ts'
import type { SignalName } from '../../platform/processes.ts'
import { personName } from '../../os/user-name.ts'
import type { System } from '../../system/system.ts'
import { argument, defineCommand, jsonOption, option } from '../shell/command.ts'
import { joinRunning, unknownMember } from '../shell/joined.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print, styledError } from '../shell/terminal.ts'
import { duration, size } from '../../admin/units.ts'

export const psCommand = defineCommand({
  name: 'ps',
  summary: 'list the programs that run on the members',
  description:
    'Lists the programs that "run" and "exec" started, on all members. Detached and reserved programs have a table of their own.',
  inputs: [
    argument('[program]', 'only this detached program, or this sweep with the items that have not succeeded'),
    option('-a, --all', 'include programs that have ended recently'),
    option('--hosts', 'list the cores, memory and resources of each host instead, with how much is free'),
    option('--people', 'list what each person holds and has used instead').conflicts('hosts'),
    jsonOption,
  ],
  examples: [
    ['cardumen ps', 'a table'],
    ['cardumen ps frames --all', 'all items of the sweep "frames"'],
    ['cardumen ps --people', 'who holds the cores?'],
    ['cardumen ps --json | jq .[].pid', 'process ids for a script'],
  ],
  async run(options, name: string | undefined) {
    if (options.people && name !== undefined) throw usageError(`--people lists everyone, so leave out "${name}".`)
    await using system = await joinRunning(options)
    if (options.people) return await (await import('./people-table.ts')).printPeople(system, options.json === true)
    if (options.hosts)
      return await (await import('./host-capacities.ts')).printCapacities(system, options.json === true)
    const { listed, silent } = await programsOf(system)
    const { findStuckWaits, withStuckReason } = await import('../../compute/node/detached/stuck-waits.ts')
    const stuck = await findStuckWaits(system)
    const { nameFor } = await import('../../compute/detached/client.ts')
    const detached = (await detachedToShow(system, name, options.all === true)).map((each) => ({
      ...detachedFacts(withStuckReason(each, stuck), listed),
      name: nameFor(each, personName()),
    }))
    const shown = (name === undefined ? listed : [])
      .filter(({ info }) => options.all === true || info.state !== 'ended')
      .filter((program) => !detached.some((each) => isProcessOf(each, program)))
    const facts = shown.map((program) => ({ name: programName(program), member: program.memberId, ...program.info }))
    const tables = [
      ...(shown.length > 0 ? [tableOf(columns, shown)] : []),
      ...(detached.length > 0 ? [tableOf(detachedColumns, detached)] : []),
    ]
    if (options.json === true) print(JSON.stringify([...facts, ...detached]))
    else if (tables.length === 0) note('No programs are running.')
    else print(tables.join('\n\n'))
    if (silent.length > 0) note(styledError('yellow', `No answer from ${silent.join(', ')}.`))
  },
})

/** A sweep is followed by its live items, but by only the first of those that are waiting, unless it was named. */
async function detachedToShow(system: System, name: string | undefined, withEnded: boolean): Promise<Detached[]> {
  const { listDetached, listItems } = await import('../../compute/detached/inspect.ts')
  if (name !== undefined) {
    const named = await namedProgram(system, name, 'read')
    const items = named.sweep && (await listItems(system, named.sweep, ({ state }) => withEnded || state !== 'done'))
    return [named, ...(items ?? [])]
  }
  const shown: Detached[] = []
  for (const each of await listDetached(system, withEnded)) {
    const items = each.sweep === undefined || each.hasEnded ? [] : await listItems(system, each.sweep)
    const firstWaiting = items.find(({ state }) => state === 'waiting')
    shown.push(each, ...items.filter((item) => item.state !== 'waiting' || item === firstWaiting))
  }
  return shown
}

const columns: readonly Column<ListedProgram>[] = [
  { title: 'PID', align: 'right', cell: ({ info }) => String(info.pid) },
  { title: 'MEMBER', cell: ({ memberId }) => memberId },
  { title: 'STATE', cell: ({ info }) => stateOf(info) },
  { title: 'SINCE', align: 'right', cell: ({ info }) => duration(Date.now() - info.startedMs) },
  { title: 'STARTED BY', cell: ({ info }) => info.owner },
  { title: 'PROGRAM', cell: (program) => [programName(program), ...program.info.args].join(' ') },
]

interface DetachedFacts
  extends Omit<Detached, 'program' | 'sweep' | 'commands' | 'hasEnded' | 'state' | 'queueGroup' | 'used'> {
  /** False for an attached program with a reservation. */
  readonly isDetached: boolean
  readonly state: string
  readonly submitter: string | undefined
  readonly needs: Detached['program']['needs']
  readonly module: string
  readonly args: readonly string[]
}

const detachedColumns: readonly Column<DetachedFacts>[] = [
  { title: 'NAME', isWhole: true, cell: ({ name }) => name },
  { title: 'PID', align: 'right', cell: ({ pid }) => String(pid ?? '-') },
  { title: 'MEMBER', cell: ({ member }) => member ?? '-' },
  { title: 'STATE', cell: ({ state }) => state },
  { title: 'SINCE', align: 'right', cell: ({ startedMs }) => duration(Date.now() - startedMs) },
  { title: 'BY', cell: ({ submitter }) => submitter ?? '-' },
  { title: 'PROGRAM', cell: ({ module, args }) => [module, ...args].join(' ') },
  { title: 'DETAILS', isProse: true, cell: (facts) => `${detailsOf(facts)} ${usageText(facts)}`.trim() },
]

function usageText({ host, durationMs, peakMemoryBytes }: DetachedFacts): string {
  if (durationMs === undefined) return ''
  const peak = peakMemoryBytes === undefined ? '' : `, with a peak of ${size(peakMemoryBytes)}`
  return `It ran for ${duration(durationMs)} on ${host}${peak}.`
}

/** Leaves out the program's variables and capabilities. */
function detachedFacts(detached: Detached, listed: readonly ListedProgram[]): DetachedFacts {
  const {
    program,
    sweep: _sweep,
    commands: _commands,
    hasEnded: _hasEnded,
    queueGroup: _group,
    used: _used,
    ...facts
  } = detached
  const isSuspended =
    program.gang?.isSliced !== true &&
    listed.some((each) => isProcessOf(detached, each) && each.info.state === 'suspended')
  const state = isSuspended ? 'suspended' : facts.state
  return {
    ...facts,
    state,
    isDetached: program.heldFor === undefined,
    submitter: program.submitter,
    needs: program.needs,
    module: program.file,
    args: program.options.args ?? [],
  }
}

function stateOf({ state, exit }: ListedProgram['info']): string {
  return state === 'ended' && exit !== undefined ? `ended (${exit.signal ?? exit.code ?? 'unknown'})` : state
}

const signalNames = ['INT', 'KILL', 'TERM', 'STOP', 'CONT', 'HUP', 'QUIT', 'USR1', 'USR2'] as const
const signalsByNumber: Readonly<Record<string, string>> = { 1: 'HUP', 2: 'INT', 3: 'QUIT', 9: 'KILL', 15: 'TERM' }

export const killCommand = defineCommand({
  name: 'kill',
  summary: 'send a signal to a program, or to a member',
  description:
    'Sends a signal to a program that a member runs, given by its process id or its file name; with --member, to a member on this machine.\nWith the name of a detached program or sweep, TERM and KILL end it for good, and wait for that.',
  inputs: [
    argument(
      '<pid|name>',
      'process id, PID@MEMBER or file name of a program, or the name of a detached program or a member',
    ),
    option(
      '-s, --signal <name>',
      'TERM, KILL, INT, HUP, QUIT, USR1, USR2, STOP (suspend) or CONT (resume)',
      signalNamed,
    ).default('SIGTERM'),
    option('--member', 'signal a member instead of a program'),
  ],
  examples: [
    ['cardumen kill 4242', 'ask the program to end'],
    ['cardumen kill job.ts --signal STOP', 'suspend it; CONT resumes'],
    ['cardumen kill m2 --member --signal KILL', 'see what happens when a member dies'],
  ],
  async run(options, wanted: string) {
    await using system = await joinRunning(options)
    const send = options.member === true ? signalMember : signalProgram
    print(await send(system, wanted, options.signal))
  },
})

async function signalProgram(system: System, wanted: string, name: SignalName): Promise<string> {
  const { untilDetached } = await import('../../compute/detached/client.ts')
  const { listItems } = await import('../../compute/detached/inspect.ts')
  const detached = await ownProgram(system, wanted, 'change')
  if (detached === undefined || detached.hasEnded)
    return await signalProcess(system, await chosenProcess(system, wanted, detached), name)
  if (detached.program.gang?.isSliced === true && (name === 'SIGSTOP' || name === 'SIGCONT'))
    throw usageError(`The time slices of ${wanted} would undo ${name}.`, 'Use "cardumen freeze".')
  const signalAll = async (): Promise<string[]> => {
    const programs =
      detached.sweep === undefined ? (detached.ranks ?? [detached]) : await listItems(system, detached.sweep)
    const { listed } = await programsOf(system)
    const sent = programs
      .flatMap((each) => listed.filter((program) => program.info.state !== 'ended' && isProcessOf(each, program)))
      .map((program) => signalProcess(system, program, name).catch(recoverWith([], 'process-unknown')))
    return (await Promise.all(sent)).flat()
  }
  if (name !== 'SIGTERM' && name !== 'SIGKILL') {
    const sent = await signalAll()
    if (sent.length === 0) throw new CardumenError('process-unknown', stateText(detached))
    return sent.join('\n')
  }
  noteWorkPause(system, detached)
  await system.runs.get(detached.name).cancel()
  if (name === 'SIGKILL') await signalAll()
  return stateText(await untilDetached(system, detached.name, ({ hasEnded }) => hasEnded))
}

async function signalProcess(system: System, program: ListedProgram, name: SignalName): Promise<string> {
  const { Process } = await import('../../compute/interface.ts')
  await system.open(Process, program.process).signal({ name })
  return `${name} sent to ${programName(program)} (pid ${program.info.pid}) on ${program.memberId}.`
}

async function signalMember(system: System, wanted: string, name: SignalName): Promise<string> {
  const { ownHostOf, runningDaemons } = await import('../../core/node/local/daemon-records.ts')
  const { signalMemberProcess } = await import('../../system/node/daemons/member-signals.ts')
  const entry = membersOf(system).find((member) => member.id === wanted)
  if (entry !== undefined && entry.host !== ownHostOf(system))
    throw usageError(`${wanted} is on ${entry.host}.`, 'Run the command there.')
  // A member that was stopped for too long is no longer a member, but its process still exists.
  const pid = entry?.pid ?? runningDaemons(system.stateFolder).find((daemon) => daemon.name === wanted)?.pid
  if (pid === undefined) throw unknownMember(wanted)
  await signalMemberProcess(system, wanted, pid, name)
  return `${name} sent to ${wanted} (pid ${pid}).`
}

function signalNamed(text: string): SignalName {
  const given = text.toUpperCase().replace(/^SIG/, '')
  const name = signalNames.find((each) => each === (signalsByNumber[given] ?? given))
  if (name !== undefined) return `SIG${name}`
  throw new InvalidArgumentError('It must be one of TERM, KILL, INT, STOP, CONT, HUP, QUIT, USR1, USR2.')
}
