/**
 * The private mounts of a run server. Programs with the same root directory share one, and so its caches. Detached
 * programs share a second one, which ends with their supervisor.
 */
import { constants, lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { unlink, utimes } from 'node:fs/promises'
import { join, relative } from 'node:path'
import process from 'node:process'
import { setTimeout as delay } from 'node:timers/promises'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import {
  type ChildProcess,
  type MountNamespace,
  supervisorLeaseVariable,
  supervisorVariable,
} from '../../../platform/processes.ts'
import { capabilitiesText, capabilitiesVariable } from '../../../core/naming/environment.ts'
import { checkedMountPoint } from '../../../files/node/mount/mount-points.ts'
import {
  CannotMount,
  Mount,
  type MountOptions,
  type MountView,
  type Unstored,
} from '../../../files/node/mount/mount.ts'
import { isWithin } from './folder-copy.ts'

/** How long a mount or a copy is kept for the next program. */
export const viewIdleMs = 30_000
/** Each mount is a process. Above this number, one without programs ends at once. */
const keptMountsMax = 8
const retryPausesMs = [500, 3_000]
const sessionsRememberedMax = 4_096

/** The system's files as one program sees them. */
export interface FilesView {
  /** The local folder that stands for the root. */
  readonly base: string
  readonly namespace?: MountNamespace
  /** Whether the files also appear where the caller has them. */
  readonly hasCallerPaths?: boolean
  onStarted?(child: ChildProcess): void
  /** Called before a recipe gets a signal. */
  onInterrupt?(pid: number): void
  onOutput?(stream: 'stdout' | 'stderr', chunk: Uint8Array): void
  /** @param isComplete - whether the program has ended by itself. @throws CardumenError `changes-lost`. */
  release(isComplete: boolean): Promise<void>
}

/** What programs must have in common to share a mount. */
interface Owner {
  readonly root: Capability
  /** Set for detached programs. */
  readonly supervisor: string | undefined
  /** The host's mount point, if the program is to have the files there. */
  readonly chosen: string | undefined
}

/** A running program. */
interface User {
  /** It leads its own session, so its pid is that session's id. */
  child?: ChildProcess
  readonly folder: string
  readonly warn: (text: string) => void
  /** The reports that still hold, by the path of the file or of its conflict. */
  readonly losses: Map<string, string>
  /** The files that a recipe was writing when it was interrupted, each with its conflict if it has become one. */
  readonly unfinished: Map<string, string | undefined>
}

interface Shared {
  /** Undefined if this host cannot mount. That is remembered for as long as a mount would be. */
  readonly mount: Promise<Mount | undefined>
  readonly users: Set<User>
  readonly isSupervised: boolean
  idleTimer?: NodeJS.Timeout
}

export class SharedMounts {
  readonly #options: MountOptions
  readonly #leaseTtlMs: number
  readonly #mounts = new Map<string, Shared>()
  /** The sessions of recent programs, including those that have ended. */
  readonly #sessions = new BoundedMap<number, true>(sessionsRememberedMax)
  /** The ends of the mounts that were dropped. */
  readonly #leaving = new Set<Promise<unknown>>()
  #hasMounted = false
  #isClosed = false

  constructor(options: MountOptions, leaseTtlMs: number) {
    this.#options = options
    this.#leaseTtlMs = leaseTtlMs
  }

  /**
   * Resolves to undefined if the program needs a copy.
   * @param shown - where the files are to appear. It is asked only if this host can mount.
   * @param searchPath - the program's own PATH, given its `base`.
   */
  async use(
    owner: Owner,
    path: string,
    shown: (mount: Mount) => Promise<MountView>,
    searchPath: (base: string) => string,
    warn: User['warn'],
  ): Promise<FilesView | undefined> {
    if (process.env['CARDUMEN_FUSE'] === 'no') return undefined
    const key = JSON.stringify([Capability.toText(owner.root), owner.supervisor, owner.chosen])
    const shared = this.#mounts.get(key) ?? this.#open(key, owner)
    const user: User = { folder: path, warn, losses: new Map(), unfinished: new Map() }
    shared.users.add(user)
    clearTimeout(shared.idleTimer)
    const leave = (): void => {
      shared.users.delete(user)
      if (shared.users.size > 0) return
      if (this.#isClosed || this.#mounts.size > keptMountsMax) this.#drop(key, shared)
      else shared.idleTimer = setTimeout(() => this.#drop(key, shared), viewIdleMs).unref()
    }
    const mount = await shared.mount
    if (mount === undefined) {
      leave()
      return undefined
    }
    const view = await shown(mount).catch((error: unknown) => {
      leave()
      throw error
    })
    const { mountPoint, mountedPath = '/' } = view
    const serverRoot = `/proc/${mount.pid}/root`
    const onInterrupt = (pid: number): void => {
      if (mountPoint === undefined) return
      for (const file of filesBeingWritten(pid).filter((each) => isWithin(each, mountPoint)))
        user.unfinished.set(join(mountedPath, relative(mountPoint, file)), undefined)
    }
    const onStarted = (child: ChildProcess): void => {
      user.child = child
      this.#sessions.set(child.pid, true)
      if (shared.isSupervised && this.#mounts.get(key) !== shared) child.signal('SIGKILL')
    }
    const release = async (isComplete: boolean): Promise<void> => {
      if (!isComplete) await outdateUnfinished(user, serverRoot + mount.folder)
      // A detached program may start elsewhere once its exit is reported, and no late write must disturb it there.
      const hasFailed = shared.isSupervised && user.child !== undefined && !(await mount.finish(user.child.pid))
      const [loss] =
        shared.isSupervised || this.#mounts.get(key) === shared
          ? user.losses.values()
          : ["The program's mount ended while it ran."]
      leave()
      if (hasFailed)
        throw new CardumenError('process-failed', 'The mount has failed. Only what the program had stored is kept.', {
          executed: 'yes',
        })
      if (isComplete && loss !== undefined) throw new CardumenError('changes-lost', loss, { executed: 'yes' })
    }
    const { file, args } = mount.commandLine('/bin/sh', settingPath(searchPath(mount.folder)), { ...view, path })
    // The tools that enter the mount are in the member's PATH, which need not be the program's.
    const launcher = ['/bin/sh', ...settingPath(process.env['PATH'] ?? ''), file, ...args]
    const namespace = { launcher, root: serverRoot }
    return { base: mount.folder, namespace, hasCallerPaths: mountPoint !== undefined, onStarted, onInterrupt, release }
  }

  /** Resolves when the mounts have ended, except one in which detached programs still write their checkpoints. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const [key, shared] of this.#mounts)
      if (!shared.isSupervised || shared.users.size === 0) this.#drop(key, shared)
    await Promise.all(this.#leaving)
  }

  #open(key: string, { root, supervisor, chosen }: Owner): Shared {
    const env = {
      ...this.#options.env,
      [capabilitiesVariable]: capabilitiesText({ root }),
      ...(supervisor !== undefined && {
        [supervisorVariable]: supervisor,
        [supervisorLeaseVariable]: String(this.#leaseTtlMs),
      }),
    }
    const users = new Set<User>()
    const onUnstored = (unstored: Unstored): void => this.#onUnstored(users, unstored)
    const mount = this.#mount({ ...this.#options, env, onUnstored }, chosen)
    const shared = { mount, users, isSupervised: supervisor !== undefined }
    const onEnded = (): void => {
      this.#drop(key, shared)
      if (shared.isSupervised) for (const { child } of users) child?.signal('SIGKILL')
    }
    void mount.then((started) => started?.ended.then(onEnded), onEnded)
    this.#mounts.set(key, shared)
    return shared
  }

  /** A copy has no locks and is stored late, so only a host that can never mount gets undefined. Other failures are thrown. */
  async #mount(options: MountOptions, chosen: string | undefined): Promise<Mount | undefined> {
    // A mount point that is no longer empty may hold what the server needs. Only the programs then get it.
    const mountPoint = chosen && (await checkedMountPoint(chosen).catch(() => undefined))
    for (let failures = 0; ; failures++) {
      try {
        const mount = await Mount.private(options, mountPoint)
        this.#hasMounted = true
        return mount
      } catch (error) {
        // A bundled application lacks the module of the server.
        const isLasting = error instanceof CannotMount || isCardumenError(error, 'module-failed')
        if (isLasting && !this.#hasMounted) return undefined
        if (failures === retryPausesMs.length || this.#isClosed) throw error
      }
      await delay(retryPausesMs[failures])
    }
  }

  /**
   * A loss counts for the programs that wrote the file, except for a removed log outside their folders. If a writer is
   * unknown, it counts for all that work above the file.
   */
  #onUnstored(users: ReadonlySet<User>, report: Unstored): void {
    const { path, text, conflict, isSettled, isRemovedLog, isTolerated, authors = [[]] } = report
    const running = new Set(users.values().map(({ child }) => child?.pid))
    const isKnown = (session: number): boolean => running.has(session) || this.#sessions.get(session) === true
    const writers = authors.map((sessions) => sessions.find(isKnown))
    for (const user of users) {
      // What a starting mount recovers from an earlier one concerns no program that waits for it.
      if (user.child === undefined) continue
      const isWriter = writers.includes(user.child.pid)
      const isAffected = isWithin(path, user.folder)
        ? isWriter || writers.includes(undefined)
        : isWriter && isRemovedLog !== true
      if (isSettled === true) user.losses.delete(path)
      else if (isAffected && isTolerated === true) user.warn(text)
      else if (isAffected) user.losses.set(conflict ?? path, text)
      if (conflict !== undefined && user.unfinished.has(path)) user.unfinished.set(path, conflict)
    }
  }

  #drop(key: string, shared: Shared): void {
    if (this.#mounts.get(key) !== shared) return
    this.#mounts.delete(key)
    const leaving = shared.mount.then(
      (mount) => mount?.close(),
      () => undefined,
    )
    this.#leaving.add(leaving)
    void leaving.then(() => this.#leaving.delete(leaving))
  }
}

/**
 * An interrupted make removes a target that has changed, but it checks before an open file is stored. Which file is
 * the target is not known here, so each unfinished file keeps its bytes and is made older than its sources. If make
 * has removed the file, its conflict is removed too.
 */
async function outdateUnfinished({ unfinished }: User, base: string): Promise<void> {
  const outdate = async (path: string): Promise<void> => {
    try {
      await utimes(base + path, 1, 1)
    } catch (error) {
      const conflict = unfinished.get(path)
      if ((error as NodeJS.ErrnoException).code === 'ENOENT' && conflict !== undefined) await unlink(base + conflict)
    }
  }
  await Promise.allSettled([...unfinished.keys()].map(outdate))
}

function settingPath(searchPath: string): string[] {
  return ['-c', 'export PATH="$0"; exec "$@"', searchPath]
}

/**
 * The paths that the processes of a session have open for writing, as they see them. It reads only /proc, so it never
 * waits for the mount.
 */
function filesBeingWritten(sessionId: number): string[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name) && sessionOf(name) === sessionId)
    .flatMap((pid) => attempt(() => readdirSync(`/proc/${pid}/fd`).map((fd) => `/proc/${pid}/fd/${fd}`)) ?? [])
    .filter((link) => attempt(() => (lstatSync(link).mode & constants.S_IWUSR) !== 0) === true)
    .flatMap((link) => attempt(() => readlinkSync(link)) ?? [])
}

function sessionOf(pid: string): number {
  const stat = attempt(() => readFileSync(`/proc/${pid}/stat`, 'latin1')) ?? ''
  return Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[3])
}
