/** What the commands that enrol a host have in common: their options, and starting the host afterwards. */
import { existsSync } from 'node:fs'
import { InvalidArgumentError } from 'commander'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { visible } from '../../base/safe-text.ts'
import type { DaemonInfo } from '../../system/node/daemons/up.ts'
import type { PortRange } from '../../core/node/hosts/host-file.ts'
import type { HostLocationOptions } from '../../core/node/hosts/host-location.ts'
import { parsePortRange } from '../../core/node/hosts/listen-on-host.ts'
import { locationAt, type SystemLocation } from '../../core/node/local/state-folder.ts'
import { rememberCapacity } from '../shell/amounts.ts'
import { option, type OptionsOf } from '../shell/command.ts'
import { checkHomes, reviewsOf } from '../shell/host-reviews.ts'
import { hostSettingOptions, mountPointWarning, rememberHostSettings } from '../shell/host-setting-options.ts'
import { joinAs } from '../shell/joined.ts'
import { daemonOptions, startDaemons, tellDaemons } from '../shell/start-daemons.ts'
import { note, print, styledError } from '../shell/terminal.ts'

export type HostOptions = OptionsOf<typeof hostOptions> & { readonly atBoot?: boolean }

export const hostLocationOptions = [
  option('--name <name>', 'name of this host, unique in the system (default: its host name)'),
  option('--site <name>', 'rack, room or region that this host shares with others'),
  option(
    '--address <address>',
    'IP address or DNS name at which other hosts reach it (default: its name in the address of etcd, else its address towards the engine)',
  ),
  option('--ports <first-last>', 'ports to listen on, for firewalls (default: any free ones)', portRange),
]
export const hostOptions = [
  ...hostLocationOptions,
  ...daemonOptions,
  ...hostSettingOptions,
  option('--no-start', 'only enrol; "up" or "host serve" starts the host later'),
]
export const atBootOption = option('--at-boot', 'also start this host at every boot, as a user service of systemd')
export const globalOption = option('--global', 'use ~/.cardumen, which serves every project without state of its own')
export const engineCaOption = option(
  '--engine-ca <file>',
  'certificate of the authority that signed the certificates of etcd',
)
export const passwordOption = option(
  '--password-file <file>',
  'password of the user "root" of etcd (default: CARDUMEN_ENGINE_PASSWORD, else the file that "init" left)',
)

/** Starts the agent and the daemons of a folder that was just enrolled, and prints the result. */
export async function startHost(folder: string, options: HostOptions, isRepeated: boolean): Promise<void> {
  const { enrolledHost } = await import('../../core/node/hosts/host-file.ts')
  const { name, site, address, engine } = enrolledHost(folder)
  if (options.json !== true) print(`This machine is the host "${name}" at ${address}, enrolled in ${folder}.`)
  await adviseNewHost(folder, options)
  const daemons = await startMembers(folder, { ...options, ...locationAt(folder), engine: '' }, { isRepeated })
  if (options.json === true)
    print(JSON.stringify({ name, site, address, engine: engine.address, stateFolder: folder, daemons: daemons ?? [] }))
  else if (daemons !== undefined) tellDaemons(daemons)
}

/**
 * A command that is repeated to change a setting keeps all others, `--no-start` too. Undefined if it starts nothing.
 * @param hasChanged - whether the caller has changed a setting of its own, such as the password.
 */
export async function startMembers(
  folder: string,
  given: HostOptions & SystemLocation,
  { isRepeated, hasChanged = false }: { readonly isRepeated: boolean; readonly hasChanged?: boolean },
): Promise<readonly DaemonInfo[] | undefined> {
  const starts = await import('../shell/earlier-start.ts')
  const { runningDaemons } = await import('../../core/node/local/daemon-records.ts')
  // This comes first, since a command that is refused below is repeated with another setting.
  if (!isRepeated) starts.rememberStartsMembers(folder, given.start)
  const before = starts.rememberedSettings(folder)
  await rememberHostSettings(given)
  await rememberCapacity(given)
  const exposed = await mountPointWarning(folder)
  if (exposed !== undefined) note(styledError('yellow', visible(`Mount point: ${exposed.detail}. ${exposed.next}`)))
  const isChange = isRepeated && (hasChanged || starts.rememberedSettings(folder) !== before)
  if (!given.start && !isChange && runningDaemons(folder).length === 0) starts.rememberStartsMembers(folder, false)
  const start = given.start && (!isChange || starts.asksForMembers(given) || starts.startsMembers(folder))
  if (given.start && !start) note('As before, this command starts no members here.')

  let daemons: readonly DaemonInfo[] = []
  if (given.atBoot === true) {
    daemons = await (await import('./boot-service.ts')).startAtBoot(folder, given, { isRepeated, isChange })
  } else if (start) {
    const options = isChange ? starts.withEarlier(given, starts.earlierStart(folder)) : given
    daemons = await startDaemons(options, { isAllOrNothing: true })
  }
  if (!daemons.some(({ isWaiting }) => isWaiting)) await adviseOnHomes({ ...given, start })
  return start ? daemons : undefined
}

async function adviseOnHomes(options: HostOptions & SystemLocation): Promise<void> {
  try {
    await using system = await joinAs(options)
    const found = await checkHomes(system)
    if (found?.result === 'warn') note(styledError('yellow', visible(`Homes: ${found.detail}. ${found.next}`)))
    else if (options.start === false && (await reviewsOf(system, {})).some(({ sharedPath }) => sharedPath))
      note('To work in your shared home: cardumen shell --my-home')
  } catch (error) {
    // The host has joined all the same, and `doctor` repeats the check.
    if (!isCardumenError(error)) throw error
  }
}

/** Points out an address that is probably wrong, and a root password that may exist nowhere else. */
export async function adviseNewHost(folder: string, options: HostLocationOptions): Promise<void> {
  const { passwordPath } = await import('../../core/node/hosts/root-access.ts')
  await adviseOnAddress(folder, options)
  if (existsSync(passwordPath(folder)))
    note(`Keep a copy of ${passwordPath(folder)} elsewhere: without this password, no host can be added or expelled.`)
}

export async function adviseOnAddress(folder: string, options: HostLocationOptions): Promise<void> {
  const { enrolledHost } = await import('../../core/node/hosts/host-file.ts')
  const { isForeignAddress, isLoopbackAddress } = await import('../../core/node/hosts/host-location.ts')
  const { address } = enrolledHost(folder)
  const warn = (text: string): void => note(styledError('yellow', text))
  if (options.address === undefined && isLoopbackAddress(address))
    warn(`Other machines cannot reach ${address}. If they must, run "cardumen host address ADDRESS".`)
  if (isForeignAddress(address))
    warn(`This machine does not have ${address}. Unless a router forwards it, run "cardumen host address ADDRESS".`)
}

function portRange(text: string): PortRange {
  const range = parsePortRange(text)
  if (range !== undefined) return range
  throw new InvalidArgumentError('Give a range such as 7400-7499: the agent, each member and each command need a port.')
}
