/**
 * `cardumen join --at-boot`: runs `host serve` as a user service of systemd. That needs no root, and with lingering it
 * starts at boot and outlasts the user's logins.
 */
import { execFile } from 'node:child_process'
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual, promisify } from 'node:util'
import { CardumenError } from '../../base/cardumen-error.ts'
import { attempt, messageOf } from '../../base/thrown.ts'
import { localHostOf } from '../../system/node/daemons/local-host.ts'
import { type DaemonInfo, plannedDaemons } from '../../system/node/daemons/up.ts'
import { agentName, runningDaemons, unreadyDaemons } from '../../core/node/local/daemon-records.ts'
import { memberEnvironmentOf } from '../../core/node/local/member-environment.ts'
import { locationAt, type SystemLocation } from '../../core/node/local/state-folder.ts'
import { until } from '../../core/node/local/until.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import {
  earlierStart,
  flagsOf,
  optionsIn,
  rememberStart,
  type StartOptions,
  startOptionsOf,
  withEarlier,
} from '../shell/earlier-start.ts'
import { memberSettingsOf } from '../shell/member-settings.ts'
import { hostVariablesOf, readRemembered } from '../../core/node/local/remembered-system.ts'
import { type DaemonOptions, startDaemons } from '../shell/start-daemons.ts'
import { note } from '../shell/terminal.ts'

const toolMsMax = 150_000
const managerMsMax = 5_000
const readyMsMax = 60_000
/** The variables that the service gets from this terminal, apart from those that select a system or describe a process. */
const keptVariable =
  /^(PATH|LANG|NODE_EXTRA_CA_CERTS|PG[A-Z_]+|CUDA_(?:VISIBLE_DEVICES|DEVICE_ORDER)|CARDUMEN_(?!ENGINE|HOME|SYSTEM|CAPABILITIES|PROCESS_TREES)\w+)$/

interface Service {
  readonly node: string
  readonly main: string
  readonly workingFolder: string
  readonly variables: Readonly<Record<string, string | undefined>>
  readonly options: StartOptions
}

interface Repeat {
  /** Whether the host had joined before this command. */
  readonly isRepeated: boolean
  /** Whether the command has changed a setting outside the service. */
  readonly isChange: boolean
}

/** Installs the service, and starts it unless the host is up already. @throws CardumenError `process-failed`. */
export async function startAtBoot(
  folder: string,
  given: DaemonOptions & { readonly start?: boolean },
  repeat: Repeat,
): Promise<readonly DaemonInfo[]> {
  const service = wantedService(folder, given, repeat)
  const options = { ...given, ...service.options, ...locationAt(folder) }
  // A wrong setting is reported here, instead of in the journal at every start.
  plannedDaemons(options, await localHostOf(folder))
  memberEnvironmentOf({ ...options, ...(await memberSettingsOf(options)) })
  const { name, path } = unitOf(folder)
  await enableLingering()
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(`${path}.new`, await unitText(folder, service), { mode: 0o600, flush: true })
  renameSync(`${path}.new`, path)
  if (given.start !== false) rememberStart(folder, service.options)
  await systemctl('daemon-reload')
  await systemctl('enable', name)
  note(`This host starts at boot, as the service in ${path}.`)
  if (options.start === false) return []
  if (runningDaemons(folder).length > 0) {
    note(`Its running members stay. To replace them now: cardumen down && systemctl --user start ${name}`)
    return await startDaemons(options)
  }
  return await startService(folder, options)
}

/** Starts the service of a host that is down. Undefined if it has none or is up, or the command has options for its members. */
export async function startInstalled(folder: string, given: DaemonOptions): Promise<readonly DaemonInfo[] | undefined> {
  const installed = installedService(folder)
  if (installed === undefined || runningDaemons(folder).length > 0 || flagsOf(given).length > 0) return undefined
  return await startService(folder, { ...given, ...installed.options, ...locationAt(folder) })
}

async function startService(folder: string, options: DaemonOptions & SystemLocation): Promise<readonly DaemonInfo[]> {
  const { name } = unitOf(folder)
  await systemctl('start', name)
  if (!(await until(() => unreadyDaemons(folder, [agentName]).length === 0, readyMsMax)))
    throw new CardumenError('process-failed', `${name} is not ready within ${readyMsMax} ms, and keeps trying.`, {
      hint: `See "journalctl --user -u ${name}", and the logs in ${join(folder, 'logs')}.`,
    })
  return (await startDaemons(options)).map((daemon) => ({ ...daemon, isNew: true }))
}

/** Lingering stays on, since other services of the user may need it. */
export async function removeBootService(folder: string): Promise<void> {
  // A user of a container may have no home folder.
  const unit = attempt(() => unitOf(folder))
  if (unit === undefined || !existsSync(unit.path)) return
  await systemctl('disable', '--now', unit.name).catch((error: unknown) => note(messageOf(error)))
  rmSync(unit.path)
}

/** The Node that the service starts. Undefined without a service. */
export function nodeAtBoot(folder: string): string | undefined {
  return installedService(folder)?.node
}

function installedService(folder: string): Service | undefined {
  return attempt(() => {
    const lines = readFileSync(unitOf(folder).path, 'utf8').replaceAll('%%', '%').split('\n')
    const valuesOf = (key: string): string[] =>
      lines.flatMap((line) => (line.startsWith(`${key}=`) ? line.slice(key.length + 1) : []))
    const wordsOf = (key: string): string[] =>
      valuesOf(key)
        .flatMap((value) => value.match(/"(?:\\.|[^"\\])*"/g) ?? [])
        .map((word) => JSON.parse(word) as string)
    const [node, ...escaped] = wordsOf('ExecStart')
    const [main, ...words] = escaped.map((word) => word.replaceAll('$$', '$'))
    const [workingFolder] = valuesOf('WorkingDirectory')
    if (node === undefined || main === undefined || workingFolder === undefined) return undefined
    const variables = Object.fromEntries(wordsOf('Environment').map((word) => word.split(/=(.*)/s) as [string, string]))
    return { node, main, workingFolder, variables, options: optionsIn(words, workingFolder) }
  })
}

/** A command that changes a setting, a path or an option of the service keeps what it leaves out. */
function wantedService(folder: string, given: StartOptions, { isRepeated, isChange }: Repeat): Service {
  const own: Service = {
    node: process.execPath,
    main: fileURLToPath(siblingModule(import.meta.url, '../main')),
    workingFolder: process.cwd(),
    variables: Object.fromEntries(Object.entries(process.env).filter(([name]) => keptVariable.test(name))),
    options: startOptionsOf(given),
  }
  if (!isRepeated) return own
  const installed = installedService(folder)
  if (installed === undefined) return { ...own, options: withEarlier(own.options, earlierStart(folder)) }
  const hasOtherOption = !isDeepStrictEqual({ ...installed.options, ...own.options }, installed.options)
  if (!isChange && !hasOtherOption && own.node === installed.node && own.main === installed.main) return own
  // A command that repeats all options describes the whole service, with its working folder and variables.
  const earlierNames = Object.keys(installed.options)
  if (earlierNames.length > 0 && earlierNames.every((name) => name in own.options)) return own
  // The working folder follows a project that has moved together with its Cardumen.
  const hasMoved = own.main !== installed.main && installed.main.startsWith(`${installed.workingFolder}/node_modules/`)
  return {
    ...own,
    ...(!hasMoved && existsSync(installed.workingFolder) && { workingFolder: installed.workingFolder }),
    variables: { ...installed.variables, ...own.variables },
    options: withEarlier(own.options, installed.options),
  }
}

/** Each state folder has its own unit. */
function unitOf(folder: string): { readonly name: string; readonly path: string } {
  const name = `cardumen-${hash('sha256', folder).slice(0, 8)}.service`
  return { name, path: join(process.env['XDG_CONFIG_HOME'] || join(homedir(), '.config'), 'systemd/user', name) }
}

async function unitText(folder: string, service: Service): Promise<string> {
  const { home, system } = locationAt(folder)
  const words = [service.main, 'host', 'serve', `--home=${home}`, `--system=${system}`, ...flagsOf(service.options)]
  const remembered = hostVariablesOf((await readRemembered(home)) ?? { engine: '' })
  const variables = Object.entries(service.variables).filter(([name]) => !(name in remembered))
  // `deploy/systemd/shop.service` explains KillMode and OOMPolicy.
  return `# Written by "cardumen join --at-boot", and removed by "cardumen host leave".
[Unit]
Description=Cardumen host

[Service]
WorkingDirectory=${service.workingFolder.replaceAll('%', '%%')}
${variables.map(([name, value]) => `Environment=${quoted(`${name}=${value}`)}`).join('\n')}
ExecStart=${[service.node, ...words.map((word) => word.replaceAll('$', () => '$$'))].map(quoted).join(' ')}
KillMode=mixed
OOMPolicy=continue
Restart=on-failure
RestartSec=5

[Install]
WantedBy=default.target
`
}

/** systemd reads the escapes of JSON, and expands `%`. */
function quoted(word: string): string {
  return JSON.stringify(word).replaceAll('%', '%%')
}

async function enableLingering(): Promise<void> {
  const user = String(process.getuid?.())
  const hint = `With systemd, run "sudo loginctl enable-linger ${user}" and repeat this command. Otherwise have your service manager run "cardumen host serve".`
  const state = await run('loginctl', ['show-user', user, '--property=Linger']).catch(() => '')
  if (state.includes('=yes')) return
  await run('loginctl', ['enable-linger', user], hint)
  // The user's service manager may only be starting now.
  await until(async () => (await systemctl('show-environment').catch(() => undefined)) !== undefined, managerMsMax)
}

function systemctl(...args: string[]): Promise<string> {
  return run('systemctl', ['--user', ...args])
}

async function run(tool: string, args: readonly string[], hint?: string): Promise<string> {
  // `sudo` and `su` leave this variable out.
  const env = { XDG_RUNTIME_DIR: `/run/user/${process.getuid?.()}`, ...process.env }
  try {
    return (await promisify(execFile)(tool, args, { env, timeout: toolMsMax })).stdout
  } catch (cause) {
    const why = (cause as NodeJS.ErrnoException).code === 'ENOENT' ? `${tool} is not installed.` : messageOf(cause)
    throw new CardumenError('process-failed', `The start at boot could not be changed: ${why.trim()}`, { cause, hint })
  }
}
