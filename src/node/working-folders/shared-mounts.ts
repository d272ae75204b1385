/** The private mounts of a run server. Programs with the same root directory share one, and so its caches. */
import { constants, lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { unlink, utimes } from 'node:fs/promises'
import { join, relative } from 'node:path'
import process from 'node:process'
import { CardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { MountNamespace } from '../../platform/processes.ts'
import { capabilitiesText, capabilitiesVariable } from '../../services/naming/environment.ts'
import { Mount, type MountOptions, type MountView, type Unstored } from '../mount/mount.ts'
import { isWithin } from './folder-copy.ts'

/** How long a mount or a copy is kept for the next program. */
export const viewIdleMs = 30_000
/** Each mount is a process. Programs with further roots get copies. */
const mountsMax = 8

/** The system's files as one program sees them. */
export interface FilesView {
  /** The local folder that stands for the root. */
  readonly base: string
  readonly namespace?: MountNamespace
  readonly mount?: Mount
  /** Whether the files also appear where the caller has them. */
  readonly hasCallerPaths?: boolean
  /** Called before a recipe gets a signal. */
  onInterrupt?(pid: number): void
  onOutput?(stream: 'stdout' | 'stderr', chunk: Uint8Array): void
  /** @param isComplete - whether the program has ended by itself. @throws CardumenError `changes-lost`. */
  release(isComplete: boolean): Promise<void>
}

/**
 * A running program. A mount cannot tell which program wrote a file, so a loss is reported to every program whose
 * folder contains the file.
 */
interface User {
  readonly folder: string
  /** The reports that still hold, by the path of the file or of its conflict. */
  readonly losses: Map<string, string>
  /** The files that a recipe was writing when it was interrupted, each with its conflict if it has become one. */
  readonly unfinished: Map<string, string | undefined>
}

interface Shared {
  /** Undefined if this host cannot mount. That is remembered for as long as a mount would be. */
  readonly mount: Promise<Mount | undefined>
  readonly users: Set<User>
  idleTimer?: NodeJS.Timeout
}

export class SharedMounts {
  readonly #options: MountOptions
  readonly #mounts = new Map<string, Shared>()

  constructor(options: MountOptions) {
    this.#options = options
  }

  /** Resolves to undefined if the program needs a copy. @param searchPath - the program's own PATH, given its `base`. */
  async use(
    root: Capability,
    view: MountView & { readonly path: string },
    searchPath: (base: string) => string,
  ): Promise<FilesView | undefined> {
    const key = Capability.toText(root)
    if (process.env['CARDUMEN_FUSE'] === 'no' || (!this.#mounts.has(key) && this.#mounts.size >= mountsMax))
      return undefined
    const shared = this.#mounts.get(key) ?? this.#open(key, root)
    const user: User = { folder: view.path, losses: new Map(), unfinished: new Map() }
    shared.users.add(user)
    clearTimeout(shared.idleTimer)
    const leave = (): void => {
      shared.users.delete(user)
      if (shared.users.size === 0) shared.idleTimer = setTimeout(() => this.#drop(key, shared), viewIdleMs).unref()
    }
    const mount = await shared.mount
    if (mount === undefined) {
      leave()
      return undefined
    }
    const { mountPoint, mountedPath = '/' } = view
    const serverRoot = `/proc/${mount.pid}/root`
    const onInterrupt = (pid: number): void => {
      if (mountPoint === undefined) return
      for (const file of filesBeingWritten(pid).filter((each) => isWithin(each, mountPoint)))
        user.unfinished.set(join(mountedPath, relative(mountPoint, file)), undefined)
    }
    const release = async (isComplete: boolean): Promise<void> => {
      if (!isComplete) await outdateUnfinished(user, serverRoot + mount.folder)
      leave()
      const [loss] =
        this.#mounts.get(key) === shared ? user.losses.values() : ["The program's mount ended while it ran."]
      if (isComplete && loss !== undefined) throw new CardumenError('changes-lost', loss, { executed: 'yes' })
    }
    const { file, args } = mount.commandLine('/bin/sh', settingPath(searchPath(mount.folder)), view)
    // The tools that enter the mount are in the member's PATH, which need not be the program's.
    const launcher = ['/bin/sh', ...settingPath(process.env['PATH'] ?? ''), file, ...args]
    const namespace = { launcher, root: serverRoot }
    return { mount, base: mount.folder, namespace, hasCallerPaths: mountPoint !== undefined, onInterrupt, release }
  }

  close(): void {
    for (const [key, shared] of this.#mounts) this.#drop(key, shared)
  }

  #open(key: string, root: Capability): Shared {
    const env = { ...this.#options.env, [capabilitiesVariable]: capabilitiesText({ root }) }
    const users = new Set<User>()
    const onUnstored = ({ path, text, conflict, isSettled }: Unstored): void => {
      for (const user of users) {
        if (isSettled === true) user.losses.delete(path)
        else if (isWithin(path, user.folder)) user.losses.set(conflict ?? path, text)
        if (conflict !== undefined && user.unfinished.has(path)) user.unfinished.set(path, conflict)
      }
    }
    const shared = { mount: Mount.private({ ...this.#options, env, onUnstored }).catch(() => undefined), users }
    void shared.mount.then((mount) => mount?.ended.then(() => this.#drop(key, shared)))
    this.#mounts.set(key, shared)
    return shared
  }

  #drop(key: string, shared: Shared): void {
    if (this.#mounts.get(key) !== shared) return
    this.#mounts.delete(key)
    void shared.mount.then((mount) => mount?.close())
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
