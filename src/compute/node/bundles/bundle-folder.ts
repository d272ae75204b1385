/**
 * `BundleFiles` in the state folder, which all members of the host share.
 *
 *     bundles/<digest>-<copy>                     a bundle, unpacked for one installed copy of Cardumen
 *     bundles/<digest>-<copy>.<life>.<random>.<namespace>
 *                                                 one use of it by a member: the temporary folder of the sent code,
 *                                                 or a bundle that is being unpacked or removed
 */
import { hash, randomUUID } from 'node:crypto'
import { existsSync, renameSync, statSync, utimesSync } from 'node:fs'
import { mkdir, readdir, realpath, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { BundleFiles, OpenBundle, PackedModule, PinnedArchive } from '../../../platform/bundle-files.ts'
import { cannotSend } from '../../bundles/interface.ts'
import { isCertainlyDead, lifeNamespace, ownLife } from '../../../os/process-life.ts'
import { writeFailure } from '../../../os/write-failure.ts'
import { type ArchiveIndex, damagedBundle, readHead } from './archive.ts'
import {
  bundlesPath,
  confinedVariable,
  projectVariable,
  userVariable,
} from '../../../core/node/local/bundle-variables.ts'
import { confinedWorkers } from './confined-workers.ts'
import { type HostPaths, jobArguments, programArguments, userArguments } from './confinement.ts'
import { ownFolder } from './own-package.ts'
import { bundleBytesMax, pack, thisPlatform } from './pack.ts'
import { engineVariable } from '../../../core/node/local/state-folder.ts'
import { filesOf, unpack, verified } from './unpacked.ts'
import { withoutKey } from '../../../core/node/local/encryption-key.ts'

export const bundleUnusedMsMax = 3_600_000
const copyName = hash('sha256', ownFolder).slice(0, 8)

export class BundleFolder implements BundleFiles {
  readonly #host: HostPaths
  readonly #path: string
  readonly #unpacking = new Map<string, Promise<ArchiveIndex>>()

  constructor(host: HostPaths) {
    this.#host = host
    this.#path = bundlesPath(host.stateFolder)
  }

  pack(module: string, preloads?: readonly string[]): Promise<PackedModule> {
    return pack(module, this.#host.projectFolder, preloads)
  }

  async open(digest: string, fetch: () => Promise<Uint8Array>, isConfined: boolean): Promise<OpenBundle> {
    let scratch: string | undefined
    try {
      await mkdir(this.#path, { recursive: true, mode: 0o700 })
      // Node loads modules by their real paths, and checks permissions against those.
      const folder = join(await realpath(this.#path), `${digest}-${copyName}`)
      scratch = useOf(folder)
      await mkdir(scratch, { mode: 0o700 })
      const unpacking = this.#unpacking.getOrInsertComputed(digest, () =>
        intact(folder, digest, fetch).finally(() => this.#unpacking.delete(digest)),
      )
      const index = await unpacking
      const { addon } = index
      if (addon !== undefined && addon.platform !== thisPlatform)
        throw cannotSend(`${addon.path} is a native addon for ${addon.platform}, and the host is ${thisPlatform}.`)
      return this.#opened(folder, scratch, index, isConfined)
    } catch (error) {
      if (scratch !== undefined) await remove(scratch)
      throw isCardumenError(error) ? error : writeFailure(this.#path, error)
    }
  }

  async packPinned(module: string): Promise<PinnedArchive> {
    const { archive } = await this.pack(module)
    if ('obstacle' in archive) return archive
    const { addon } = readHead(archive).index
    if (addon !== undefined)
      return { obstacle: `${addon.path} is a native addon, which may not load on the hosts of a later release.` }
    return { digest: hash('sha256', archive), bytes: await promisify(gzip)(archive) }
  }

  openPinned(digest: string, fetch: () => Promise<Uint8Array>): Promise<OpenBundle> {
    const expanded = async (): Promise<Uint8Array> =>
      await promisify(gunzip)(await fetch(), { maxOutputLength: bundleBytesMax }).catch(() => {
        throw damagedBundle('it cannot be decompressed')
      })
    return this.open(digest, expanded, false)
  }

  async sweep(): Promise<void> {
    for (const name of await readdir(this.#path)) {
      if (isAbandonedUse(this.#path, name)) await remove(join(this.#path, name))
    }
    const names = await readdir(this.#path)
    const used = new Set(names.filter((name) => name.includes('.')).map((name) => name.split('.')[0]))
    const unused = names.filter((name) => !name.includes('.') && !used.has(name)).map((name) => join(this.#path, name))
    for (const folder of unused) {
      const usedMs = statSync(folder, { throwIfNoEntry: false })?.mtimeMs ?? Date.now()
      if (Date.now() - usedMs > bundleUnusedMsMax) await discard(folder)
    }
  }

  #opened(folder: string, scratch: string, index: ArchiveIndex, isConfined: boolean): OpenBundle {
    const module = join(filesOf(folder), index.module)
    const project = join(filesOf(folder), index.project)
    const imports = index.preloads?.map((path) => `--import=${pathToFileURL(join(filesOf(folder), path)).href}`) ?? []
    const rights = { folder, scratch, hasAddon: index.addon !== undefined }
    // NODE_OPTIONS could grant more, or preload a file that the process may not read.
    const variables = { [projectVariable]: project, [confinedVariable]: '1', TMPDIR: scratch, NODE_OPTIONS: '' }
    return {
      thread: { sentModule: pathToFileURL(module).href + index.query, pinnedProject: project },
      workers: confinedWorkers({
        module: pathToFileURL(module).href + index.query,
        nodeArguments: () => jobArguments(rights),
        // A job has no right to join.
        env: { ...variables, ...withoutKey, [engineVariable]: '' },
        workingFolder: project,
      }),
      program: ({ env, workingFolder, relay }) => {
        if (relay !== undefined) {
          const own = { ...variables, [userVariable]: '1', TEMP: scratch }
          return { module, nodeArguments: userArguments(rights), env: { ...env, ...own }, workingFolder: project }
        }
        return isConfined
          ? {
              module,
              nodeArguments: [...programArguments(rights, this.#host), ...imports],
              env: { ...env, ...variables },
              workingFolder: project,
            }
          : { module, nodeArguments: imports, env: { ...env, [projectVariable]: project }, workingFolder }
      },
      close() {
        touch(folder)
        void remove(scratch)
      },
    }
  }
}

/** Other members of the host may do the same at the same time; the first rename wins. */
async function intact(folder: string, digest: string, fetch: () => Promise<Uint8Array>): Promise<ArchiveIndex> {
  const wasThere = existsSync(folder)
  touch(folder)
  const found = await verified(folder, digest)
  if (found !== undefined) return found
  const draft = useOf(folder)
  try {
    await unpack(await fetch(), digest, draft, folder)
    if (wasThere && (await verified(folder, digest)) === undefined) await discard(folder)
    await rename(draft, folder).catch((error: unknown) => {
      if (!existsSync(folder)) throw error
    })
  } finally {
    await remove(draft)
  }
  const index = await verified(folder, digest)
  if (index === undefined) throw new Error('its files changed while it was unpacked')
  return index
}

function useOf(folder: string): string {
  return `${folder}.${ownLife()}.${randomUUID().slice(0, 8)}.${lifeNamespace()}`
}

/** A process of another container cannot be looked up, so its use counts for this long. */
const foreignUseMsMax = 30 * 24 * 3_600_000

function isAbandonedUse(parent: string, name: string): boolean {
  const [, life, , namespace] = name.split('.')
  if (life === undefined) return false
  if (namespace === undefined || Number(namespace) === lifeNamespace()) return isCertainlyDead(Number(life))
  const usedMs = statSync(join(parent, name), { throwIfNoEntry: false })?.mtimeMs ?? Date.now()
  return Date.now() - usedMs > foreignUseMsMax
}

function touch(folder: string): void {
  try {
    utimesSync(folder, new Date(), new Date())
  } catch {
    // It has not been unpacked yet, or was removed.
  }
}

/** Renames it first, so that no member finds half of it. */
async function discard(folder: string): Promise<void> {
  const aside = useOf(folder)
  if (existsSync(folder)) renameSync(folder, aside)
  await remove(aside)
}

/** What cannot be removed now is swept when this process has ended. */
function remove(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true }).catch(() => undefined)
}
