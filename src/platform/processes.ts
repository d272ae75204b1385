/**
 * Child processes of a member, for `system.run` and `system.exec`.
 */
import type { SlurmJob } from './slurm-job.ts'
export interface Processes {
  /** @throws CardumenError `process-failed` if the process cannot be started. */
  start(spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess>
  /** Left out where there are no executables, as in a simulation. */
  readonly findExecutable?: (query: ExecutableQuery) => Promise<ExecutableOffer>
  /** Why a program cannot work in this folder, as part of a sentence. Left out in a simulation. */
  readonly obstacleOfFolder?: (path: string) => Promise<string | undefined>
}

/** Carries a person from the process that submits a program to the one that starts it. */
export interface People {
  /** Describes this process. */
  submitter(hasNamedFolder?: boolean): Submitter
  currentFolder(): string | undefined
  /** Adds the variables that this process passes on to a program, apart from those in `Submitter`. */
  variablesWith(given: Readonly<Record<string, string>>): Record<string, string>
  /** The PATH of a program on this host. */
  searchPathFor(submitted: string): string
  /** Calls `start` with what this host gives to the program's person. */
  start(start: Processes['start'], spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess>
  review(wanted: Inheritance): Promise<HostReview>
}

/** What a local child would inherit. It is stored with a detached program. */
export interface Inheritance {
  readonly umask?: number | undefined
  /** For a review: how many processors the submitter has restricted itself to, as with `taskset`. */
  readonly processors?: number | undefined
  readonly niceness?: number | undefined
  /** Soft limits, by the flags and in the units of `ulimit`. */
  readonly limits?: Readonly<Record<string, number>> | undefined
  /** Variables such as LANG and TZ. */
  readonly locale?: Readonly<Record<string, string>> | undefined
}

export interface Submitter extends Inheritance {
  readonly person: string
  /** Its current folder, if it has named another working folder. */
  readonly folder?: string | undefined
  /** Its PATH. */
  readonly searchPath?: string | undefined
}

export const personCharactersMax = 128
/** Tells a program its id: a number that no other program gets. */
export const programIdVariable = 'CARDUMEN_PROGRAM_ID'
/** Tells a program the folder from which it was submitted, by the path that stands for it on the program's host. */
export const submitFolderVariable = 'CARDUMEN_SUBMIT_FOLDER'

/** How a host would treat a person's program. */
export interface HostReview {
  /** The folder of `--multi-user`, and its path in the system if it is shared. */
  readonly homes?: string | undefined
  readonly sharedPath?: string | undefined
  /** What the program would not inherit, where that can harm. Each continues "The program …". */
  readonly differences: readonly string[]
}

export interface ExecutableQuery {
  /** A path if it contains "/", else a name in `searchPath`. */
  readonly file: string
  readonly workingFolder: string
  /** Default: the member's PATH. */
  readonly searchPath?: string | undefined
  /** Whether `file` is a script whose text comes with the start, so that the file need not exist. */
  readonly isPinned?: boolean | undefined
}

/** Has either `url` or `obstacle`. */
export interface ExecutableOffer {
  readonly url?: string | undefined
  /** Why this host cannot run the executable, as part of a sentence. */
  readonly obstacle?: string | undefined
  readonly arch: string
  readonly cores: number
  /** The load average of the last minute. */
  readonly load: number
}

export const executablePriorities = ['normal', 'low', 'lowest'] as const
/** A program's or executable's claim to the processor. */
export type ExecutablePriority = (typeof executablePriorities)[number]

export interface ExecutableTerms {
  readonly priority: ExecutablePriority
  readonly timeoutMs?: number | undefined
  readonly memoryMegabytesMax?: number | undefined
  readonly terminal?: TerminalSize | undefined
  /**
   * For a detached program, the address of the daemon that runs it. SIGTERM then reaches its children too, and it
   * has a mount of its own, which ends with that daemon's lease.
   */
  readonly supervisor?: string | undefined
  /** The time that all its processes have after a SIGTERM that reaches them all. Default 2,000. */
  readonly stopTimeoutMs?: number | undefined
  readonly slurm?: SlurmJob | undefined
  readonly script?: PinnedScript | undefined
}

/** The script of a detached program, as it was at its submission. */
interface PinnedScript {
  /** Its position in the command: 0 for the executable, which then need not exist, or the number of an argument. */
  readonly word: number
  readonly argumentCount: number
  readonly bytes: Uint8Array
}

export const detachedFeature = 'detached'
export const detachedWork = 'cardumen.programs'
/** The mount of a detached program gets its supervisor in this variable, and shows it in this tag. */
export const supervisorVariable = 'CARDUMEN_SUPERVISOR'
export const supervisorTag = 'supervisor'
/** That mount's lease is as long as that of the member that runs the program. */
export const supervisorLeaseVariable = 'CARDUMEN_SUPERVISOR_LEASE_MS'
/** The command of the member under which a daemon's detached programs run (`src/compute/node/detached/program-member.ts`). */
export const supervisorCommand = 'supervisor'
/** The lease of that member and of its mounts. With its margins, it outlasts a cut of five minutes. */
export const programLeaseTtlMs = 330_000

/** The size of a terminal, in characters. */
export interface TerminalSize {
  readonly columns: number
  readonly rows: number
}

/** A working folder among the system's files. Its paths start from the program's root directory. */
export interface SystemFolder {
  readonly path: string
  /** The folder around `path` that a host without FUSE copies. */
  readonly copyFolder?: string | undefined
  /** The path of the program, if that is stored too. */
  readonly program?: string | undefined
  /** The local folder in which the caller sees `mountedPath`. */
  readonly mountPoint?: string | undefined
  readonly mountedPath?: string | undefined
  /** Further local folders in which the caller sees the root. */
  readonly otherMountPoints?: readonly string[] | undefined
  /** The number of the caller's Unix user. */
  readonly userId?: number | undefined
  /** Whether it is a line of `cardumen-sh`, which must give the result of a local run, and can be repeated. */
  readonly isRecipe?: boolean | undefined
  /** The caller's clock when it sent the request. */
  readonly callerMs: number
}

export const otherMountPointsMax = 16

type CallerMounts = Pick<SystemFolder, 'mountPoint' | 'mountedPath' | 'otherMountPoints'>

/** The one with the working folder comes first. */
export function mountsOf(folder: CallerMounts): { readonly mountPoint: string; readonly mountedPath: string }[] {
  const { mountPoint, mountedPath = '/', otherMountPoints = [] } = folder
  const others = otherMountPoints.map((each) => ({ mountPoint: each, mountedPath: '/' }))
  return mountPoint === undefined ? others : [{ mountPoint, mountedPath }, ...others]
}

/** The path in the system, if a caller's absolute path begins with one of its mount points. It follows no link. */
export function systemPathOf(local: string, folder: CallerMounts): string | undefined {
  const mount = mountsOf(folder).find(({ mountPoint }) => `${local}/`.startsWith(`${mountPoint}/`))
  return mount && (mount.mountedPath.replace(/\/$/, '') + local.slice(mount.mountPoint.length) || '/')
}

/** The folders of a caller's PATH that lie in the system, as paths of the system. */
export function storedSearchFolders(searchPath: string | undefined, folder: SystemFolder): string[] {
  return (searchPath?.split(':') ?? [])
    .filter((each) => each !== '')
    .flatMap((each) => (each.startsWith('/') ? (systemPathOf(each, folder) ?? []) : `${folder.path}/${each}`))
}

/** The mounts of another process. */
export interface MountNamespace {
  /** A command that enters the namespace and the working folder, and then executes its remaining arguments. */
  readonly launcher: readonly string[]
  /** The path through which this process sees the namespace's mounts. */
  readonly root: string
}

export const signalNames = [
  'SIGSTOP',
  'SIGCONT',
  'SIGTERM',
  'SIGKILL',
  'SIGINT',
  'SIGHUP',
  'SIGQUIT',
  'SIGUSR1',
  'SIGUSR2',
] as const
/** A signal that can be sent to a remote program. */
export type SignalName = (typeof signalNames)[number]

export interface ProcessSpec {
  /** URL or path of a JavaScript or TypeScript module. */
  readonly module: string
  /** If given, `module` is the `url` of an `ExecutableOffer`. */
  readonly executable?: ExecutableTerms
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** What `env` is added to. Default: all variables of the member. */
  readonly baseEnv?: Readonly<Record<string, string>> | undefined
  readonly workingFolder?: string | undefined
  /** Whether it was submitted from its person's home on another host. It then works in its home, not in `workingFolder`. */
  readonly isInHome?: boolean | undefined
  /** A run server turns this into a `workingFolder`, and perhaps a `namespace`. */
  readonly systemFolder?: SystemFolder | undefined
  /** Whether the program is stored in the system, and another host has asked for it. */
  readonly isForeign?: boolean
  /** The relative path of an executable that works in its person's home. Only the program can look there. */
  readonly fileInHome?: string | undefined
  /** Set if the executable must still be found, because its PATH leads into the system's files. */
  readonly search?: { readonly name: string; readonly acceptsStored: boolean } | undefined
  readonly namespace?: MountNamespace | undefined
  readonly submitter?: Submitter | undefined
  /** The path in the system of its HOME. It then needs a `namespace`, even without a `systemFolder`. */
  readonly sharedHome?: string | undefined
  /** A private folder for the copy of `executable.script`, which lasts as long as the program. */
  readonly scriptFolder?: string | undefined
  /** A command that prepares the process inside its namespace, and then executes its remaining arguments. */
  readonly launcher?: readonly string[]
  /** If true, the process does not load its module until it gets SIGCONT. Not for executables. */
  readonly startsSuspended?: boolean | undefined
  /** Options for Node itself. Callers cannot set them. */
  readonly nodeArguments?: readonly string[]
  /** Whether it is killed as soon as its member is gone. Other programs get a moment to run their `exit` listeners. */
  readonly isKilledAtOnce?: boolean
  /** Set for a user process, which inherits no variables and reaches its system only through this. Must not reject. */
  readonly relay?: Relay | undefined
}

/** Resolves to the member's answer to a request of a user process. */
export type Relay = (request: Uint8Array) => Promise<Uint8Array>
/** The largest argument, result or item in a call of a user process. */
export const relayedBytesMax = 16_777_216

export interface ChildProcess {
  readonly pid: number
  /** False if the buffer is full: wait for `onInputDrain` before writing more. */
  writeInput(chunk: Uint8Array): boolean
  endInput(): void
  /** `pauseOutput` and `resumeOutput` stop and restart reading of both outputs, for back-pressure. */
  pauseOutput(): void
  resumeOutput(): void
  /** The child's next write to this output fails, or ends it with SIGPIPE. */
  closeOutput?(stream: 'stdout' | 'stderr'): void
  /** @throws CardumenError `option-invalid` if the host does not have the signal. */
  signal(name: SignalName): void
  /**
   * Left out where processes do not compete for processors, as in a simulation.
   * @throws CardumenError `process-failed` if the host refuses it.
   */
  setPriority?(priority: ExecutablePriority): void
  /** Left out if it has no terminal. */
  resize?(size: TerminalSize): void
  /** Only of an executable that has ended. */
  usage?(): ProcessUsage | undefined
}

export interface ProcessUsage {
  readonly durationMs: number
  /** Of its whole tree. It is sampled, and only for a detached program or under a memory limit. */
  readonly peakMemoryBytes?: number | undefined
}

export interface ProcessEvents {
  onOutput(stream: 'stdout' | 'stderr', chunk: Uint8Array): void
  onInputDrain(): void
  /** If present, the process stops at an uncaught error, and waits for the answer. Must not reject. */
  readonly onFault?: (fault: UncaughtError) => Promise<'continue' | 'end'>
  /** The last event, called after both outputs have ended. `failure` says why its changes to files were lost. */
  onExit(status: ExitStatus, failure?: Error): void
}

/** Time for the answer to a fault. */
export const faultTimeoutMs = 10_000
/** Longer texts of an error are cut. */
export const faultCharactersMax = 16_384

export interface UncaughtError {
  readonly kind: 'uncaught-exception' | 'unhandled-rejection'
  readonly error: { readonly name: string; readonly message: string; readonly stack: string }
}

/** How a program has ended. */
export interface ExitStatus {
  readonly code: number | undefined
  readonly signal: string | undefined
  /** The limit at which an executable was ended. */
  readonly limit?: 'time' | 'memory'
}
