/** The options, progress and output of every command that starts daemons. */
import type { ChildProcess } from 'node:child_process'
import { existsSync } from 'node:fs'
import { byName } from '../../admin/shown-members.ts'
import { visible } from '../../base/safe-text.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import { until } from '../../core/node/local/until.ts'
import type { DaemonInfo } from '../../system/node/daemons/up.ts'
import { locationOf, stateFolderOf, type SystemLocation } from '../../core/node/local/state-folder.ts'
import { capacityOptions } from './amounts.ts'
import { option, type OptionsOf, repeated, wholeNumber } from './command.ts'
import { ProgressBar } from './progress-bar.ts'
import { note, print, styled, styledError } from './terminal.ts'
import { counted } from '../../admin/units.ts'

export type DaemonOptions = OptionsOf<typeof daemonOptions>

const membersMax = 256
const threadsMax = 1_024
const stopMsMax = 5_000

export const daemonOptions = [
  option(
    '-m, --members <n>',
    'number of members (default: one per core, at least 2, at most 8)',
    wholeNumber(0, membersMax),
  ),
  option(
    '-t, --threads <n>',
    'worker threads of each member (default: the cores divided among them)',
    wholeNumber(1, threadsMax),
  ),
  option('--log-format <format>', 'format of the logs (default: CARDUMEN_LOG_FORMAT, else text)').choices([
    'text',
    'json',
  ]),
  option(
    '--disk <use>',
    'whether other hosts may count on its copies of files (default: copies; for "lend", cache)',
  ).choices(['copies', 'cache']),
  option('--env-file <file>', 'give the members the variables of this file; may be repeated', repeated),
  option('--import <module>', 'load this module first in members and their threads; may be repeated', repeated),
  option('--config <file>', 'read these two settings from this file (default: cardumen.config.ts)'),
  ...capacityOptions,
]

/** With `isAllOrNothing`, a failure also ends the daemons that this call has started. */
export async function startDaemons(
  options: DaemonOptions & SystemLocation,
  { isAllOrNothing = false } = {},
): Promise<readonly DaemonInfo[]> {
  const { membersDefault, observedUp } = await import('../../system/node/daemons/up.ts')
  const { publishHomes } = await import('../../system/node/joining/persons-root.ts')
  const members = options.members ?? membersDefault()
  const settings = await (await import('./member-settings.ts')).memberSettingsOf(options)
  using bar = new ProgressBar('starting', members)
  const { threads, logFormat, disk } = options
  const given = { ...locationOf(options), ...(threads && { threads }), ...(logFormat && { logFormat }) }
  const onProgress = (ready: number): void => bar.advanceTo(ready)
  const started: ChildProcess[] = []
  const neighbours: MemberEntry[] = []
  const daemons = await observedUp(
    { ...given, ...(disk && { disk }), ...settings, members, onProgress },
    {
      beforeStart: (system) => publishHomes(system.internals.member.engine, system.stateFolder),
      onSpawn: (child) => void started.push(child),
      onNeighbours: (found) => void neighbours.push(...found),
    },
  ).catch(async (error: unknown) => {
    if (isAllOrNothing) await stopAll(started)
    throw error
  })
  if (started.length > 0) await remember(options, daemons)
  if (started.length > 0 && daemons.length > 0) await warnOfSharedCores(stateFolderOf(options), neighbours)
  if (settings.envFile === undefined && daemons.length > 0 && daemons.every(({ isNew }) => isNew) && existsSync('.env'))
    note('The members have not read .env. If your modules need it, start them with --env-file .env.')
  return daemons.toSorted(byName)
}

/** Members that were already running keep their options, and all of them may if only the agent is new. */
async function remember(options: DaemonOptions & SystemLocation, daemons: readonly DaemonInfo[]): Promise<void> {
  const { earlierStart, rememberStart } = await import('./earlier-start.ts')
  const folder = stateFolderOf(options)
  const { members = 0, ...earlier } = earlierStart(folder)
  const isWhole = members === daemons.length && daemons.every(({ isNew }) => isNew)
  rememberStart(folder, isWhole ? options : { ...earlier, ...options, members })
}

/** `down` would miss a daemon that has not written its record yet. */
async function stopAll(daemons: readonly ChildProcess[]): Promise<void> {
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    for (const daemon of daemons) daemon.kill(signal)
    if (await until(() => daemons.every(({ exitCode, signalCode }) => (exitCode ?? signalCode) !== null), stopMsMax))
      return
  }
}

/** A host that offers fewer cores than its machine has is taken to have its share. */
async function warnOfSharedCores(folder: string, [neighbour]: readonly MemberEntry[]): Promise<void> {
  if (neighbour === undefined) return
  const { cores = 0 } = (await import('../../compute/node/detached/pool/host-capacity.ts')).capacityOf(folder)
  if (cores < (await import('../../os/container.ts')).usableThreads()) return
  const text = `This machine is also the host "${neighbour.host}" of ${neighbour.user}, so the pool may count its cores twice.`
  note(styledError('yellow', `${visible(text)} Divide them with "cardumen up --cores N" on each.`))
}

export function tellDaemons(daemons: readonly DaemonInfo[]): void {
  if (daemons.length === 0) return print('The agent is running.')
  for (const { name, pid, isNew } of daemons)
    print(`${styled('green', name)}  pid ${pid}${isNew ? '' : styled('dim', '  already running')}`)
  const fresh = daemons.filter((daemon) => daemon.isNew).length
  print(fresh === 0 ? 'All members were already running.' : `${counted(fresh, 'member')} started.`)
  const differing = daemons.filter(({ difference }) => difference !== undefined)
  for (const [difference, group] of Map.groupBy(differing, (daemon) => daemon.difference))
    note(
      styledError(
        'yellow',
        `Running with other settings: ${group.map(({ name }) => name).join(', ')} (${difference}).`,
      ),
    )
  if (differing.length > 0) note('To change them, run "cardumen down" and repeat this command.')
  if (daemons.some((daemon) => daemon.isWaiting))
    note(styledError('yellow', 'etcd cannot be reached; the members join when it is back. See "cardumen doctor".'))
  if (daemons.some((daemon) => daemon.isDrained))
    note(styledError('yellow', 'This host is drained; the members join after "cardumen drain --undo".'))
}
