/**
 * Starts programs in a folder of the system: in a private mount if this host has FUSE, and otherwise in a copy.
 *
 * Both use the root directory of the program, never that of the member. Both are kept for a while, since a build starts
 * many short programs in one folder.
 */
import { existsSync, writeFileSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { relative, resolve } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { assert } from '../../base/assert.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import { outsideRequests } from '../../os/async-scope.ts'
import {
  type ChildProcess,
  type Processes,
  type ProcessEvents,
  type ProcessSpec,
  type SystemFolder,
} from '../../platform/processes.ts'
import type { WorkingFolders } from '../../services/compute/client.ts'
import type { Files } from '../../services/files/interface.ts'
import { capabilitiesVariable, parseCapabilities } from '../../services/naming/environment.ts'
import { confinedVariable } from '../bundles/bundle-variables.ts'
import { type HostPaths, ownImportsArgument, programArguments } from '../bundles/confinement.ts'
import type { MountOptions } from '../mount/mount.ts'
import { findExecutable } from '../programs/search.ts'
import { dependsOnPath, FolderCopy, isWithin } from './folder-copy.ts'
import { type ScratchFolder, scratchFolder } from './scratch-folder.ts'
import { type FilesView, SharedMounts, viewIdleMs } from './shared-mounts.ts'
import { TextSearch } from './text-search.ts'

const idleCopiesMax = 8
const endingSignals = new Set(['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGKILL'])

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
  #isClosed = false

  constructor(member: Member, filesAt: (root: Capability) => Files, host: HostPaths, mounting: MountOptions) {
    this.#mounts = new SharedMounts(mounting)
    this.#member = member
    this.#filesAt = filesAt
    this.#host = host
  }

  async start(processes: Processes, spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess> {
    try {
      return await outsideRequests(() => this.#start(processes, this.#withShell(spec), events))
    } catch (cause) {
      const message = `It cannot start in the system's folder ${spec.systemFolder?.path}: ${messageOf(cause)}`
      throw isCardumenError(cause, 'process-failed') ? cause : new CardumenError('process-failed', message, { cause })
    }
  }

  close(): void {
    this.#isClosed = true
    this.#mounts.close()
    this.#shellFolder?.remove()
    for (const kept of this.#idle.keys()) this.#take(kept).scratch.remove()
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
    assert(spec.systemFolder !== undefined, 'other programs start directly')
    if (process.platform === 'win32') throw new Error('Windows hosts do not support that.')
    const folder = normalised(spec.systemFolder)
    const clockOffsetMs = folder.callerMs - Date.now()
    const { root } = parseCapabilities(spec.env[capabilitiesVariable] ?? '')
    if (root === undefined) throw new Error('the program has no root directory.')
    // A module may be confined, so its caller must not put files where Node would load them.
    const hasCallerPaths = spec.executable !== undefined && folder.mountPoint !== undefined
    const shown = hasCallerPaths ? folder : { path: folder.path }
    const searchPath = (base: string): string => translated(searchPathOf(spec), folder, { base, hasCallerPaths })
    const supervisor = spec.executable?.supervisor
    const mounted = await this.#mounts.use({ root, supervisor }, shown, searchPath)
    const view = mounted ?? (await this.#useCopy(root, folder, clockOffsetMs))
    let scratch: ScratchFolder | undefined
    try {
      scratch = spec.isForeign === true && spec.executable === undefined ? scratchFolder() : undefined
      await checkExists(view, folder.path, 'folder')
      if (folder.program !== undefined) await checkExists(view, folder.program, 'file')
      const placed = placedIn(view, folder, spec)
      const ready =
        spec.executable === undefined
          ? this.#withModule(view, folder, placed, scratch)
          : await withExecutable(view, folder, placed)
      let isInterrupted = false
      const child = await processes.start(ready, {
        onOutput(stream, chunk) {
          view.onOutput?.(stream, chunk)
          events.onOutput(stream, chunk)
        },
        onInputDrain: () => events.onInputDrain(),
        onExit(status) {
          scratch?.remove()
          // A program that was killed may have left half a file, which `make` would take for a whole one.
          const isKilled = (status.signal ?? status.limit) !== undefined || (isInterrupted && status.code !== 0)
          view.release(!isKilled || supervisor !== undefined).then(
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
      module: view.base + folder.program,
      nodeArguments: [...new Set(nodeArguments), ownImportsArgument()],
      env: { ...spec.env, ...(scratch && { [confinedVariable]: '1', TMPDIR: scratch.path, NODE_OPTIONS: '' }) },
    }
  }

  async #useCopy(root: Capability, folder: SystemFolder, clockOffsetMs: number): Promise<FilesView> {
    const { path, copyFolder = path, program } = folder
    const top = isWithin(path, copyFolder) ? copyFolder : path
    const recipePath = folder.isRecipe === true ? folder.mountPoint : undefined
    const key = JSON.stringify([Capability.toText(root), top, recipePath])
    const idle = [...this.#idle.keys()].findLast((each) => each.key === key)
    const scratch = idle === undefined ? scratchFolder() : this.#take(idle).scratch
    const copy = idle?.copy ?? new FolderCopy(this.#member, this.#filesAt(root), scratch.path, recipePath)
    const discard = (error: unknown): never => {
      scratch.remove()
      throw error
    }
    await copy.fill(top, program).catch(discard)
    const searches = { stdout: new TextSearch(scratch.path), stderr: new TextSearch(scratch.path) }
    return {
      base: scratch.path,
      onOutput(stream, chunk) {
        if (recipePath !== undefined) searches[stream].add(chunk)
      },
      release: async (isComplete) => {
        if (isComplete && (searches.stdout.isFound || searches.stderr.isFound)) discard(dependsOnPath('the output'))
        if (isComplete) await copy.store(clockOffsetMs).catch(discard)
        const kept = { key, copy, scratch }
        if (!isComplete || this.#isClosed || this.#idle.size >= idleCopiesMax) scratch.remove()
        else this.#idle.set(kept, setTimeout(() => this.#take(kept).scratch.remove(), viewIdleMs).unref())
      },
    }
  }

  #take(kept: KeptCopy): KeptCopy {
    clearTimeout(this.#idle.get(kept))
    this.#idle.delete(kept)
    return kept
  }
}

/** Makes the paths absolute, so that none leads above the root. */
function normalised({ path, copyFolder, program, mountedPath = '/', ...rest }: SystemFolder): SystemFolder {
  return {
    ...rest,
    path: resolve('/', path),
    mountedPath: resolve('/', mountedPath),
    copyFolder: copyFolder && resolve('/', copyFolder),
    program: program && resolve('/', program),
  }
}

async function checkExists({ base, namespace }: FilesView, path: string, kind: 'file' | 'folder'): Promise<void> {
  const found = await stat((namespace?.root ?? '') + base + path).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    throw new Error(`${path} does not exist.`)
  })
  if (found.isDirectory() !== (kind === 'folder')) throw new Error(`${path} is not a ${kind}.`)
}

function searchPathOf({ env }: ProcessSpec): string {
  return env['PATH'] ?? process.env['PATH'] ?? ''
}

/** Where the program sees a path of the system. */
function localPathOf(path: string, { mountPoint = '/', mountedPath = '/' }: SystemFolder, view: FilesView): string {
  const isShown = view.hasCallerPaths === true && isWithin(path, mountedPath)
  return isShown ? resolve(mountPoint, relative(mountedPath, path)) : resolve(view.base + path)
}

/** Rewrites paths into the caller's mount, such as `$(CURDIR)`, which would otherwise lead to this host's disk. */
function translated(
  text: string,
  { mountPoint, mountedPath = '/' }: SystemFolder,
  { base, hasCallerPaths }: Pick<FilesView, 'base' | 'hasCallerPaths'>,
): string {
  if (mountPoint === undefined || hasCallerPaths === true) return text
  const literal = mountPoint.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&')
  // A path begins a word, or follows an option as in `-I/mnt/include`.
  const start = new RegExp(`(?=/)(?<=(?:^|[\\s"'=:,;(<>|&@])(?:-[a-zA-Z]+)?)${literal}(?=$|[/\\s"'=:,;)<>|&])`, 'g')
  return text.replace(start, () => resolve(base + mountedPath))
}

function placedIn(view: FilesView, folder: SystemFolder, spec: ProcessSpec): ProcessSpec {
  const { namespace } = view
  const workingFolder = localPathOf(folder.path, folder, view)
  const moved = (text: string): string => translated(text, folder, view)
  const env = Object.fromEntries(Object.entries(spec.env).map(([name, value]) => [name, moved(value)]))
  return { ...spec, namespace, workingFolder, args: spec.args.map(moved), env: { ...env, PWD: workingFolder } }
}

async function withExecutable(view: FilesView, folder: SystemFolder, spec: ProcessSpec): Promise<ProcessSpec> {
  const { program } = folder
  if (program === undefined) return spec
  const file = (spec.namespace?.root ?? '') + view.base + program
  const { obstacle } = await findExecutable({ file, workingFolder: '/' })
  if (obstacle !== undefined)
    throw new CardumenError(
      'process-failed',
      obstacle.replace(file, () => program),
    )
  return { ...spec, module: pathToFileURL(localPathOf(program, folder, view)).href }
}
