/** Gives new versions their names. Several get them at once, so a crash leaves all of them or none. */
import { isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import type { RecordOptions, SeenFile } from '../storage/client.ts'
import { type FileSource, type FileStat, rowNameOf } from '../storage/interface.ts'
import { objectIn } from '../../core/naming/file-objects.ts'
import type { System } from '../../system/system.ts'
import type { Changes } from './unsaved-changes.ts'
import { type FolderInode, type Inodes, isSameFile } from './inodes.ts'
import { currentStore } from './stored-folder.ts'

/** Bounds the requests and buffers for a program with many changed files. */
export const filesAtOnce = 32
/** A version that has waited longer for its name may have been condemned by the collector. */
const freshMsMax = 1_000

/** A version that should replace `latest`. */
export interface Draft {
  readonly changes: Changes
  readonly folder: FolderInode
  readonly latest: SeenFile
  readonly source: FileSource
  readonly options: RecordOptions
}

interface Uploaded {
  readonly over: FileStat
  readonly stat: FileStat
  readonly atMs: number
}

export class Commits {
  readonly #system: System
  readonly #inodes: Inodes
  /** The nameless versions of failed transactions. A race for one file must not upload the others again. */
  readonly #uploaded = new WeakMap<Changes, Uploaded>()

  constructor(system: System, inodes: Inodes) {
    this.#system = system
    this.#inodes = inodes
  }

  /**
   * Returns the stored versions: none if another writer came first, and only the first ones if the rest cannot go with them.
   * @param check - called just before a name changes.
   */
  async commit(drafts: readonly Draft[], check: () => void): Promise<FileStat[] | 'in-doubt'> {
    const together = await this.#firstTogether(drafts)
    if (together.length > 1) return await this.#replaceAll(together, check)
    const { folder, latest, source, options } = drafts[0] as Draft
    const put = (): Promise<FileStat> => {
      check()
      return folder.stored.put(latest.name, source, { ...options, expected: latest })
    }
    return await this.#inodes.names
      .change(folder, latest.name, put)
      .then((stat) => [stat], recoverWith([], 'name-clash', 'object-unknown'))
  }

  /** Stops at a folder of another server, and at a second version for the same file. */
  async #firstTogether(drafts: readonly Draft[]): Promise<readonly Draft[]> {
    const store = await this.#system.internals.files.store()
    const rows = new Set<string>()
    for (const { folder, latest } of drafts) {
      const row = `${folder.id}/${latest.links?.[0] ?? latest.name}`
      if (rows.has(row) || !(await store.isOwnFolder(folder.stored.capability))) break
      rows.add(row)
    }
    return drafts.slice(0, rows.size)
  }

  async #replaceAll(drafts: readonly Draft[], check: () => void): Promise<FileStat[] | 'in-doubt'> {
    const store = await this.#system.internals.files.store()
    const uploads: Uploaded[] = []
    try {
      for (const chunk of chunksOf(drafts, filesAtOnce))
        uploads.push(...(await Promise.all(chunk.map((draft) => this.#upload(draft)))))
      const waited = uploads.filter(({ atMs }) => this.#inodes.nowMs - atMs > freshMsMax)
      for (const chunk of chunksOf(waited, filesAtOnce))
        await Promise.all(chunk.map(({ stat }) => store.revive(stat.capability)))
    } catch (error) {
      if (!isCardumenError(error, 'object-unknown')) throw error
      // An upload, or the version under it, was collected during a long outage.
      for (const { changes, folder, latest } of drafts) {
        this.#uploaded.delete(changes)
        this.#inodes.names.onChanged(folder, latest.name)
      }
      return []
    }
    const stats = drafts.map(({ latest }, at) => ({ ...(uploads[at] as Uploaded).stat, name: latest.name }))
    const rows = drafts.map(({ folder, latest }, at) => ({
      folder: folder.stored.capability,
      name: rowNameOf(latest.name),
      capability: (stats[at] as FileStat).capability,
      expected: latest.version,
      expectedObject: objectIn(latest.capability),
    }))
    check()
    try {
      const versions = await this.#system.internals.directories.replaceAll(rows)
      return stats.map((stat, at) => ({ ...stat, version: versions[at] as number }))
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (error.executed !== 'no') return 'in-doubt'
      if (error.code === 'name-clash' || error.code === 'object-unknown') return []
      throw error
    } finally {
      for (const { folder, latest } of drafts) this.#inodes.names.onChanged(folder, latest.name)
    }
  }

  async #upload({ changes, latest, source, options }: Draft): Promise<Uploaded> {
    const earlier = this.#uploaded.get(changes)
    if (earlier !== undefined && isSameFile(earlier.over, latest)) return earlier
    const atMs = this.#inodes.nowMs
    const uploaded = { over: latest, stat: await (await currentStore(this.#system)).seen.create(source, options), atMs }
    this.#uploaded.set(changes, uploaded)
    return uploaded
  }
}
