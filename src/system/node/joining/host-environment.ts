/**
 * Supplies a system's services with what they need from a real machine: folders on its disk, facts about the user and
 * the process, and a way to start other programs. The services never use Node's APIs for these themselves, so that the
 * simulator can supply virtual ones instead.
 *
 * It is called when a process joins. For a job, it provides the folder for large values and `runAsJob`, which makes the
 * job known to the code that it runs. The *state folder* is where a system keeps its data on this machine. A *kept
 * service* is a program that the system's daemons keep running. A *confined* process runs under Node's permission
 * model.
 */
import { freemem } from 'node:os'
import { isPostgresAddress } from '../../../engines/engine-address.ts'
import { currentJob } from '../../../os/workers/current-job.ts'
import type { SystemEnvironment } from '../../system-environment.ts'
import { bundleProject, isConfined, syncRelayVariable } from '../../../core/node/local/bundle-variables.ts'
import { captureConsole } from '../../../work/node/emit-and-log.ts'
import { ProjectFiles } from '../../../compute/node/jobs/project-files.ts'
import { jobThreadKey, threadGlobals } from '../../../compute/node/jobs/job-thread.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { ChildProcess, Processes, ProcessEvents, ProcessSpec } from '../../../platform/processes.ts'
import { faultsVariable } from '../../../compute/faults/interface.ts'
import { copyVariable } from '../../../compute/keeper/interface.ts'
import { lazyBundleFiles } from '../../../compute/node/bundles/sent-code.ts'
import { cacheFolderOf, ContentFolder, openBucket } from '../../../core/node/platform/content-folder.ts'
import { childProcesses } from '../../../compute/node/programs/child-processes.ts'
import { startOwning } from '../../../compute/node/programs/start-owning.ts'
import {
  hostNameVariable,
  hostVariableNames,
  projectFolderOf,
  variablesFor,
} from '../../../core/node/local/state-folder.ts'
import type { MountOptions } from '../../../files/node/mount/mount.ts'
import type { PostgresEngine } from '../../../engines/postgres/postgres-engine.ts'
import { usableThreads } from '../../../os/container.ts'
import { ownSubmitter } from '../../../os/inherited-state.ts'
import { loginFileVariable } from '../../../os/host-login.ts'
import { submittedVariables, variablesForPrograms, withHostSearchPath } from '../../../os/submitted-variables.ts'
import { currentFolder } from '../../../os/working-folder.ts'
import { isRemoved } from '../../../os/own-node.ts'
import { keyFileVariable } from '../../../platform/encryption.ts'
import type { JoinSettings } from './join-settings.ts'

/** @param host - the name of this host, in a system on several machines. */
export function hostEnvironment(
  stateFolder: string,
  engine: Engine,
  mounting: MountOptions,
  host?: string,
): Omit<SystemEnvironment, 'workers' | 'processes' | 'warn'> {
  const contentFiles = new ContentFolder(stateFolder, engine.systemId)
  const pinnedProject = threadGlobals[jobThreadKey]?.pinnedProject
  const projectFolder = pinnedProject ?? bundleProject() ?? projectFolderOf(stateFolder)
  return {
    stateFolder,
    contentFiles,
    cacheFiles: cacheFolderOf(stateFolder, engine.systemId),
    openBucket,
    bundleFiles: lazyBundleFiles({ stateFolder, projectFolder, contentFolder: contentFiles.path }),
    openLocalFile: async (path) => (await import('../../../core/node/platform/open-local-file.ts')).openLocalFile(path),
    findInMount: async (place, root) =>
      (await import('../../../compute/node/working-folders/find-in-mount.ts')).findInMount(place, stateFolder, root),
    people: {
      submitter: (hasNamedFolder) => ({
        ...ownSubmitter(),
        searchPath: process.env['PATH'] || undefined,
        ...(hasNamedFolder === true && { folder: currentFolder() }),
      }),
      currentFolder,
      // A kept service gets the environment of its host, and not that of the process that submitted it.
      variablesWith: (given) => (copyVariable in given ? given : { ...submittedVariables(), ...given }),
      searchPathFor: withHostSearchPath,
      async start(start, ...call) {
        const { startForPerson } = await import('../../../compute/node/working-folders/start-for-person.ts')
        const { withScriptFolder } = await import('../../../compute/node/working-folders/script-folder.ts')
        return await startForPerson(stateFolder, withScriptFolder(start), ...call)
      },
      review: async (wanted) =>
        (await import('../../../compute/node/working-folders/start-for-person.ts')).reviewOf(stateFolder, wanted),
    },
    async openWorkingFolders(member, filesAt) {
      const { HostFolders } = await import('../../../compute/node/working-folders/host-folders.ts')
      return new HostFolders(
        member,
        filesAt,
        { stateFolder, projectFolder, contentFolder: contentFiles.path },
        mounting,
      )
    },
    runAsJob(job, work) {
      captureConsole()
      currentJob.run(job, work)
    },
    // A member under Node's permission model takes another host name. Daemons of this host then treat its modules like those
    // from elsewhere, and restrict them too.
    project: new ProjectFiles(projectFolder, isConfined() ? `${host} (confined)` : host, process.argv[1]),
    isConfined: isConfined(),
    isPinnedCode: pinnedProject !== undefined,
    threadsDefault: usableThreads(),
    freeMegabytes: () => Math.floor(freemem() / 1_048_576),
    faultsTo: process.env[faultsVariable] || undefined,
    processStatus,
    killProcess: (pid) => void process.kill(pid, 'SIGKILL'),
  }
}

/**
 * Starts programs with the variables by which they join this member's system: its state folder, engine and login.
 *
 * In a system of one machine, the caller may set those variables to choose another system, unless the program is a kept
 * service. In a system of several machines, the caller's values may be those of another host, so they are overridden.
 * @param host - undefined in a system of one machine.
 */
export function processesOf(
  { folder: stateFolder, address, password, encryptionKey }: JoinSettings,
  engine: Engine,
  host: string | undefined,
): Processes {
  const isPostgres = isPostgresAddress(address)
  const joinVariables = { ...variablesFor(stateFolder, address), ...(isPostgres && hostVariables(host)) }
  return {
    ...childProcesses,
    start: async (spec, events) => {
      // A user process (a program with restricted rights) must not join, and only talks through its relay. It learns
      // neither where the engine is, nor the capability to which its crashes are reported.
      if (spec.relay !== undefined)
        return await childProcesses.start({ ...spec, env: { ...spec.env, [faultsVariable]: '' } }, events)
      const isKeptService = copyVariable in spec.env
      const hasChosenSystem =
        host === undefined && !isKeptService && Object.keys(joinVariables).some((name) => name in spec.env)
      const nodeArguments = [...(spec.nodeArguments ?? [])]
      const isConfinedProgram = nodeArguments.includes('--permission')
      const login =
        isPostgres && (isConfinedProgram || password !== undefined)
          ? await (await import('../../../core/node/hosts/postgres-login.ts')).loginOfProgram(address, password)
          : undefined
      const pooler = isPostgres && isConfinedProgram && (await poolerVariablesFor(engine as PostgresEngine))
      // A kept service belongs to the host's account, and has all of its variables.
      const baseEnv = isKeptService ? undefined : variablesForPrograms()
      const postgres = isPostgres ? { url: address, variables: login?.variables } : undefined
      const stored =
        baseEnv && (await (await import('./program-login.ts')).storeProgramLogin(stateFolder, engine, postgres))
      const ofKey =
        encryptionKey === undefined ? undefined : (await import('./program-login.ts')).keyVariablesOf(encryptionKey)
      const readable = [
        ...(login?.files ?? []),
        stored?.[loginFileVariable] ?? [],
        ofKey?.[keyFileVariable] ?? [],
      ].flat()
      if (isConfinedProgram) nodeArguments.push(...readable.map((path) => `--allow-fs-read=${path}`))
      const own = !hasChosenSystem && { ...joinVariables, ...stored, ...ofKey }
      const env = { ...(isKeptService && login?.variables), ...spec.env, ...own, ...pooler }
      // If this host hands out its GPUs, a program that has reserved none sees none. A kept service cannot reserve any,
      // and uses those that its own settings name.
      if (!isKeptService)
        Object.assign(
          env,
          (await import('../../../compute/node/detached/pool/host-capacity.ts')).hiddenCardsFor(stateFolder, env),
        )
      const joining = { ...spec, nodeArguments, env, baseEnv, isKilledAtOnce: isKeptService }
      const { executable: terms } = spec
      if (terms?.slurm !== undefined)
        return await (await import('../../../compute/node/detached/slurm/start-job.ts')).startJob(
          joining,
          terms,
          terms.slurm,
          events,
        )
      if (!isConfinedProgram) return await childProcesses.start(joining, events)
      return await startWithSyncRelay(new ContentFolder(stateFolder, engine.systemId).path, joining, events)
    },
  }
}

async function startWithSyncRelay(folder: string, spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess> {
  const relay = await (await import('../../../core/node/platform/sync-relay.ts')).openSyncRelay(folder)
  const env = { ...spec.env, [syncRelayVariable]: relay.address }
  return await startOwning(
    () => relay.close(),
    events,
    (ownEvents) => childProcesses.start({ ...spec, env }, ownEvents),
  )
}

async function poolerVariablesFor({ database }: PostgresEngine): Promise<Record<string, string>> {
  const { poolerVariablesOf } = await import('../../../core/node/hosts/pooler-location.ts')
  return await poolerVariablesOf(database.address)
}

/** The variables that describe this host. Unset ones are empty, so that they still override the caller's. */
export function hostVariables(name = ''): Record<string, string> {
  const inherited = hostVariableNames.map((variable) => [variable, process.env[variable] ?? ''] as const)
  return { ...Object.fromEntries(inherited), [hostNameVariable]: name }
}

function processStatus(): ReturnType<SystemEnvironment['processStatus']> {
  const { user, system } = process.cpuUsage()
  return {
    pid: process.pid,
    upMs: Math.round(process.uptime() * 1_000),
    residentBytes: residentBytes(),
    cpuMs: Math.round((user + system) / 1_000),
    nodeVersion: process.versions.node,
    ...(isRemoved(process.execPath) && { removedNode: process.execPath.replace(/ \(deleted\)$/, '') }),
  }
}

/** On Linux without `/proc`, only the peak is known. */
function residentBytes(): number {
  try {
    return process.memoryUsage.rss()
  } catch {
    return process.resourceUsage().maxRSS * 1_024
  }
}
