/**
 * What the commands and the console check before they replace, move or remove a name: that nothing is write-protected,
 * and that no WebDAV client has locked it. An editor that holds a lock would overwrite the change with its next save.
 */
import { folderOf, pathWithin } from '../../admin/path-text.ts'
import { isProtected, protectedError, removedWith } from '../../admin/protected-files.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { fileNamesIn } from '../../files/storage/inspect.ts'
import type { Files, Stat } from '../../files/storage/interface.ts'
import type { System } from '../../system/system.ts'
import { type Lock, type Locks, LockTable } from './dav-lock-table.ts'
import { childOf, idOf, type Resource } from './dav-tree.ts'

interface GuardOptions {
  /** True: write protection does not count. Locks still do. */
  readonly force?: boolean | undefined
  /** Tells the user how to change a protected file. */
  readonly hint?: string
}

/** Serves one command or request, for which it remembers the folders that it has checked. */
export class ChangeGuard {
  readonly #files: Files
  readonly #locks: LockTable
  readonly #options: GuardOptions
  readonly #writableFolders = new Set<string>()

  constructor(system: System, files: Files, options: GuardOptions = {}) {
    this.#files = files.withoutHashing()
    this.#locks = new LockTable(system.internals.member.engine, system.clock)
    this.#options = options
  }

  /** Call it before a path gets new contents, or is created. @throws CardumenError `access-refused`. */
  async checkWrite(path: string, present: Stat | undefined): Promise<void> {
    if (present === undefined) await this.#checkFolder(folderOf(path))
    else this.#checkMode(path, present)
    await this.#checkLocks(await this.#locks.read(), path, present === undefined)
  }

  /** For an `undelete` that may overwrite. @param as - the other name that it was given, if any. */
  async checkRestore(removed: string, as: string | undefined): Promise<void> {
    const path = as === undefined ? removed : pathWithin(folderOf(`/${fileNamesIn(removed).join('/')}`), as)
    const present = await this.statOf(path)
    if (present !== undefined) await this.checkWrite(path, present)
  }

  /** Call it before a name is moved away. A protected file may move, as with `mv`. */
  async checkMove(path: string): Promise<void> {
    await this.#checkFolder(folderOf(path))
    const locks = await this.#locks.read()
    if (locks.all.length === 0) return
    await this.#checkLocks(locks, path, true)
    const top = await this.statOf(path)
    if (top?.kind !== 'folder') return
    const folders = new Set([idOf(top)])
    for await (const { stat } of removedWith(this.#files, path, top))
      if (stat.kind === 'folder') folders.add(idOf(stat))
    refuseLocked(path, locks.within({ folders }))
  }

  /** Checks a whole tree first, so that a refusal leaves all of it. */
  async checkRemoval(path: string, isRecursive: boolean): Promise<void> {
    await this.checkMove(path)
    const top = this.#options.force === true ? undefined : await this.statOf(path)
    if (top === undefined) return
    this.#checkMode(path, top)
    if (isRecursive)
      for await (const inner of removedWith(this.#files, path, top)) this.#checkMode(inner.path, inner.stat)
  }

  /** Lets the command fill a folder that is protected because its source is. */
  allowFolder(path: string): void {
    this.#writableFolders.add(path)
  }

  /** Undefined also for an object that does not answer, whose name can still be changed. */
  async statOf(path: string): Promise<Stat | undefined> {
    try {
      return await this.#files.stat(path)
    } catch (error) {
      if (!isCardumenError(error) || error.code === 'engine-failed') throw error
      return undefined
    }
  }

  /** A folder that is missing will be created in the nearest one above it. */
  async #checkFolder(path: string): Promise<void> {
    if (this.#options.force === true || this.#writableFolders.has(path)) return
    const stat = await this.statOf(path)
    if (stat?.kind === 'folder') this.#checkMode(path, stat)
    else if (path !== '/') await this.#checkFolder(folderOf(path))
    this.#writableFolders.add(path)
  }

  #checkMode(path: string, stat: Stat): void {
    if (this.#options.force !== true && isProtected(stat)) throw protectedError(path, this.#options.hint)
  }

  /** @param changesNames - true if the name comes or goes, which any lock on its folder forbids. */
  async #checkLocks(locks: Locks, path: string, changesNames: boolean): Promise<void> {
    if (locks.all.length === 0) return
    let resource: Resource = { names: [], stat: await this.statOf('/'), parent: undefined }
    for (const name of fileNamesIn(path))
      resource = childOf(resource, name, await this.statOf(`/${[...resource.names, name].join('/')}`))
    refuseLocked(path, locks.on(resource))
    if (changesNames && resource.parent !== undefined) refuseLocked(path, locks.on(resource.parent))
  }
}

function refuseLocked(path: string, [lock]: readonly Lock[]): void {
  if (lock === undefined) return
  throw new CardumenError('access-refused', `${path} is locked by a WebDAV client, and was left as it is.`, {
    hint: `Close it in that client, or end the lock: cardumen dav --break-lock ${lock.token}`,
  })
}
