/** Makes a new member: it opens the engine, joins with the kernel, and starts the `System` on that member. */
import { flushCompileCache } from 'node:module'
import type { Parts as PartsClass } from '../../parts.ts'
import type { SystemEnvironment } from '../../system-environment.ts'
import { isUserProcess } from '../../../core/node/local/bundle-variables.ts'
import { hasProvider } from '../../../core/node/telemetry/registered-tracer.ts'
import { type JobThread, jobThreadKey, threadGlobals } from '../../../compute/node/jobs/job-thread.ts'
import { type Owner, workerThreadsOf } from '../../../compute/node/jobs/job-workers.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { replacedStatesIn } from '../../../engines/sqlite/state-files.ts'
import type { MemberOptions } from '../../../kernel/member.ts'
import type { Engine } from '../../../platform/engine.ts'
import { rootName } from '../../../core/naming/environment.ts'
import { keepReachChecked } from '../../../core/members/status/client.ts'
import { joiningCancelled, System } from '../../system.ts'
import { locationAt } from '../../../core/node/local/state-folder.ts'
import type { MountOptions } from '../../../files/node/mount/mount.ts'
import { drawMemberName } from '../../../core/node/local/member-name.ts'
import { rejoiningOf } from '../../../core/node/local/process-rejoining.ts'
import type { JoinSite } from '../reloads/join-site.ts'
import { noteServed } from '../reloads/repeated-joins.ts'
import type { PostgresEngine } from '../../../engines/postgres/postgres-engine.ts'
import type { JoinOptions, RoleOptions } from './join-options.ts'
import { hostEnvironment, hostVariables, processesOf } from './host-environment.ts'
import { type JoinSettings, joinSettingsOf } from './join-settings.ts'
import { joinMember, platformOf } from './member-platform.ts'
import { borrowOrOpen, openEngine } from './open-engine.ts'
import { keyVariable } from '../../../platform/encryption.ts'

/** Late enough not to delay the first calls. */
const cacheFlushDelayMs = 500

/** @param thread - set for the member that the jobs of this thread share. */
export async function joinNow(options: RoleOptions, thread?: JobThread, site?: JoinSite): Promise<System> {
  if (isUserProcess())
    throw new CardumenError('right-missing', 'A user process cannot join, because it cannot open the engine.', {
      hint: "Use userSystem(), or start this program with kind: 'system'.",
    })
  const settings = await joinSettingsOf(options, thread)
  const { folder, url, enrolment, engineOptions } = settings
  const openOwn = (): Promise<Engine> => openEngine(folder, enrolment, engineOptions)
  const opening = url === undefined ? openOwn() : borrowOrOpen(url, thread, openOwn)
  const loading = import('../../parts.ts')
  loading.catch(() => undefined)
  const engine = await opening
  // A remote engine can be silent for seconds; closing it fails whatever waits for it.
  const signal = engine.isRemote === true ? options.signal : undefined
  const onAbort = (): void => void engine.close().catch(() => undefined)
  signal?.addEventListener('abort', onAbort)
  try {
    const { Parts } = await loading
    return await startSystem({ options, settings, thread, site, engine }, Parts)
  } catch (error) {
    await engine.close()
    throw signal?.aborted === true ? joiningCancelled(signal) : error
  } finally {
    signal?.removeEventListener('abort', onAbort)
  }
}

interface Joining {
  readonly options: RoleOptions
  readonly settings: JoinSettings
  readonly thread: JobThread | undefined
  readonly site: JoinSite | undefined
  readonly engine: Engine
}

async function startSystem(joining: Joining, Parts: typeof PartsClass): Promise<System> {
  const { options, settings, thread, engine } = joining
  const { folder, address, url, enrolment, copy, switches, log } = settings
  const { contents = (thread === undefined && process.env['CARDUMEN_CONTENTS']) || undefined } = options
  if (contents !== undefined)
    await (await import('../../../core/node/platform/choose-shared-store.ts')).chooseStore(
      engine,
      contents,
      options.signal,
    )
  const { platform, host } = await platformOf(engine, { folder, url, enrolment, network: options.network })
  const isMetered = hasProvider('metrics') && switches.reportsMetrics
  const metrics = isMetered ? await import('../../../core/node/telemetry/open-telemetry-metrics.ts') : undefined
  const { name = await drawMemberName(engine, copy, options.command) } = options
  const lease = switches.hasLeaseOfHost ? await leaseOfHost(folder) : {}
  const memberOptions = { ...lease, ...options, name, isCaller: copy === undefined && !switches.servesAtOnce }
  const member = await joinMember(platform, memberOptions)
  member.reach.delegate = thread?.owner?.name
  const followsRoot = thread?.owner?.followsRoot ?? switches.followsRoot
  const owner = ownerOf(() => system, { ...lease, ...options, engine: address ?? '' }, settings, followsRoot)
  const system: System = await System.start(
    member,
    {
      ...hostEnvironment(folder, engine, mountOptionsOf(settings, host?.name), host?.name),
      ...hooksOf(joining, () => system),
      processes: processesOf(settings, engine, host?.name),
      warn: log.warn,
      logFailure: switches.logsProblems ? log.error : undefined,
      hasLogFile: switches.hasLogFile,
      replacedStates: () => replacedStatesIn(folder),
      joinsAnyRelease: switches.joinsAnyRelease,
      takesWork: switches.takesWork,
      breaksDeadlocks: options.breakDeadlocks,
      Parts,
      workers: workerThreadsOf(owner),
      capabilities: settings.capabilities,
      ...(options.capabilities === undefined &&
        (options.viewer ?? settings.capabilities) !== undefined && {
          chooseCapabilities: async (joined) =>
            (await import('./persons-root.ts')).capabilitiesFor(joined, folder, options.viewer, settings.capabilities),
        }),
      followsRoot,
      copy,
      release: settings.release,
      rejoining: rejoiningFor(joining, memberOptions, () => system),
    },
    options.signal,
  )
  metrics?.reportMetrics(system)
  // With PostgreSQL every member can be reached, through the database if need be.
  if (enrolment !== undefined) {
    void keepReachChecked(member)
    system.memberships.rejoined.add(() => void keepReachChecked(system.internals.member))
  }
  // Node writes its compile cache at exit, which a killed copy never reaches; its replacement would compile again.
  if (copy !== undefined) setTimeout(() => flushCompileCache(), cacheFlushDelayMs).unref()
  return system
}

/** By default a command reports its own end, and the member of a thread is replaced at its next use. */
function rejoiningFor(
  { options, settings, engine }: Joining,
  memberOptions: MemberOptions,
  system: () => System,
): SystemEnvironment['rejoining'] {
  const { folder, address, url, enrolment, copy, switches, log, engineOptions } = settings
  if (!switches.rejoins && options.rejoin !== true) return undefined
  const location = { folder, url, enrolment, network: options.network }
  return rejoiningOf({
    log,
    choice: copy === undefined && options.rejoin,
    systemId: engine.systemId,
    root: () => system().environment[rootName],
    stateFolder: address === undefined ? folder : undefined,
    outlastsRefusals: url !== undefined,
    open: (stopped, hasJoined) =>
      openEngine(folder, enrolment, {
        ...engineOptions,
        engine: address ?? '',
        signal: stopped,
        create: false,
        warn: (text) => (hasJoined() ? engineOptions.warn?.(text) : undefined),
      }),
    enter: async (next) => await joinMember((await platformOf(next, location)).platform, memberOptions),
  })
}

/** What the system tells the owner of this thread, or the user, about the code that it imports and serves. */
function hooksOf(
  { options, settings: { log }, thread, site }: Joining,
  system: () => System,
): Pick<SystemEnvironment, 'onImported' | 'onFirstImport' | 'onServed' | 'pagerOfProcess'> {
  const connectToPager = thread?.owner && thread.connectToPager
  return {
    onImported: thread?.owner && ((url) => thread.onImported(url)),
    onFirstImport() {
      if (threadGlobals[jobThreadKey] === undefined && process.execArgv.some((each) => each.startsWith('--env-file')))
        void import('../../../core/node/local/environment-warning.ts').then(({ warnOfOtherVariables }) =>
          warnOfOtherVariables(system()),
        )
    },
    onServed(work) {
      const isDeliberate = options.name !== undefined || options.release !== undefined
      const warning = site === undefined || isDeliberate ? undefined : noteServed(site, system(), work)
      if (warning !== undefined) log.warn(warning)
    },
    pagerOfProcess:
      connectToPager &&
      (async () => (await import('../../../compute/node/jobs/pager-port.ts')).pagerBehind(connectToPager())),
  }
}

function mountOptionsOf(settings: JoinSettings, host: string | undefined): MountOptions {
  const { folder, address, url, password, encryptionKey, log } = settings
  return {
    ...locationAt(folder),
    engine: address ?? '',
    env: url === undefined ? {} : hostVariables(host),
    login: async () => ({
      ...(url !== undefined &&
        (await (await import('../../../core/node/hosts/postgres-login.ts')).loginOfProgram(url, password)).variables),
      ...(encryptionKey !== undefined && { [keyVariable]: encryptionKey }),
    }),
    onFailure: log.warn,
  }
}

/** What `--lease` has stored. */
async function leaseOfHost(folder: string): Promise<Pick<JoinOptions, 'leaseTtlMs'>> {
  const text = (await import('../../../core/node/local/host-settings.ts')).hostSetting(folder, 'lease')
  return text === undefined ? {} : { leaseTtlMs: Number(text) }
}

function ownerOf(
  system: () => System,
  { engine, network, leaseTtlMs, release }: JoinOptions,
  { password, encryptionKey }: JoinSettings,
  followsRoot: boolean,
): Owner {
  return {
    describe: () => ({
      name: system().name,
      stateFolder: system().stateFolder,
      lendsEngine: 'commitFor' in system().internals.member.engine,
      time: system().internals.member.engine.time?.shared,
      options: {
        ...(engine !== undefined && { engine }),
        ...(network && { network }),
        ...(release !== undefined && { release }),
        ...(leaseTtlMs !== undefined && { leaseTtlMs }),
      },
      password,
      encryptionKey,
      followsRoot,
      capabilities: Object.entries(system().environment).map(([name, each]) => [name, Capability.toText(each)]),
    }),
    onImported: (url) => system().internals.work.onImported(url, true),
    onEnginePort(port) {
      const own = system().internals.member.engine
      const engine = (own.unencrypted ?? own) as PostgresEngine
      void import('../../../engines/postgres/lending/engine-lender.ts').then(({ lendEngine }) =>
        lendEngine(engine, port),
      )
    },
    onPagerPort(port) {
      const loading = Promise.all([
        import('../../../compute/node/jobs/pager-port.ts'),
        system().internals.files.memory.get(),
      ])
      void loading.then(([{ servePager }, { pager }]) => servePager(port, pager))
    },
  }
}
