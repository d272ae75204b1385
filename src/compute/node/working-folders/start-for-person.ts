/**
 * Starts a program as its person's. Every host tells it that person, its id and its submitter's folder, and passes on what it
 * would inherit from its submitter. A host with homes also gives it the person's home and a scratch folder.
 *
 * All programs still run as the host's account, so this prevents accidents and protects nothing.
 */
import { randomUUID } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import { cachesByVariable } from '../../../os/host-variables.ts'
import { statedUmask, umaskVariable } from '../../../os/inherited-state.ts'
import { accountHome, accountHomeVariable, folderNameOf, personVariable } from '../../../os/user-name.ts'
import {
  type ChildProcess,
  type HostReview,
  type Inheritance,
  type Processes,
  type ProcessEvents,
  type ProcessSpec,
  programIdVariable,
  submitFolderVariable,
} from '../../../platform/processes.ts'
import { copyVariable } from '../../keeper/interface.ts'
import { capabilitiesVariable, parseCapabilities } from '../../../core/naming/environment.ts'
import type { Homes } from '../../../core/node/local/host-settings.ts'
import { differencesOf, launcherOf, localeVariablesOf } from '../programs/inheritance.ts'
import { isConfinedModule } from '../programs/child-processes.ts'
import { programIdOf } from '../programs/program-id.ts'
import { startOwning } from '../programs/start-owning.ts'
import { homesFor, sharesAccountHome, usualHomes } from './program-homes.ts'
import { scratchFolder } from './scratch-folder.ts'

const foldersInHome = {
  XDG_CACHE_HOME: '.cache',
  XDG_CONFIG_HOME: '.config',
  XDG_DATA_HOME: '.local/share',
  XDG_STATE_HOME: '.local/state',
}

interface Home extends Pick<ProcessSpec, 'sharedHome'> {
  /** Undefined if the program cannot reach its person's home. */
  readonly folder: string | undefined
  readonly variables?: Readonly<Record<string, string>>
}

/** @throws CardumenError `process-failed`, `option-invalid`. */
export async function startForPerson(
  stateFolder: string,
  start: Processes['start'],
  spec: ProcessSpec,
  events: ProcessEvents,
): Promise<ChildProcess> {
  const { submitter } = spec
  // A user process inherits nothing, and a kept service belongs to the host's account.
  if (submitter === undefined || spec.relay !== undefined || copyVariable in spec.env) return await start(spec, events)
  const { [umaskVariable]: _umask, ...given } = spec.env
  const umask = statedUmask(spec.env)
  const own = (workingFolder: string | undefined): Record<string, string> => ({
    [personVariable]: submitter.person,
    USER: submitter.person,
    LOGNAME: submitter.person,
    [programIdVariable]: programIdOf(randomUUID()),
    [submitFolderVariable]: submitter.folder ?? resolve(workingFolder ?? '.'),
    ...given,
  })
  const launcher = launcherOf({ ...submitter, umask: umask ?? submitter.umask })
  const locale = await localeVariablesOf(submitter)
  const { root } = parseCapabilities(spec.env[capabilitiesVariable] ?? '')
  const homes = await homesFor(stateFolder, submitter.person, root)
  const { fileInHome, args } = spec
  const command = fileInHome && { module: 'file:///bin/sh', args: ['-c', 'exec "$0" "$@"', fileInHome, ...args] }
  if (homes === undefined) {
    if (spec.isInHome === true && !sharesAccountHome(stateFolder, submitter.person)) throw lacksHome(submitter.person)
    const workingFolder = spec.isInHome === true ? accountHome() : spec.workingFolder
    return await start(
      { ...spec, ...command, env: { ...locale, ...own(workingFolder) }, launcher, workingFolder },
      events,
    )
  }

  const cores = given['CARDUMEN_CORES']
  const home = await prepared(() => homeOf(stateFolder, homes, folderNameOf(submitter.person), spec))
  if (spec.isInHome === true && home.folder === undefined) throw lacksHome(submitter.person)
  const scratch = await prepared(scratchFolder)
  const variables = {
    ...locale,
    ...variablesOfHome(home.folder ?? scratch.path),
    ...home.variables,
    TMPDIR: scratch.path,
    // OpenBLAS and MKL follow this too. Their own variables would override a script that sets it.
    ...(cores !== undefined && { OMP_NUM_THREADS: cores }),
  }
  return await startOwning(
    () => scratch.remove(),
    events,
    (ownEvents) => {
      const workingFolder = spec.isInHome === true ? home.folder : spec.workingFolder
      const { sharedHome } = home
      return start(
        { ...spec, ...command, env: { ...variables, ...own(workingFolder) }, launcher, workingFolder, sharedHome },
        ownEvents,
      )
    },
  )
}

export async function reviewOf(stateFolder: string, wanted: Inheritance): Promise<HostReview> {
  const homes = await usualHomes(stateFolder)
  return { homes: homes?.folder, sharedPath: homes?.sharedPath, differences: await differencesOf(wanted) }
}

async function homeOf(stateFolder: string, homes: Homes, name: string, spec: ProcessSpec): Promise<Home> {
  const folder = join(homes.folder, name)
  const { HOME: given = folder } = spec.env
  if (given !== folder || isConfinedModule(spec)) return { folder: given }
  if (homes.sharedPath === undefined) {
    await mkdir(folder, { recursive: true })
    return { folder }
  }
  if (parseCapabilities(spec.env[capabilitiesVariable] ?? '')['root'] === undefined) return { folder: undefined }
  const cache = join(stateFolder, 'caches', name)
  await mkdir(cache, { recursive: true, mode: 0o700 })
  const others = Object.entries(cachesByVariable).map(([variable, each]) => [variable, join(cache, each)] as const)
  return {
    folder,
    sharedHome: join(homes.sharedPath, name),
    variables: { XDG_CACHE_HOME: cache, ...Object.fromEntries(others) },
  }
}

/** Neither the home of this host's account nor a scratch folder may stand for the submitter's. */
function lacksHome(person: string): CardumenError {
  return new CardumenError('process-failed', `the program would have no home of ${person} to work in`)
}

/** XDG_RUNTIME_DIR stays the host's, since it locates the sockets of members. */
function variablesOfHome(home: string): Record<string, string> {
  const inherited = Object.entries(foldersInHome).filter(([name]) => name in process.env)
  return {
    ...Object.fromEntries(inherited.map(([name, folder]) => [name, join(home, folder)])),
    HOME: home,
    [accountHomeVariable]: attempt(accountHome) ?? '',
  }
}

/** A caller that gets `process-failed` tries another host. */
async function prepared<Result>(create: () => Result | Promise<Result>): Promise<Result> {
  try {
    return await create()
  } catch (cause) {
    const message = `The program's home or scratch folder cannot be created: ${messageOf(cause)}`
    throw new CardumenError('process-failed', message, { cause })
  }
}
