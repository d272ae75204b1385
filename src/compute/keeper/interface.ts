/** Services that the system keeps running: how they are declared, and what the system tells about them. */
import type { CountedLine } from '../../base/counted-lines.ts'
import type { Signal } from '../../base/signal.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'

/** Daemons load the keeper only in a system that has this mark. */
export const keeperFeature = 'services'
/** Tells a process which copy it is. */
export const copyVariable = 'CARDUMEN_COPY'

/** A module's URL or absolute path. */
export type ModuleUrl = string | { readonly href: string }

/** How a kept service is placed, started and stopped. */
export interface ServiceSettings {
  /** Processes that share the calls. Default 1. */
  readonly copies?: number
  /** Paths of kept services that must be ready whenever a copy of this one starts. */
  readonly after?: readonly string[]
  /** With `hosts`, no host gets more than its share of the copies. Default `members`: the least used daemons. */
  readonly spread?: 'members' | 'hosts'
  /** The only hosts that may run it. Default: all. */
  readonly hosts?: readonly string[]
  readonly args?: readonly string[]
  /** Added to the environment of the daemon. An upgrade adds them to the variables that the service has. */
  readonly env?: Readonly<Record<string, string>>
  /** Variables of the service that an upgrade removes. */
  readonly unsetEnv?: readonly string[]
  /** Modules that a copy loads first, as for `node --import`: file URLs or absolute paths. They are stored with the program. */
  readonly import?: string | readonly string[]
  /** What a copy has in `system.environment`. Default: what the declaring process has. */
  readonly capabilities?: Readonly<Record<string, Capability>>
  /** A copy that is not ready this long after its start has failed. Default 30,000. */
  readonly readyTimeoutMs?: number
  /** A copy that answers no poll for this long has failed. Default 10,000. */
  readonly hangTimeoutMs?: number
  /** Time for the running calls of a copy that is stopped. Default 10,000. */
  readonly stopTimeoutMs?: number
  /** After this many failures in a row, no more copies are started. Default Infinity. */
  readonly failuresMax?: number
  /** If a copy fails this soon after an upgrade has taken over, the upgrade is rolled back. Default 15,000; 0 for never. */
  readonly probationMs?: number
  /** The names of operations, or of whole services, that this version may stop serving. */
  readonly allowRemoval?: readonly string[]
}

/** Limits how long a request about kept services waits. */
export interface ServiceRequestOptions {
  readonly signal?: Signal | undefined
  /** Default 30,000; no limit for methods that wait for copies. */
  readonly timeoutMs?: number | undefined
}

/** The options of `system.keep`. */
export type KeepOptions = ServiceSettings & ServiceRequestOptions

/** The options of the methods that wait for a version to run. */
export interface ServiceWaitOptions extends ServiceRequestOptions {
  /** Also waits until the version has passed its probation. */
  readonly waitForProbation?: boolean | undefined
}

/** `waiting`: it lacks a daemon, a host or another service. `failed`: the keeper has given up. */
export type ServiceState = 'waiting' | 'starting' | 'running' | 'upgrading' | 'failed'

/** One process of a kept service. */
export interface CopyDescription {
  /** Counts the processes that were started for the service, from 1. Its lines in the log have it. */
  readonly number: number
  readonly host: string
  /** The daemon whose child it is. */
  readonly daemon: string
  readonly version: number
  readonly state: 'starting' | 'ready' | 'stopping'
  readonly pid?: number
}

/** The declaration and the current state of a kept service. */
export interface ServiceDescription {
  readonly path: string
  readonly state: ServiceState
  /** Why it is not simply running; or the last failure or rollback. */
  readonly reason?: string
  readonly module: string
  /** Counts upgrades, restarts and rollbacks by hand, from 1. */
  readonly version: number
  /** The version that is on trial during an upgrade. */
  readonly nextVersion?: number
  /** The version that `rollback` would bring back. */
  readonly previousVersion?: number
  /** Set during the probation after an upgrade: how much longer a failure rolls it back. */
  readonly probationLeftMs?: number
  /** Set during the pause after a failure: the time until the next copy starts. */
  readonly restartInMs?: number
  /** The SHA-256 of the stored module and its imports. */
  readonly digest: string
  readonly after: readonly string[]
  /** The only hosts that may run it; absent if all may. */
  readonly hosts?: readonly string[]
  readonly copiesWanted: number
  /** The copies that take calls. */
  readonly copiesReady: number
  readonly copies: readonly CopyDescription[]
  /** Copies that have failed since the service was first declared. */
  readonly failures: number
}

/** The end of what one copy wrote to stdout and stderr. */
export interface CopyOutput {
  readonly host: string
  readonly version: number
  /** Set for the last copy that failed: how it did. */
  readonly failure?: string
  readonly text: string
}

/** One line in the log of a kept service. */
export interface ServiceLogLine extends CountedLine {
  /** Grows by one from line to line. Pass the last as `after` to continue. */
  readonly offset: number
  /** When the copy's daemon read it, by the clock of that host. */
  readonly atMs: number
  /** The `number` of the copy. */
  readonly copy: number
  readonly version: number
  readonly host: string
  /** `system`: the daemon says that the copy starts, how it has ended, or how many lines were dropped. */
  readonly stream: 'stdout' | 'stderr' | 'system'
  /** Without the secrets of Cardumen, and without control characters other than tabs. */
  readonly text: string
}

/** The options of `services.logs`. */
export interface ServiceLogsOptions {
  /** Continues after this offset. Default: from the oldest line that is kept. */
  readonly after?: number | undefined
  /** Begins at most this many lines before the end. */
  readonly tail?: number | undefined
  /** Whether it waits for more until the service is removed. Default false. */
  readonly follow?: boolean | undefined
  /** Whether `text` keeps the escape sequences of colours. Default false. */
  readonly colours?: boolean | undefined
  /** Ends the reading with `cancelled`. */
  readonly signal?: Signal | undefined
}

/** Lists, inspects and changes kept services. */
export interface Services {
  /** All kept services of the system. */
  list(options?: ServiceRequestOptions): Promise<ServiceDescription[]>
  /** @throws CardumenError `name-unknown`, `object-unknown`, `right-missing`, as all methods that take a path. */
  describe(path: string, options?: ServiceRequestOptions): Promise<ServiceDescription>
  /**
   * Waits until all copies are ready and no old one is left.
   * @throws CardumenError `service-failed` at the limit of failures; without one, at the fifth or a later one in a row.
   */
  whenRunning(path: string, options?: ServiceWaitOptions): Promise<ServiceDescription>
  /**
   * Starts a new version beside the old one, and resolves when it has taken over. Settings that are left out stay.
   * @throws CardumenError `upgrade-failed` if it was rolled back, and the old version goes on; `module-failed`.
   */
  upgrade(path: string, module: ModuleUrl, options?: KeepOptions & ServiceWaitOptions): Promise<ServiceDescription>
  /**
   * Brings back the stored module, arguments and environment of the previous version, or cancels an upgrade that has not
   * taken over yet.
   * @throws CardumenError `upgrade-failed` if there is no previous version, or it does not become ready.
   */
  rollback(path: string, options?: ServiceRequestOptions): Promise<ServiceDescription>
  /** Like an upgrade to the same stored module. Also starts a service again that has failed. */
  restart(path: string, options?: ServiceRequestOptions): Promise<ServiceDescription>
  /** Deletes the declaration. Its copies finish their calls and end. */
  remove(path: string, options?: ServiceRequestOptions): Promise<void>
  /** Yields the last 4 MiB of what all its copies have printed, past and present, oldest first. */
  logs(path: string, options?: ServiceLogsOptions): AsyncIterable<ServiceLogLine>
  /** The last 16 KiB of the output of the last copy that failed, then that of each copy that is running. */
  output(path: string, options?: ServiceRequestOptions): Promise<CopyOutput[]>
  /** For a kept program that serves nothing: says that it is ready. Does nothing in other programs. */
  reportReady(): Promise<void>
}

/** What members need to run the modules of a program: its variables and its loader. */
export interface MemberSettings {
  /** Files with variables, as for `node --env-file`. A later file has priority, and the environment of the command most. */
  readonly envFile?: string | readonly string[]
  /** Modules that each member and each of its threads loads first, as for `node --import`. */
  readonly import?: string | readonly string[]
}

/** What `cardumen.config.ts` exports. */
export interface Config {
  /** For `cardumen up` and `cardumen host serve`. Paths are relative to the configuration file. */
  readonly members?: MemberSettings
  /** By path. The paths of files are relative to the configuration file. */
  readonly services: Readonly<Record<string, ServiceSettings & MemberSettings & { readonly module: ModuleUrl }>>
}

/** Gives its type to the default export of `cardumen.config.ts`, which `cardumen up` and `cardumen service apply` read. */
export function defineConfig(config: Partial<Config>): Config {
  return { services: {}, ...config }
}
