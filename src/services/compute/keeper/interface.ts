/** Services that the system keeps running: how they are declared, and what the system tells about them. */
import type { Signal } from '../../../base/signal.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'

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
  /** Added to the environment of the daemon. */
  readonly env?: Readonly<Record<string, string>>
  /** What a copy has in `system.environment`. Default: what the declaring process has. */
  readonly capabilities?: Readonly<Record<string, Capability>>
  /** A copy that is not ready this long after its start has failed. Default 30,000. */
  readonly readyTimeoutMs?: number
  /** A copy that answers no poll for this long has failed. Default 10,000. */
  readonly hangTimeoutMs?: number
  /** Time for the running calls of a copy that is stopped. Default 10,000. */
  readonly stopTimeoutMs?: number
  /** After this many failures in a row, no more copies are started. Default 5. */
  readonly failuresMax?: number
}

/** Limits how long a request about kept services waits. */
export interface ServiceRequestOptions {
  readonly signal?: Signal | undefined
  /** Default 30,000; no limit for methods that wait for copies. */
  readonly timeoutMs?: number | undefined
}

/** The options of `system.keep` and of an upgrade. */
export type KeepOptions = ServiceSettings & ServiceRequestOptions

/** `waiting`: it lacks a daemon, a host or another service. `failed`: the keeper has given up. */
export type ServiceState = 'waiting' | 'starting' | 'running' | 'upgrading' | 'failed'

/** One process of a kept service. */
export interface CopyDescription {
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
  /** Counts upgrades and restarts, from 1. */
  readonly version: number
  /** The version that is on trial during an upgrade. */
  readonly nextVersion?: number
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

/** Lists, inspects and changes kept services. */
export interface Services {
  /** All kept services of the system. */
  list(options?: ServiceRequestOptions): Promise<ServiceDescription[]>
  /** @throws CardumenError `name-unknown`, `object-unknown`, `right-missing`, as all methods that take a path. */
  describe(path: string, options?: ServiceRequestOptions): Promise<ServiceDescription>
  /** Waits until all copies are ready and no old one is left. @throws CardumenError `service-failed`. */
  whenRunning(path: string, options?: ServiceRequestOptions): Promise<ServiceDescription>
  /**
   * Starts a new version beside the old one, and resolves when it has taken over. Settings that are left out stay.
   * @throws CardumenError `upgrade-failed` if it did not become ready, and the old version goes on; `module-failed`.
   */
  upgrade(path: string, module: ModuleUrl, options?: KeepOptions): Promise<ServiceDescription>
  /** Like an upgrade to the same stored module. Also starts a service again that has failed. */
  restart(path: string, options?: ServiceRequestOptions): Promise<ServiceDescription>
  /** Deletes the declaration. Its copies finish their calls and end. */
  remove(path: string, options?: ServiceRequestOptions): Promise<void>
  /** The output of the last copy that failed, then that of each copy that is running. */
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
  /** By path. A `module` that is not a URL is a file path, relative to the configuration file. */
  readonly services: Readonly<Record<string, ServiceSettings & { readonly module: ModuleUrl }>>
}

/** Gives its type to the default export of `cardumen.config.ts`, which `cardumen up` and `cardumen service apply` read. */
export function defineConfig(config: Partial<Config>): Config {
  return { services: {}, ...config }
}
