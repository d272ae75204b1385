/** `cardumen join` and `host leave` for a system in PostgreSQL, which has no enrolment: they store and delete its URL. */
import { rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname } from 'node:path'
import process from 'node:process'
import { isDeepStrictEqual } from 'node:util'
import { usageError } from '../../admin/errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { visible } from '../../base/safe-text.ts'
import { attempt } from '../../base/thrown.ts'
import { parsePostgresAddress } from '../../engines/postgres/connection/postgres-address.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import { down } from '../../system/node/daemons/down.ts'
import { neighboursOf, refuseTakenNames } from '../../system/node/daemons/other-hosts.ts'
import { hostIdentityOf } from '../../core/node/hosts/host-identity.ts'
import { checkHostLocation } from '../../core/node/hosts/host-location.ts'
import { pooledMarkPath, renewalPath } from '../../core/node/hosts/pooler-location.ts'
import { runningDaemons } from '../../core/node/local/daemon-records.ts'
import { writePrivateFile } from '../../core/node/local/private-file.ts'
import {
  defaultSystem,
  engineVariable,
  programLoginPath,
  enrolmentFolderOf,
  hasState,
  hostNameVariable,
  isEnrolled,
  locationAt,
  needsNoEnrolment,
  stateFolderOf,
} from '../../core/node/local/state-folder.ts'
import { userName } from '../../os/user-name.ts'
import { asksForMembers, startsMembers } from '../shell/earlier-start.ts'
import { joinAs } from '../shell/joined.ts'
import {
  hostVariablesOf,
  readRemembered,
  rememberedPath,
  type RememberedSystem,
} from '../../core/node/local/remembered-system.ts'
import { tellDaemons } from '../shell/start-daemons.ts'
import { note, print } from '../shell/terminal.ts'
import { type HostOptions, startMembers } from './host-options.ts'
import { checkReplacedLogin, effectOnDaemons, otherLoginOf, storeLogin } from './renewed-login.ts'

type JoinOptions = HostOptions & { readonly global?: boolean }

/** Stores nothing unless the URL works and the name is free. */
export async function joinPostgres(engine: string, options: JoinOptions): Promise<void> {
  if (options.system !== undefined)
    throw usageError('In PostgreSQL, ?schema=NAME in the URL takes the place of --system.')
  checkHostLocation(options)
  const { label } = parsePostgresAddress(engine)
  const localFolder = enrolmentFolderOf({ ...options, engine: '', system: defaultSystem })
  if (isEnrolled(localFolder)) throw hostOfAnother(localFolder)
  if (runningDaemons(localFolder).length > 0) throw stillRunning(`Members of the system in ${localFolder} are running.`)
  const home = dirname(localFolder)
  const earlier = await readRemembered(home)
  const wanted = settingsOf(home, engine, earlier, options)
  const isOverridden = (process.env[engineVariable] ?? engine) !== engine
  Object.assign(process.env, hostVariablesOf(wanted), { [engineVariable]: engine, CARDUMEN_HOME: home })
  const stateFolder = stateFolderOf(options)
  await checkReplacedLogin(stateFolder, engine)
  const hasChanged = earlier !== undefined && !isSame(wanted, earlier)
  const staysStopped = hasChanged && !startsMembers(stateFolder) && !asksForMembers(options)
  const colleague = await chooseName(wanted, { ...options, start: options.start && !staysStopped })
  const remembered = colleague === undefined ? wanted : { ...wanted, name: personalNameOf(colleague.host) }
  writePrivateFile(pooledMarkPath(stateFolder), '')
  storeLogin(stateFolder, engine, earlier?.engine)
  writePrivateFile(rememberedPath(home), `${JSON.stringify(remembered, undefined, 2)}\n`)

  const { name, site, address } = hostIdentityOf(stateFolder)
  if (options.json !== true) {
    print(`This machine is the host "${name}" of ${label}.`)
    note(`Commands ${scopeOf(home, remembered)} now use it. Its URL is in ${rememberedPath(home)}.`)
    note(`Outside "cardumen shell", your own programs still need ${engineVariable}.`)
  }
  const effect = effectOnDaemons(stateFolder, engine, earlier?.engine)
  if (effect !== undefined) note(effect)
  if (hasState(localFolder)) note(`To reach the system in ${localFolder}, add --system ${defaultSystem}.`)
  if (isOverridden) note(`${engineVariable} has priority, and has another value in this terminal: unset it.`)
  if (colleague !== undefined) {
    note(visible(`The user ${colleague.user} has already joined this machine as "${colleague.host}".`))
    if (options.cores === undefined)
      note(
        `So that its cores count once, "${name}" offers none to queued programs. "cardumen up --cores N" changes that.`,
      )
  }
  const repeat = { isRepeated: earlier !== undefined, hasChanged }
  const daemons = await startMembers(stateFolder, { ...(colleague && { cores: 0 }), ...options }, repeat)
  if (options.json === true)
    print(JSON.stringify({ name, site, address, engine: label, stateFolder, daemons: daemons ?? [] }))
  else if (daemons !== undefined) tellDaemons(daemons)
}

/**
 * Two users cannot be one host, since they share neither files nor sockets. So if a colleague has joined this machine
 * under the wanted name, this process takes a personal one. Resolves to a daemon of that colleague.
 * @throws CardumenError `name-taken`, and the errors of `join`.
 */
async function chooseName({ name }: RememberedSystem, options: JoinOptions): Promise<MemberEntry | undefined> {
  await using system = await joinAs(options)
  if (!options.start) return undefined
  const colleague = neighboursOf(system).find(({ host }) => host === name)
  if (colleague !== undefined) process.env[hostNameVariable] = personalNameOf(colleague.host)
  const own = hostIdentityOf(system.stateFolder).name
  const namesakes = system.members().flatMap(({ id, host }) => (host === own ? id : []))
  await refuseTakenNames(system, namesakes)
  return colleague
}

/** The two parts are cut so that the name has at most 63 characters. */
function personalNameOf(host: string): string {
  const user = userName()
    .toLowerCase()
    .replaceAll(/[^a-z0-9._-]/g, '_')
  return `${host.slice(0, 38)}-${user.slice(0, 24)}`
}

/** A repeated `join` keeps the settings that it leaves out. */
function settingsOf(
  home: string,
  engine: string,
  earlier: RememberedSystem | undefined,
  options: JoinOptions,
): RememberedSystem {
  const folder = stateFolderOf({ home, engine })
  if (earlier !== undefined && !isSystemOf(earlier, folder)) {
    const earlierFolder = stateFolderOf({ home, engine: earlier.engine })
    throw otherLoginOf(engine, earlier.engine, earlierFolder) ?? hostOfAnother(rememberedPath(home))
  }
  const isRenamed = options.name !== undefined && personalNameOf(options.name) !== earlier?.name
  const name = isRenamed ? options.name : earlier?.name
  const { site = earlier?.site, address = earlier?.address } = options
  const ports = options.ports === undefined ? earlier?.ports : `${options.ports.first}-${options.ports.last}`
  const settings = { engine, name, site, address, ports, isGlobal: options.global ?? earlier?.isGlobal }
  const isChanged = !isDeepStrictEqual(hostVariablesOf(settings), hostVariablesOf(earlier ?? { engine }))
  if (isChanged && runningDaemons(folder).length > 0)
    throw stillRunning('The members of this host are running with another name, site, address or range of ports.')
  return settings
}

function isSame(left: RememberedSystem, right: RememberedSystem): boolean {
  const [one, other] = [left, right].map((each) => [each.engine, each.isGlobal === true, hostVariablesOf(each)])
  return isDeepStrictEqual(one, other)
}

/** Returns the name of the host. */
export async function leavePostgres(stateFolder: string): Promise<string> {
  const home = dirname(stateFolder)
  const remembered = await readRemembered(home)
  if (remembered === undefined || !isSystemOf(remembered, stateFolder)) throw needsNoEnrolment()
  await down(locationAt(stateFolder))
  rmSync(rememberedPath(home))
  rmSync(pooledMarkPath(stateFolder), { force: true })
  rmSync(renewalPath(stateFolder), { force: true })
  rmSync(programLoginPath(stateFolder), { force: true })
  return hostIdentityOf(stateFolder).name
}

function isSystemOf({ engine }: RememberedSystem, stateFolder: string): boolean {
  return stateFolderOf({ home: dirname(stateFolder), engine }) === stateFolder
}

function scopeOf(home: string, { isGlobal }: RememberedSystem): string {
  if (isGlobal === true) return 'in folders without a system of their own'
  return dirname(home) === attempt(homedir) ? 'outside of Node projects' : `with the state folder ${home}`
}

function hostOfAnother(path: string): CardumenError {
  return usageError(
    `This machine is a host of another system, according to ${path}.`,
    'Run "cardumen host leave" first.',
  )
}

function stillRunning(message: string): CardumenError {
  return new CardumenError('state-in-use', message, { hint: 'Run "cardumen down" first.' })
}
