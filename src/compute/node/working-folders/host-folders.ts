/**
 * Starts programs in a folder of the system: in a private mount if this host has FUSE, and otherwise in a copy. A program
 * whose home is in the system needs the mount, even if it works in a folder of this host.
 *
 * Both use the root directory of the program, never that of the member. Both are kept for a while, since a build starts
 * many short programs in one folder.
 */
import { existsSync, writeFileSync } from 'node:fs'
import { access, constants, mkdir, stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { CardumenError, isCardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { safeText } from '../../../base/safe-text.ts'
import { messageOf } from '../../../base/thrown.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Member } from '../../../kernel/member.ts'
import { outsideRequests } from '../../../os/async-scope.ts'
import {
  type ChildProcess,
  type ExecutableTerms,
  mountsOf,
  type Processes,
  type ProcessEvents,
  type ProcessSpec,
  storedSearchFolders,
  submitFolderVariable,
  type SystemFolder,
} from '../../../platform/processes.ts'
import type { WorkingFolders } from '../../client.ts'
import type { Files } from '../../../files/storage/interface.ts'
import { capabilitiesVariable, parseCapabilities } from '../../../core/naming/environment.ts'
import { type HostPaths, ownImportsArgument, programArguments } from '../bundles/confinement.ts'
import { confinedVariable } from '../../../core/node/local/bundle-variables.ts'
import { mountPointOf } from '../../../core/node/local/host-settings.ts'
import type { Mount, MountOptions, MountView } from '../../../files/node/mount/mount.ts'
import { viewOf } from '../../../files/node/mount/view-paths.ts'
import { isOutage } from '../../../files/mount/client.ts'
import type { Waiter } from '../../../files/mount/interface.ts'
import { programDelays } from '../../../files/node/mount/program-delays.ts'
import { isConfinedModule } from '../programs/child-processes.ts'
import { findExecutable } from '../programs/find-executable.ts'
import { dependsOnPath, FolderCopy, isWithin } from './folder-copy.ts'
import { localPathOf, reachablePathOf, storedPathOf, translated } from './program-paths.ts'
import { type ScratchFolder, scratchFolder } from './scratch-folder.ts'
import { type FilesView, SharedMounts, viewIdleMs } from './shared-mounts.ts'
import { TextSearch } from './text-search.ts'

const idleCopiesMax = 8
const endingSignals = new Set(['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGKILL'])

/** How long a close waits for the mounts to leave. A daemon that is stopped has 5 s to exit, and a slower mount goes on alone. */
const leaveMsMax = 2_000

/** Writes a line to the program's standard error. */
type Warn = (text: string) => void

interface KeptCopy {
  readonly key: string
  readonly copy: FolderCopy
  readonly scratch: ScratchFolder
}

export class HostFolders implements WorkingFolders {
  readonly #member: Member
  readonly #filesAt: (root: Capability) => Files
  readonly #host: HostPaths
  readonly #mounts: SharedMounts
  readonly #idle = new Map<KeptCopy, NodeJS.Timeout>()
  #shellFolder: ScratchFolder | undefined
  #lastTurn: Promise<unknown> = Promise.resolve()
  #isClosed = false

  constructor(member: Member, filesAt: (root: Capability) => Files, host: HostPaths, mounting: MountOptions) {
    this.#mounts = new SharedMounts(mounting, member.leaseTtlMs)
    this.#member = member
    this.#filesAt = filesAt
    this.#host = host
  }

  async start(processes: Processes, spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess> {
    try {
      return await outsideRequests(() => this.#start(processes, this.#withShell(spec), events))
    } catch (cause) {
      const place = spec.systemFolder ? `in the system's folder ${spec.systemFolder.path}` : 'with its shared home'
      const message = `The program cannot start ${place}: ${messageOf(cause)}`
      // A mount that loses its lease disconnects. The supervisor tries again after `engine-failed`.
      const isPassing =
        isOutage(cause) || ['ENOTCONN', 'ECONNABORTED'].includes((cause as NodeJS.ErrnoException).code ?? '')
      if (isPassing && spec.executable?.supervisor !== undefined)
        throw new CardumenError('engine-failed', message, { cause })
      throw isCardumenError(cause, 'process-failed') ? cause : new CardumenError('process-failed', message, { cause })
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const ended = this.#mounts.close()
    this.#shellFolder?.remove()
    for (const kept of this.#idle.keys()) this.#take(kept).scratch.remove()
    await this.#member.awaitWhileClosing(ended, leaveMsMax)
  }

  /** In a recipe, `$(SHELL)` is this host's shell, which shares the recipe's pipes and temporary files. */
  #withShell(spec: ProcessSpec): ProcessSpec {
    if (spec.systemFolder?.isRecipe !== true) return spec
    // Cleaners of the temporary folder remove old files.
    if (this.#shellFolder === undefined || !existsSync(`${this.#shellFolder.path}/cardumen-sh`)) {
      this.#shellFolder?.remove()
      this.#shellFolder = scratchFolder()
      writeFileSync(`${this.#shellFolder.path}/cardumen-sh`, '#!/bin/sh\nexec /bin/sh "$@"\n', { mode: 0o755 })
    }
    return { ...spec, env: { ...spec.env, PATH: `${this.#shellFolder.path}:${searchPathOf(spec)}` } }
  }

  async #start(processes: Processes, spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess> {
    if (process.platform === 'win32') throw new Error('Windows hosts do not support that.')
    const { sharedHome } = spec
    const wanted = spec.systemFolder ?? { path: sharedHome ?? '/', callerMs: Date.now() }
    const { stateFolder } = this.#host
    const common = mountPointOf(stateFolder)
    const folder = normalised(wanted, common)
    const chosen = mountsOf(folder).find((each) => each.mountPoint === common && each.mountedPath === '/')?.mountPoint
    const warn: Warn = (text) => events.onOutput('stderr', Buffer.from(`cardumen: ${safeText(text)}\n`))
    const clockOffsetMs = folder.callerMs - Date.now()
    const { root } = parseCapabilities(spec.env[capabilitiesVariable] ?? '')
    if (root === undefined) throw new Error('the program has no root directory.')
    // The caller of a confined module must not put files where Node would load them.
    const hasCallerPaths = !isConfinedModule(spec) && folder.mountPoint !== undefined
    const shown = async (mount: Mount): Promise<MountView> =>
      hasCallerPaths ? await viewOf(mount, folder, { stateFolder, chosen, warn }) : {}
    const searchPath = (base: string): string => translated(searchPathOf(spec), folder, { base, hasCallerPaths })
    const supervisor = spec.executable?.supervisor
    const mounted = await this.#mounts.use({ root, supervisor, chosen }, folder.path, shown, searchPath, warn)
    if (mounted === undefined && sharedHome !== undefined)
      throw new Error('shared homes need FUSE, and this host cannot mount.')
    const view = mounted ?? (await this.#useCopy(root, folder, spec, { clockOffsetMs, warn }))
    let scratch: ScratchFolder | undefined
    try {
      scratch = spec.isForeign === true && spec.executable === undefined ? scratchFolder() : undefined
      const prepare = async (): Promise<ProcessSpec> => {
        if (sharedHome !== undefined) await createHome(view, folder, sharedHome, spec)
        if (spec.systemFolder === undefined) return await inLocalFolder(view, folder, spec)
        await checkExists(view, folder, folder.path, 'folder')
        if (folder.program !== undefined && !isPinned(spec)) await checkExists(view, folder, folder.program, 'file')
        const placed = placedIn(view, folder, spec)
        return spec.executable === undefined
          ? this.#withModule(view, folder, placed, scratch)
          : await withExecutable(view, folder, placed)
      }
      const ready = await (supervisor === undefined ? prepare() : this.#inTurn(prepare))
      let isInterrupted = false
      const child = await processes.start(ready, {
        onOutput(stream, chunk) {
          view.onOutput?.(stream, chunk)
          events.onOutput(stream, chunk)
        },
        onInputDrain: () => events.onInputDrain(),
        onExit(status) {
          scratch?.remove()
          // A recipe that was killed may have left half a file, which `make` would take for a whole one.
          const isKilled = (status.signal ?? status.limit) !== undefined || (isInterrupted && status.code !== 0)
          view.release(!isKilled || folder.isRecipe !== true).then(
            () => events.onExit(status),
            (failure: unknown) => events.onExit(status, failure as Error),
          )
        },
      })
      view.onStarted?.(child)
      if (folder.isRecipe !== true) return child
      return {
        ...child,
        signal(name) {
          if (endingSignals.has(name)) {
            isInterrupted = true
            view.onInterrupt?.(child.pid)
          }
          child.signal(name)
        },
      }
    } catch (error) {
      scratch?.remove()
      await view.release(false)
      throw error
    }
  }

  /** @param scratch - given if a stored module is to be confined, like one that was sent. */
  #withModule(view: FilesView, folder: SystemFolder, spec: ProcessSpec, scratch?: ScratchFolder): ProcessSpec {
    const nodeArguments = [...(spec.nodeArguments ?? [])]
    if (scratch !== undefined)
      nodeArguments.push(...programArguments({ folder: view.base, scratch: scratch.path, hasAddon: false }, this.#host))
    if (nodeArguments.includes('--permission'))
      nodeArguments.push(`--allow-fs-read=${view.base}`, `--allow-fs-write=${view.base}`)
    if (folder.program === undefined) return { ...spec, nodeArguments }
    return {
      ...spec,
      module: localPathOf(folder.program, folder, view),
      nodeArguments: [...new Set(nodeArguments), ownImportsArgument()],
      env: { ...spec.env, ...(scratch && { [confinedVariable]: '1', TMPDIR: scratch.path, NODE_OPTIONS: '' }) },
    }
  }

  async #useCopy(
    root: Capability,
    folder: SystemFolder,
    spec: ProcessSpec,
    { clockOffsetMs, warn }: { readonly clockOffsetMs: number; readonly warn: Warn },
  ): Promise<FilesView> {
    const { path, copyFolder = path, program } = folder
    const top = isWithin(path, copyFolder) ? copyFolder : path
    await checkSearchPathIsCopied(this.#filesAt(root), top, folder, spec, warn)
    const caller = {
      mountPoints: mountsOf(folder).map(({ mountPoint }) => mountPoint),
      isRecipe: folder.isRecipe === true,
    }
    const key = JSON.stringify([Capability.toText(root), top, caller])
    const idle = [...this.#idle.keys()].findLast((each) => each.key === key)
    const scratch = idle === undefined ? scratchFolder() : this.#take(idle).scratch
    const copy = idle?.copy ?? new FolderCopy(this.#member, this.#filesAt(root), scratch.path, caller)
    const discard = (error: unknown): never => {
      scratch.remove()
      throw error
    }
    await copy.fill(top, isPinned(spec) ? undefined : program).catch(discard)
    await copy.checkActivation(path, [program ?? '', ...spec.args]).catch(discard)
    const [warning, ...more] = copy.warnings
    if (warning !== undefined) warn(more.length === 0 ? warning : `${warning} Other such files: ${more.length}.`)
    const searches = { stdout: new TextSearch(scratch.path), stderr: new TextSearch(scratch.path) }
    let waiter: Waiter | undefined
    return {
      base: scratch.path,
      onStarted: ({ pid }) => {
        if (spec.executable?.supervisor !== undefined) waiter = this.#waiterOf(pid)
      },
      onOutput(stream, chunk) {
        if (caller.isRecipe) searches[stream].add(chunk)
      },
      release: async (isComplete) => {
        if (isComplete && (searches.stdout.isFound || searches.stderr.isFound)) discard(dependsOnPath('the output'))
        if (isComplete) await copy.store(clockOffsetMs, warn, waiter).catch(discard)
        const kept = { key, copy, scratch }
        if (!isComplete || this.#isClosed || this.#idle.size >= idleCopiesMax) scratch.remove()
        else this.#idle.set(kept, setTimeout(() => this.#take(kept).scratch.remove(), viewIdleMs).unref())
      },
    }
  }

  /**
   * A look into a detached program's mount holds a thread of Node's pool for a whole outage. Several at once would leave
   * none for the DNS query and the login with which this member reconnects.
   */
  #inTurn<Result>(look: () => Promise<Result>): Promise<Result> {
    const turn = this.#lastTurn.then(look)
    this.#lastTurn = turn.catch(() => undefined)
    return turn
  }

  #waiterOf(pid: number): Waiter {
    return {
      clock: this.#member.clock,
      isMember: () => this.#member.endError === undefined,
      isWaiting: () => true,
      onDelay: (reason) => void programDelays.emit(String(pid), reason),
    }
  }

  #take(kept: KeptCopy): KeptCopy {
    clearTimeout(this.#idle.get(kept))
    this.#idle.delete(kept)
    return kept
  }
}

/**
 * Makes the paths absolute, so that none leads above the root.
 * @param common - this host's own mount point. Colleagues have stored it in files, even if the caller has not chosen it.
 */
function normalised(
  { path, copyFolder, program, mountedPath = '/', ...rest }: SystemFolder,
  common: string,
): SystemFolder {
  const all = [rest.mountPoint, ...(rest.otherMountPoints ?? []), common].flatMap((each) =>
    each ? resolve('/', each) : [],
  )
  // A mount point inside another one would become a folder of the system.
  const [mountPoint, ...otherMountPoints] = all.filter(
    (each, at) => !all.slice(0, at).some((earlier) => isWithin(each, earlier) || isWithin(earlier, each)),
  )
  return {
    ...rest,
    mountPoint,
    otherMountPoints,
    path: resolve('/', path),
    mountedPath: resolve('/', mountedPath),
    copyFolder: copyFolder && resolve('/', copyFolder),
    program: program && resolve('/', program),
  }
}

/** A search passes over a missing folder without an error, and may then find another program of that name. */
async function checkSearchPathIsCopied(
  files: Files,
  top: string,
  folder: SystemFolder,
  { env, search }: ProcessSpec,
  warn: Warn,
): Promise<void> {
  const onAbsent = recoverWith(false, 'name-unknown', 'name-invalid', 'not-a-directory', 'wrong-kind', 'access-refused')
  const exists = (path: string): Promise<boolean> => files.stat(path).then(() => true, onAbsent)
  for (const each of storedSearchFolders(env['PATH'], folder)) {
    const path = resolve(each)
    if (isWithin(path, top) || !(await exists(path))) continue
    const text = `PATH contains the system's folder ${path}, but a host without FUSE shows the program only ${top}.`
    if (folder.isRecipe === true || (search !== undefined && (await exists(resolve(path, search.name)))))
      throw new CardumenError('process-failed', text)
    warn(text)
  }
}

async function checkExists(
  view: FilesView,
  folder: SystemFolder,
  path: string,
  kind: 'file' | 'folder',
): Promise<void> {
  const reachable = await reachablePathOf(localPathOf(path, folder, view), folder, view)
  const found = await stat(reachable).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    throw new Error(`${path} does not exist.`)
  })
  if (found.isDirectory() !== (kind === 'folder')) throw new Error(`${path} is not a ${kind}.`)
}

async function createHome(view: FilesView, folder: SystemFolder, path: string, { env }: ProcessSpec): Promise<void> {
  const { HOME: home = '' } = env
  const advice = 'Give it another with -e HOME=FOLDER.'
  if (storedPathOf(home, folder, view) !== path) throw new Error(`your mount hides its home ${home}. ${advice}`)
  await mkdir(await reachablePathOf(home, folder, view), { recursive: true }).catch((cause: unknown) => {
    const { code = '' } = cause as NodeJS.ErrnoException
    if (!['EACCES', 'EPERM', 'EROFS', 'EEXIST', 'ENOTDIR'].includes(code)) throw cause
    throw new Error(`its home ${home} cannot be created (${code}). ${advice}`, { cause })
  })
}

/** The program enters the mount only for its home, and goes on to its folder on this host. */
async function inLocalFolder(view: FilesView, folder: SystemFolder, spec: ProcessSpec): Promise<ProcessSpec> {
  const workingFolder = resolve(spec.workingFolder ?? '.')
  await access(await reachablePathOf(workingFolder, folder, view), constants.X_OK)
  const launcher = ['/bin/sh', '-c', 'cd "$0" && exec "$@"', workingFolder, ...(spec.launcher ?? [])]
  return { ...spec, namespace: view.namespace, launcher }
}

/** Whether the executable is a script whose text has come with the start. */
function isPinned({ executable }: ProcessSpec): boolean {
  return executable?.script?.word === 0
}

function searchPathOf({ env }: ProcessSpec): string {
  return env['PATH'] ?? process.env['PATH'] ?? ''
}

function placedIn(view: FilesView, folder: SystemFolder, spec: ProcessSpec): ProcessSpec {
  const { namespace } = view
  const workingFolder = localPathOf(folder.path, folder, view)
  const moved = (text: string): string => translated(text, folder, view)
  const env = Object.fromEntries(Object.entries(spec.env).map(([name, value]) => [name, moved(value)]))
  // A folder of the system stands for the submitter's, unless that is another one which it has sent.
  if (submitFolderVariable in env && spec.submitter?.folder === undefined) env[submitFolderVariable] = workingFolder
  const executable = spec.executable && { executable: withJobPaths(spec.executable, moved) }
  return {
    ...spec,
    ...executable,
    namespace,
    workingFolder,
    args: spec.args.map(moved),
    env: { ...env, PWD: workingFolder },
  }
}

function withJobPaths(terms: ExecutableTerms, moved: (path: string) => string): ExecutableTerms {
  const { slurm } = terms
  if (slurm === undefined) return terms
  const [input, output, error, folder] = [slurm.input, slurm.output, slurm.error, slurm.folder].map(
    (path) => path && moved(path),
  )
  return { ...terms, slurm: { ...slurm, input, output, error, folder } }
}

async function withExecutable(view: FilesView, folder: SystemFolder, spec: ProcessSpec): Promise<ProcessSpec> {
  const { program } = folder
  const { search, workingFolder = '/' } = spec
  const file = program === undefined ? search?.name : localPathOf(program, folder, view)
  if (file === undefined) return spec
  const query = { file, workingFolder, searchPath: spec.env['PATH'], isPinned: isPinned(spec) }
  const { url, obstacle = '' } = await findExecutable(query, (path) => reachablePathOf(path, folder, view))
  if (url === undefined)
    throw new CardumenError(
      'process-failed',
      obstacle.replace(file, () => program ?? file),
    )
  const stored = storedPathOf(fileURLToPath(url), folder, view)
  if (stored !== undefined && search?.acceptsStored === false)
    throw new CardumenError('process-failed', `PATH leads to ${stored}, but this member refuses code from other hosts.`)
  return { ...spec, module: url }
}
