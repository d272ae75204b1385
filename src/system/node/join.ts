/**
 * `join` for real processes. It gives the program a `System`, the same class that programs under simulation get: one that
 * exists already, in a step, a job or a dev server, or else that of a new member (`joining/join-now.ts`).
 */
import { checkFlag, checkOptionalNumber, checkOptionNames } from '../../base/option-checks.ts'
import { isPostgresAddress } from '../../engines/engine-address.ts'
import { outsideRequests, QuickStorage } from '../../os/async-scope.ts'
import { isUserProcess } from '../../core/node/local/bundle-variables.ts'
import { jobThreadKey, threadGlobals } from '../../compute/node/jobs/job-thread.ts'
import { ThreadMember } from '../../compute/node/jobs/thread-member.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { guardedCalls } from '../../os/guarded-calls.ts'
import { sharedByCopies, systemScopeKey } from '../../work/replay/step.ts'
import { borrowed, lent } from '../lent-system.ts'
import { roleOfCommand } from '../../kernel/member-role.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { Signal } from '../../base/signal.ts'
import type { UserSystem } from '../../compute/user-processes/interface.ts'
import { joiningCancelled, System } from '../system.ts'
import { isPostgresFolder, locationAt, locationOf, stateFolderOf } from '../../core/node/local/state-folder.ts'
import { joinSite } from './reloads/join-site.ts'
import { joinShared } from './reloads/repeated-joins.ts'
import { joinNow } from './joining/join-now.ts'
import type { JoinOptions, RoleOptions } from './joining/join-options.ts'

const optionNames = [
  'home',
  'system',
  'name',
  'engine',
  'password',
  'encryptionKey',
  'contents',
  'create',
  'signal',
  'network',
  'tags',
  'capabilities',
  'leaseTtlMs',
  'release',
  'rejoin',
  'breakDeadlocks',
  'logger',
] as const
const systemScope = (sharedByCopies[systemScopeKey] ??= new QuickStorage<System>())
const jobThread = threadGlobals[jobThreadKey]
const threadMember = jobThread && new ThreadMember(jobThread, (...args) => outsideRequests(() => joinNow(...args)))
const threadSystem = threadMember && lent(() => threadMember.system)
if (jobThread !== undefined && threadMember !== undefined) jobThread.system ??= () => threadMember.system

/**
 * Makes this process a member of the system, and creates the system if there is none yet. In a step or a job, it borrows
 * the member that is there already, unless the options ask for a different one. A call that a dev server evaluates again
 * gets the member that it got before.
 * @throws CardumenError `name-taken`, `name-invalid`, `state-unwritable`, `state-in-use`, `state-newer`, `state-damaged`, `disk-full`, `cancelled`,
 * `system-absent`, `release-mismatch`, `encryption-key-wrong`, `encryption-pending`, `capability-invalid` (in the capabilities that the process was started with); with PostgreSQL or etcd also `engine-failed`,
 * `engine-refused` and `option-invalid`; in a user process, `right-missing`.
 */
export async function join(options: JoinOptions = {}): Promise<System> {
  // The error leaves out the argument, which may contain a password.
  if (typeof options === 'string' || options instanceof URL)
    throw new CardumenError('option-invalid', 'join takes an object with options: write join({ engine: url }).')
  checkOptionNames('join', options, optionNames)
  checkOptionalNumber('leaseTtlMs', options.leaseTtlMs)
  checkFlag('rejoin', options.rejoin)
  checkFlag('breakDeadlocks', options.breakDeadlocks)
  checkFlag('create', options.create)
  const scoped = systemScope.getStore()
  const { signal } = options
  const isPlain = optionNames.every(
    (name) => ['signal', 'create', 'rejoin', 'breakDeadlocks', 'logger'].includes(name) || options[name] === undefined,
  )
  if (scoped === undefined || !isPlain) guardedCalls.join()
  if (scoped !== undefined && (isPlain || agree(options, locationAt(scoped.stateFolder), scoped.stateFolder)))
    return await borrow(() => scoped, signal)
  if (
    threadMember !== undefined &&
    (isPlain || agree(options, threadMember.options, stateFolderOf(threadMember.options)))
  )
    return await borrow(() => threadMember.joined(), signal)
  const site = joinSite(join)
  const asProgram: RoleOptions = { ...options, role: 'program', command: undefined }
  const joinHere = (): Promise<System> => outsideRequests(() => joinNow(asProgram, undefined, site))
  if (site?.version === undefined || jobThread !== undefined) return await joinHere()
  if (signal?.aborted === true) throw joiningCancelled(signal)
  return await joinShared(site, memberKeyOf(options), joinHere)
}

/** Like `join`, for a command of the product, such as `status` or `mount`. */
export async function joinAsCommand(
  command: string,
  options: JoinOptions & Pick<RoleOptions, 'viewer'>,
): Promise<System> {
  guardedCalls.join()
  return await outsideRequests(() => joinNow({ ...options, role: roleOfCommand(command), command }))
}

/** Like `join`, for a daemon. */
export async function joinAsDaemon(options: JoinOptions): Promise<System> {
  return await outsideRequests(() => joinNow({ ...options, role: 'daemon', viewer: 'everyone' }))
}

function memberKeyOf(options: JoinOptions): string {
  const { name, engine, contents, network, tags, leaseTtlMs, release, rejoin, breakDeadlocks, capabilities } = options
  const rights = capabilities && Object.entries(capabilities).map(([key, each]) => [key, Capability.toText(each)])
  const folder = stateFolderOf(options)
  return JSON.stringify([
    folder,
    name,
    engine,
    contents,
    network,
    tags,
    leaseTtlMs,
    release,
    rejoin,
    breakDeadlocks,
    rights,
  ])
}

/**
 * The system of the member that runs the current job, like `system` in a step. Closing it does nothing.
 * @throws CardumenError `not-durable` outside of a job.
 */
export function jobSystem(): System {
  const system = systemScope.getStore() ?? threadSystem
  if (system !== undefined) return system
  throw new CardumenError('not-durable', 'jobSystem() was called outside of a job or a run: use join() there.')
}

/**
 * The system as a user process has it: the capabilities that were passed to the process, and calls with them.
 * @throws CardumenError `option-invalid` in any other process.
 */
export async function userSystem(): Promise<UserSystem> {
  if (isUserProcess()) return (await import('../../compute/node/programs/user-system.ts')).ownUserSystem
  throw new CardumenError('option-invalid', 'userSystem() was called outside of a user process.', {
    hint: "Start this program with system.run(module, { kind: 'user' }), or use join().",
  })
}

/** Whether a member that has joined with the options `own`, in `folder`, is what `given` asks for. */
function agree(given: JoinOptions, own: JoinOptions, folder: string): boolean {
  // These options are not compared. The folder's name tells systems in PostgreSQL apart, and all members of a system
  // have one store of contents.
  const inFolder = [
    'home',
    'system',
    'signal',
    'contents',
    'create',
    'rejoin',
    'breakDeadlocks',
    'logger',
    'password',
    'encryptionKey',
    ...(isPostgresAddress(given.engine) || (given.engine === 'sqlite' && !own.engine) ? ['engine'] : []),
  ]
  const others = optionNames.filter((name) => !inFolder.includes(name))
  if (others.some((name) => given[name] !== undefined && given[name] !== own[name])) return false
  return stateFolderOf({ engine: isPostgresFolder(folder) ? undefined : '', ...own, ...locationOf(given) }) === folder
}

/** The signal ends only this borrower's wait. */
async function borrow(lender: () => System | Promise<System>, signal: Signal | undefined): Promise<System> {
  if (signal === undefined) return borrowed(await lender())
  if (signal.aborted) throw joiningCancelled(signal)
  const { promise, reject } = Promise.withResolvers<never>()
  const onAbort = (): void => reject(joiningCancelled(signal))
  signal.addEventListener('abort', onAbort)
  try {
    return borrowed(await Promise.race([lender(), promise]))
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}
