/** `cardumen token`, `host` and `drain`: admit, list, empty and remove hosts. `src/core/node/hosts/` and `change-drain.ts` do the work. */
import { usageError } from '../../admin/errors.ts'
import { isCardumenError, restated } from '../../base/cardumen-error.ts'
import type { LocalHost } from '../../system/node/daemons/local-host.ts'
import type { Administration, TokenReport } from '../../core/node/hosts/administration.ts'
import type { HostReport } from '../../core/node/hosts/host-rows.ts'
import type { PasswordOptions } from '../../core/node/hosts/root-access.ts'
import { isHostFolder, isPostgresFolder, stateFolderOf } from '../../core/node/local/state-folder.ts'
import {
  argument,
  type CommandDefinition,
  defineCommand,
  jsonOption,
  option,
  type StandardOptions,
  timeOption,
} from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { joinExisting, openExisting } from '../shell/joined.ts'
import { adviseOnAddress, engineCaOption, passwordOption } from './host-options.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print, printUnredacted, styled } from '../shell/terminal.ts'
import { duration } from '../../admin/units.ts'
import { rememberCapacity } from '../shell/amounts.ts'
import { hostSettingOptions, rememberHostSettings } from '../shell/host-setting-options.ts'
import { daemonOptions } from '../shell/start-daemons.ts'

type AdminOptions = StandardOptions & PasswordOptions

const createToken = defineCommand({
  name: 'create',
  summary: 'print a token with which one host can join',
  description:
    'Prints a token with which one machine can join. It contains the addresses of the hosts and the fingerprint of the authority.\nProtect it like a password until it is used.',
  inputs: [timeOption('--ttl <time>', 'how long it is valid, at most 30d', 3_600_000), passwordOption, jsonOption],
  examples: [
    ['cardumen token create --ttl 1h', 'print a token'],
    ['cardumen token create | ssh b "cd shop && npx cardumen join -"', 'use it at once'],
  ],
  async run(options) {
    await using administration = await administer(options)
    const created = await administration.createToken(options.ttl)
    if (options.json === true) return printUnredacted(JSON.stringify(created))
    printUnredacted(created.token)
    note(`The token ${created.id} admits one host within ${duration(options.ttl)}: run "cardumen join TOKEN" there.`)
  },
})

const tokenColumns: readonly Column<TokenReport>[] = [
  { title: 'ID', cell: ({ id }) => id },
  { title: 'EXPIRES', cell: ({ expiresMs }) => new Date(expiresMs).toISOString() },
]

const listTokens = defineCommand({
  name: 'ls',
  summary: 'list the unused tokens',
  description: 'Lists the tokens that can still be used. Their text is stored nowhere, so it cannot be shown again.',
  inputs: [passwordOption, jsonOption],
  examples: [['cardumen token ls', 'a table']],
  async run(options) {
    await using administration = await administer(options)
    const tokens = await administration.tokens()
    if (options.json === true) print(JSON.stringify(tokens))
    else if (tokens.length === 0) note('There are no unused tokens.')
    else print(tableOf(tokenColumns, tokens))
  },
})

const revokeToken = defineCommand({
  name: 'revoke',
  summary: 'make an unused token invalid',
  description: 'Makes an unused token invalid before it expires.',
  inputs: [argument('<id>', 'as "token ls" shows it'), passwordOption],
  examples: [['cardumen token revoke 5f0c2a9e41d7b386', 'no host can join with it']],
  async run(options, id: string) {
    // The error leaves out the argument, which may be the token itself.
    if (!/^[\da-f]{16}$/.test(id))
      throw usageError('The id of a token has 16 hexadecimal digits.', '"cardumen token ls" lists them.')
    await using administration = await administer(options)
    await administration.revokeToken(id)
    print(`The token ${id} is revoked.`)
  },
})

export const tokenCommand: CommandDefinition = {
  name: 'token',
  summary: 'create, list and revoke tokens for new hosts',
  description:
    'A token lets one machine join. These commands are only for etcd, and work on every host with its root password.',
  examples: [
    ['cardumen token create --ttl 1h', 'print a token'],
    ['cardumen token ls', 'list the unused ones'],
  ],
  parts: [createToken, listTokens, revokeToken],
}

const hostColumns: readonly Column<HostReport>[] = [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'SITE', cell: ({ site }) => site ?? '-' },
  { title: 'ADDRESS', cell: ({ address }) => address },
  {
    title: 'STATE',
    cell: ({ state, drain, lending }) =>
      styled(state === 'up' ? 'green' : 'red', state) +
      [drain, lending].map((mark) => (mark ? `, ${styled('yellow', mark.replace('-', ' '))}` : '')).join(''),
  },
  { title: 'AGENT', cell: ({ hasAgent, agent }) => (hasAgent && agent) || '-' },
]

const listHosts = defineCommand({
  name: 'ls',
  summary: 'list the hosts',
  description:
    'Lists the hosts. With PostgreSQL, those are the machines that have members, are drained, or whose daemons have died.\nWith etcd, they are the enrolled ones, and a host is up while its agent or one of its members runs.',
  inputs: [jsonOption],
  examples: [['cardumen host ls', 'a table']],
  async run(options) {
    await localHost(options)
    await using engine = await openExisting(options)
    const { hostReports } = await import('../../core/node/hosts/host-rows.ts')
    const { readDeadHosts } = await import('../../core/members/metrics/inspect.ts')
    const hosts = await hostReports(engine, undefined, await readDeadHosts(engine))
    print(options.json === true ? JSON.stringify(hosts) : tableOf(hostColumns, hosts))
  },
})

const expelHost = defineCommand({
  name: 'expel',
  summary: 'remove another host from the system',
  description:
    'Deletes the user of a host in etcd and ends its members, whether it is up or down. Its name becomes free.\nIt refuses if the host may have the only copy of a file.\nIt still knows what it has read: see docs/reference/etcd-hosts.md.',
  inputs: [
    argument('<name>', 'as "host ls" shows it'),
    option('--force', 'even if files are lost with it'),
    passwordOption,
  ],
  examples: [['cardumen host expel c', 'c needs a new token to return']],
  async run(options, name: string) {
    const { enrolledHost } = await import('../../core/node/hosts/host-file.ts')
    if (enrolledHost(stateFolderOf(options)).name === name)
      throw usageError(`"${name}" is this host.`, 'To remove it: cardumen host leave')
    await using administration = await administer(options)
    await prepareExpulsion(name, options)
    await administration.expel(name)
    print(`The host "${name}" is expelled.`)
  },
})

/** With `force`, a host is expelled even if this command cannot join, as when the engine is full. */
async function prepareExpulsion(host: string, options: StandardOptions & { readonly force?: boolean }): Promise<void> {
  const { refuseOnlyCopies } = await import('./only-copies.ts')
  const { hostReports } = await import('../../core/node/hosts/host-rows.ts')
  const { auditStoppedPrograms } = await import('../../system/node/daemons/stopped-programs.ts')
  try {
    await using system = await joinExisting(options)
    const isKnown = (await hostReports(system.internals.member.engine)).some(({ name }) => name === host)
    if (isKnown && options.force !== true) await refuseOnlyCopies(system, host)
    const members = system.members().filter((member) => member.host === host)
    await Promise.all(members.map((member) => auditStoppedPrograms(system, member)))
  } catch (error) {
    if (!isCardumenError(error) || error.code === 'drain-refused') throw error
    if (options.force !== true)
      throw restated(error, { hint: 'To expel the host although it may have the only copy of a file, add --force.' })
    note(`The audit will not show the programs that this stops: ${error.message}`)
  }
}

const leaveHost = defineCommand({
  name: 'leave',
  summary: 'remove this host from the system',
  description:
    'Stops the members of this host, removes it from the system, and deletes the credentials or the URL that "join" has stored, and its start at boot. It needs no password.\nIt refuses if this host has the only copy of a file.',
  inputs: [
    option('--force', 'check no files, and do not contact etcd, which lists this host until it is expelled'),
    passwordOption,
  ],
  examples: [
    ['cardumen host leave', 'also after this host was expelled'],
    ['cardumen host leave --force', 'when etcd is gone for good'],
  ],
  async run(options) {
    const folder = stateFolderOf(options)
    if (options.force !== true && isHostFolder(folder))
      await (await import('./only-copies.ts')).refuseOwnOnlyCopies(options)
    const name = isPostgresFolder(folder)
      ? await (await import('./postgres-joining.ts')).leavePostgres(folder)
      : await (await import('../../system/node/operations/leave.ts')).leave(folder, options)
    await (await import('./boot-service.ts')).removeBootService(folder)
    print(`The host "${name}" has left.`)
  },
})

const serveHost = defineCommand({
  name: 'serve',
  summary: 'run this host in the foreground',
  description:
    'Does what "up" does, but stays in the foreground, for systemd or a container. It waits for the engine, and restarts members that die.\nOn SIGTERM or Ctrl-C it drains the host, and logs the files that have no other copy; work that is left then gets 10 s. It notifies systemd when it is ready and when it stops.',
  inputs: [
    ...daemonOptions,
    ...hostSettingOptions,
    timeOption('--drain-timeout <time>', 'how long to move files and work away when it stops', 15_000),
  ],
  examples: [['cardumen host serve --members 4', 'four members']],
  async run(options) {
    const settings = await (await import('../shell/member-settings.ts')).memberSettingsOf(options)
    await rememberHostSettings(options)
    await rememberCapacity(options)
    await (await import('./host-service.ts')).serveHost({ ...options, ...settings })
  },
})

const hostReady = defineCommand({
  name: 'ready',
  summary: 'check that this host has joined, for a probe',
  description:
    'Succeeds if the members that "up" or "host serve" started here have joined the system, or are drained.\nWith etcd it also needs the agent, and fails while etcd is full or the address of this host no longer leads to this machine.\nIt does not ask the engine, so it answers at once while that is away.',
  examples: [['cardumen host ready', 'the health check of a container']],
  exitCodes: '0 ready, 1 not ready.',
  async run(options) {
    const { agentName, runningDaemons, unreadyDaemons } = await import('../../core/node/local/daemon-records.ts')
    const folder = stateFolderOf(options)
    const { name, hasAgent } = await localHost(options)
    const running = runningDaemons(folder).map((each) => each.name)
    const expected: string[] = []
    if (hasAgent) expected.push(agentName)
    else if (running.length === 0) expected.push('its members')
    const unready = unreadyDaemons(folder, [...new Set([...expected, ...running])])
    const { obstacles } = await import('./health-watch.ts')
    const { problemText } = await import('../../admin/host-health.ts')
    const problems = hasAgent ? await obstacles(folder) : []
    for (const problem of problems) print(`The host "${name}" is not ready: ${problemText(problem)}`)
    if (problems.length > 0) return exitCode.failed
    print(`The host "${name}" is ${unready.length === 0 ? 'ready' : `waiting for ${unready.join(', ')}`}.`)
    return unready.length === 0 ? exitCode.ok : exitCode.failed
  },
})

const changeEngine = defineCommand({
  name: 'engine',
  summary: 'show or change the endpoints of etcd',
  description:
    'Prints the address of the engine, or changes it on all hosts, for example after a node of etcd was replaced.\nProcesses that are running keep the endpoints with which they joined. --engine-ca applies to this host only.',
  inputs: [argument('[address]', 'the new address; it must lead to the same system'), engineCaOption],
  examples: [
    ['cardumen host engine', 'the address that this host uses'],
    ['cardumen host engine etcd://a:2379,b:2379,d:2379/shop', 'd has replaced c'],
  ],
  async run(options, given: string | undefined) {
    const { enrolledHost } = await import('../../core/node/hosts/host-file.ts')
    const folder = stateFolderOf(options)
    const address = given ?? enrolledHost(folder).engine.address
    if (given !== undefined || options.engineCa !== undefined)
      await (await import('../../core/node/hosts/enrolment.ts')).changeEngine(folder, address, options.engineCa)
    print(address)
  },
})

const changeAddress = defineCommand({
  name: 'address',
  summary: 'show or change the address of this host',
  description:
    'Prints the IP address or DNS name at which other hosts reach this one, or changes it.\nThe agent and the running members move to the new address within seconds, without a restart.',
  inputs: [
    argument('[address]', 'the new IP address or DNS name'),
    option('--detect', 'choose the address as "join" does by default'),
  ],
  examples: [
    ['cardumen host address --detect', 'after this machine got another IP address'],
    ['cardumen host address b.example.net', 'a name, which outlasts such changes'],
  ],
  async run(options, given: string | undefined) {
    if (given !== undefined && options.detect) throw usageError('Give either an address or --detect, not both.')
    const { enrolledHost } = await import('../../core/node/hosts/host-file.ts')
    const folder = stateFolderOf(options)
    if (given !== undefined || options.detect) {
      const isTold = await (await import('../../core/node/hosts/enrolment.ts')).changeAddress(folder, given)
      if (!isTold) note('etcd cannot be written now. The other hosts learn the address when the agent reaches it.')
      await adviseOnAddress(folder, { address: given })
    }
    print(enrolledHost(folder).address)
  },
})

export const hostCommand: CommandDefinition = {
  name: 'host',
  summary: 'list, run and remove hosts',
  description:
    'A host is a machine or a container with members. With etcd, "init" or "join" has enrolled it.\nexpel, engine and address are only for etcd.',
  examples: [
    ['cardumen host ls', 'which hosts are up'],
    ['cardumen host expel c', 'remove one that is lost'],
  ],
  parts: [listHosts, expelHost, leaveHost, serveHost, hostReady, changeEngine, changeAddress],
}

async function localHost(options: StandardOptions): Promise<LocalHost> {
  return await (await import('../../system/node/daemons/local-host.ts')).localHostOf(stateFolderOf(options))
}

async function administer(options: AdminOptions): Promise<Administration> {
  const { Administration } = await import('../../core/node/hosts/administration.ts')
  return await Administration.open(stateFolderOf(options), options)
}

export const drainCommand = defineCommand({
  name: 'drain',
  summary: 'move all work off a host',
  description:
    'Marks a host as drained, and waits until it is empty. Its kept services and files move to other hosts, then its members finish their work and leave.\nThe host takes no work until --undo, even after a reboot. Programs that joined on their own are not affected.',
  inputs: [
    argument('[host]', 'as "host ls" shows it (default: this host)'),
    option('--undo', 'let the host take work again'),
    option('--until-restart', 'the drain ends when "host serve" next starts on that host').conflicts('undo'),
    option(
      '--wait-for-programs',
      'let its detached programs finish, instead of starting them again elsewhere',
    ).conflicts('undo'),
    timeOption('--timeout <time>', 'how long to wait; the drain continues after it, and interrupts nothing', 300_000),
  ],
  examples: [
    ['cardumen drain b', 'before you reboot or upgrade b'],
    ['cardumen drain b --wait-for-programs --timeout 12h', 'interrupt no detached program'],
    ['cardumen drain b --undo', 'afterwards'],
  ],
  async run(options, host: string | undefined) {
    await (await import('./change-drain.ts')).changeDrain(options, host)
  },
})
