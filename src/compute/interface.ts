/**
 * The contract of a member that runs functions and programs for others: the service `run`, and `process`, the objects
 * that it creates.
 *
 * Functions are called through `call` and `callMany`. Their bytes are not decoded between the caller and the worker
 * thread. In both directions they are parcels (`src/base/parcels.ts`), one for each job, numbered by the caller.
 *
 *     to the server:    id job   label 0, or 1 if progress is wanted, 2 if items are   an encoded JobRequest
 *     to the caller:    id job   label 0 done, 1 failed   an encoded JobReply
 *                       id job   label 3 item, 4 progress   an encoded value
 *                       id jobs unfinished at the server   label 2   u32 threads, u32 free memory in MB
 *
 * A job of a module that was sent adds its ticket times `labelsPerTicket` to its label.
 *
 * Each answer begins with the last kind, so a caller learns how busy the server is without asking. Programs are started
 * with `start` and executables with `exec`, which return the capability of a process object.
 */
import { commandOf, productTagsOf } from '../kernel/member-role.ts'
import type { MemberEntry } from '../kernel/membership.ts'
import { CardumenError, invalidOption } from '../base/cardumen-error.ts'
import { excerptOf } from '../base/excerpt.ts'
import {
  executablePriorities,
  otherMountPointsMax,
  personCharactersMax,
  signalNames,
  supervisorCommand,
  supervisorTag,
} from '../platform/processes.ts'
import type { SlurmJob } from '../platform/slurm-job.ts'
import { projectKinds } from '../platform/project.ts'
import { defineService } from '../kernel/service.ts'
import {
  anyCapability,
  bytes,
  checked,
  finiteNumber,
  listOf,
  objectOf,
  oneOf,
  optional,
  recordOf,
  text,
  truth,
  wholeNumber,
} from '../kernel/schemas.ts'
import { bundleReference } from './bundles/interface.ts'
import { capabilitiesMax } from '../core/naming/environment.ts'

/** Whether this is the member under which that daemon's detached programs run. */
export function isProgramMemberOf(entry: MemberEntry, daemon: string): boolean {
  return commandOf(entry) === supervisorCommand && productTagsOf(entry)[supervisorTag] === daemon
}

export const jobsPerMessageMax = 256
export const argumentsMax = 1_024
export const argumentCharactersMax = 131_072
export const pathCharactersMax = 4_096
/** The longest time limit of an executable, which is that of a timer. */
export const executableMsMax = 2_147_483_647
export const terminalSideMax = 65_535
export const environmentMax = 16_384
export const inputBytesMax = 262_144
export const processesListedMax = 1_024
export const modulesListedMax = 256

/** The output that a job's caller wants, by the label of the job's parcel. */
export const wantedByLabel = [undefined, 'progress', 'items'] as const
export const labelsPerTicket = 4
export const jobLabel = { job: 0, done: 0, failed: 1, load: 2, item: 3, progress: 4, found: 5 } as const

const capability = anyCapability()
const moduleUrl = text(4_096)
const count = wholeNumber()

const replacement = objectOf({
  reason: oneOf('exited', 'out-of-memory', 'terminated', 'failed'),
  detail: text(4_096),
  atMs: count,
})

const load = objectOf({
  /** Jobs that are waiting or running. */
  unfinished: count,
  threads: count,
  threadsMax: count,
  freeMegabytes: count,
  modules: listOf(text(4_096), modulesListedMax),
  processes: count,
  /** Worker threads that ended for any reason but idleness, and the latest of them. */
  replaced: count,
  replacements: listOf(replacement, 64),
})

const exitFields = { code: optional(wholeNumber()), signal: optional(text(32)) }
const exitStatus = objectOf(exitFields)

export const processInfo = objectOf({
  pid: count,
  module: moduleUrl,
  args: listOf(text(argumentCharactersMax), argumentsMax),
  /** Address of the member that asked for it. */
  owner: text(128),
  /** Whose program it is. */
  person: optional(text(personCharactersMax)),
  startedMs: count,
  state: oneOf('running', 'suspended', 'ended'),
  priority: optional(oneOf(...executablePriorities)),
  exit: optional(exitStatus),
})

const inheritanceFields = {
  umask: optional(wholeNumber(0o777)),
  niceness: optional(wholeNumber(20)),
  limits: optional(recordOf(count, 32)),
  locale: optional(recordOf(text(argumentCharactersMax), 32)),
}

const programFields = {
  submitter: optional(
    objectOf({
      person: text(personCharactersMax),
      folder: optional(text(pathCharactersMax)),
      searchPath: optional(text(argumentCharactersMax)),
      ...inheritanceFields,
    }),
  ),
  args: listOf(text(argumentCharactersMax), argumentsMax),
  env: recordOf(text(argumentCharactersMax), environmentMax),
  /** The capabilities that the program starts with: its `system.environment`. */
  capabilities: recordOf(capability, capabilitiesMax),
}

const terminalSize = objectOf({ columns: wholeNumber(terminalSideMax), rows: wholeNumber(terminalSideMax) })

const systemFolder = objectOf({
  path: text(pathCharactersMax),
  copyFolder: optional(text(pathCharactersMax)),
  program: optional(text(pathCharactersMax)),
  mountPoint: optional(text(pathCharactersMax)),
  mountedPath: optional(text(pathCharactersMax)),
  otherMountPoints: optional(listOf(text(pathCharactersMax), otherMountPointsMax)),
  userId: optional(wholeNumber()),
  isRecipe: optional(truth()),
  callerMs: finiteNumber(),
  /** The caller's host. */
  host: optional(text(pathCharactersMax)),
})

const places = objectOf({
  file: optional(moduleUrl),
  workingFolder: optional(moduleUrl),
  project: optional(objectOf({ name: text(pathCharactersMax), folder: text(pathCharactersMax) })),
  isHome: optional(truth()),
  namedIn: optional(oneOf(...projectKinds)),
})

const program = objectOf({
  module: moduleUrl,
  ...programFields,
  workingFolder: optional(text(4_096)),
  systemFolder: optional(systemFolder),
  startsSuspended: optional(truth()),
  /** If true, the program keeps running when the member that started it is gone. */
  detached: truth(),
  /** Runs this instead of the host's own copy of the module. */
  bundle: optional(bundleReference),
  /** Sent to other hosts: the module's path in the project, the digests of its files, and what the working folder means. */
  expected: optional(
    objectOf({ module: optional(moduleUrl), files: listOf(text(64), 65_536), places: optional(places) }),
  ),
})

const executableQuery = objectOf({
  file: text(pathCharactersMax),
  workingFolder: optional(text(pathCharactersMax)),
  systemFolder: optional(systemFolder),
  searchPath: optional(text(argumentCharactersMax)),
  /** The submitter's own PATH, which the host extends. It counts only without `searchPath`. */
  submittedPath: optional(text(argumentCharactersMax)),
  isPinned: optional(truth()),
  /** Sent to other hosts. */
  places: optional(places),
})

const findExecutable = {
  right: 'create',
  input: executableQuery,
  output: objectOf({
    obstacle: optional(text(4 * pathCharactersMax)),
    arch: text(32),
    cores: count,
    load: finiteNumber(),
    freeMegabytes: count,
    processes: count,
  }),
} as const

const exec = {
  right: 'create',
  input: objectOf({
    query: executableQuery,
    ...programFields,
    terms: objectOf({
      priority: oneOf(...executablePriorities),
      timeoutMs: optional(wholeNumber(executableMsMax)),
      memoryMegabytesMax: optional(count),
      terminal: optional(terminalSize),
      supervisor: optional(text(256)),
      stopTimeoutMs: optional(wholeNumber(executableMsMax)),
      script: optional(objectOf({ word: count, argumentCount: count, bytes: bytes(inputBytesMax) })),
      slurm: optional(checked('a job', (value): value is SlurmJob => 'givenNames' in Object(value))),
    }),
  }),
  output: objectOf({ process: capability, info: processInfo }),
} as const

export const Run = defineService('run', {
  /** Runs one job. */
  call: { right: 'create', raw: true },
  /** Runs several jobs and answers each when it is done; or one job with its output. */
  callMany: { right: 'create', raw: true, stream: true },
  /** Loads a module into every thread before the first call. Returns the names of its functions. */
  prepare: {
    right: 'create',
    input: objectOf({ module: moduleUrl }),
    output: listOf(text(1_024), 65_536),
    idempotent: true,
  },
  load: { right: 'read', output: load, idempotent: true },
  start: { right: 'create', input: program, output: objectOf({ process: capability, info: processInfo }) },
  /** Starts a user process. */
  startUser: {
    right: 'create',
    input: objectOf({
      module: moduleUrl,
      ...programFields,
      detached: truth(),
      bundle: bundleReference,
      startsSuspended: optional(truth()),
    }),
    output: objectOf({ process: capability, info: processInfo }),
  },
  /** Fetches a module for jobs, and returns the ticket for them. */
  receive: { right: 'create', input: bundleReference, output: count, idempotent: true },
  /** Tells whether this host can run an executable, and how busy it is. It reveals files, so it needs `create`. */
  findExecutable,
  exec,
  /** Tells how this host would treat a program of the caller. */
  review: {
    right: 'create',
    input: objectOf({
      ...inheritanceFields,
      processors: optional(count),
    }),
    output: objectOf({
      homes: optional(text(pathCharactersMax)),
      sharedPath: optional(text(pathCharactersMax)),
      differences: listOf(text(argumentCharactersMax), 64),
    }),
  },
  /** Lists the processes with their capabilities, and therefore needs the right `admin`. */
  processes: {
    right: ['read', 'admin'],
    output: listOf(objectOf({ process: capability, info: processInfo }), processesListedMax),
    idempotent: true,
  },
})

/** No operation is idempotent: a process ends with its member, so a repeated call could not go to another one. */
export const Process = defineService('process', {
  info: { right: 'read', output: processInfo },
  /** Streams both outputs, from where the last reader stopped to the end. Only one reader at a time. */
  output: {
    right: 'read',
    output: objectOf({ stream: oneOf('stdout', 'stderr'), chunk: bytes(inputBytesMax) }),
    stream: true,
  },
  /** Answers when the process has accepted the input. */
  write: { right: 'modify', input: objectOf({ chunk: bytes(inputBytesMax) }) },
  endInput: { right: 'modify' },
  /** Closes the reading end of an output. That usually ends the process, with SIGPIPE. */
  closeOutput: { right: 'destroy', input: objectOf({ stream: oneOf('stdout', 'stderr') }) },
  signal: { right: 'destroy', input: objectOf({ name: oneOf(...signalNames) }) },
  setPriority: { right: 'modify', input: objectOf({ priority: oneOf(...executablePriorities) }) },
  resize: { right: 'modify', input: terminalSize },
  /** Answers when the process has ended. */
  wait: { right: 'read', output: objectOf({ ...exitFields, limit: optional(oneOf('time', 'memory')) }) },
  /** What an executable has used, once it has ended. */
  usage: { right: 'read', output: optional(objectOf({ durationMs: count, peakMemoryBytes: optional(count) })) },
  /** Removes a process from the table, and kills it if it is still running. */
  release: { right: 'destroy' },
})

/** Names the variable that is wrong, but not its value, which may be secret. @throws CardumenError `option-invalid`. */
export function checkVariables(env: Readonly<Record<string, unknown>>): void {
  for (const [name, value] of Object.entries(env)) {
    if (name === '' || /[=\0]/.test(name))
      throw new CardumenError(
        'option-invalid',
        `The variable name "${name}" is not valid: it must not be empty or contain "=".`,
      )
    if (typeof value !== 'string') throw invalidOption(`The type of the variable ${name}`, typeof value, 'string')
    if (value.length > argumentCharactersMax || value.includes('\0'))
      throw new CardumenError(
        'option-invalid',
        `The variable ${excerptOf(name)} must have at most ${argumentCharactersMax} characters, without NUL.`,
      )
  }
}
