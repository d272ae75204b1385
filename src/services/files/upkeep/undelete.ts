/**
 * Lists and brings back the rows that the directory has kept (`directory/removed-rows.ts`).
 *
 * A row comes back into the directory that it was in, with its own capabilities and masks, so every column gets what it
 * had. The caller needs the column `owner` there, whose holders could have changed the masks anyway.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { hasRights, rights } from '../../../kernel/capabilities/rights.ts'
import type { Member } from '../../../kernel/member.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Entry } from '../../../platform/engine.ts'
import {
  decodeRemovedRow,
  type Directory,
  headKeyOf,
  putRemovedRow,
  type RemovedRow,
  removedPrefixOf,
} from '../../directory/client.ts'
import { directoryIdentity } from '../../directory/interface.ts'
import { fileNameOf, fileNamesIn, rowNameOf } from '../names.ts'
import { decodeRecord, mayBeFile, objectIn, recordKeyOf } from '../rows.ts'
import { Scanner } from './scanner.ts'

export interface DeletedFile {
  readonly path: string
  readonly kind: 'file' | 'folder'
  /** Tells the versions of one path apart; later ones have greater numbers. */
  readonly version: number
  readonly how: 'removed' | 'replaced'
  /** Milliseconds since 1970. */
  readonly removedMs: number
  /** Undefined for a folder. */
  readonly sizeBytes: number | undefined
}

export interface UndeleteOptions {
  /** Default: the one that went last. */
  readonly version?: number | undefined
  /** Another name in the same folder. */
  readonly as?: string | undefined
  /** True: a file that has the name now is replaced, and can be brought back in turn. */
  readonly overwrite?: boolean | undefined
}

interface Folder {
  readonly directory: Directory
  readonly number: number
  readonly isOwned: boolean
}

export class Undeleter {
  readonly #member: Member
  readonly #root: Directory
  #port: string | undefined

  constructor(member: Member, root: Directory) {
    this.#member = member
    this.#root = root
  }

  /** Yields what has gone from this path and from below it. Folders of which the caller is not an owner are left out. */
  async *list(path: string, signal?: Signal): AsyncGenerator<DeletedFile> {
    const names = fileNamesIn(path)
    let start = { names, directory: this.#root }
    const name = names.at(-1)
    if (name !== undefined) {
      const parent = await this.#folderAt(names.slice(0, -1))
      yield* this.#listIn(parent, names.slice(0, -1), rowNameOf(name), signal)
      const [found] = await parent.directory.lookupMany([rowNameOf(name)])
      if (found === undefined || !(await this.#isDirectory(found.capability))) return
      start = { names, directory: await parent.directory.open(found.name) }
    }
    const seen = new Set<number>()
    for (const unread = [start]; ; ) {
      const next = unread.pop()
      if (next === undefined) return
      const folder = await this.#folderOf(next.directory)
      if (!folder.isOwned || seen.has(folder.number)) continue
      seen.add(folder.number)
      yield* this.#listIn(folder, next.names, undefined, signal)
      for await (const row of folder.directory.list('/', { capabilities: true, ...(signal && { signal }) })) {
        const [capability] = row.capabilities ?? []
        if (row.directory === undefined || capability === undefined || !(await this.#isDirectory(capability))) continue
        unread.push({ names: [...next.names, fileNameOf(row.name)], directory: await folder.directory.open(row.name) })
      }
    }
  }

  /** @throws CardumenError `name-unknown`, `name-exists`, `wrong-kind`, `access-refused`, `right-missing`. */
  async restore(path: string, options: UndeleteOptions = {}): Promise<DeletedFile> {
    const names = fileNamesIn(path)
    const name = names.pop()
    if (name === undefined) throw new CardumenError('name-invalid', 'Give the path of a file or a folder.')
    const folder = await this.#folderAt(names)
    if (!folder.isOwned)
      throw new CardumenError('access-refused', `To bring ${path} back, you need the column "owner" of its folder.`)
    const { engine } = this.#member
    let entry: Entry | undefined
    for await (const entries of new Scanner(this.#member, undefined).pages(
      removedPrefixOf(folder.number, rowNameOf(name)),
    ))
      for (const each of entries) {
        const candidate = decodeRemovedRow(each)
        if ((options.version ?? candidate.version) === candidate.version) entry = each
      }
    const removed = entry && decodeRemovedRow(entry)
    const deleted = removed && (await this.#describe(removed, names))
    if (entry === undefined || removed === undefined || deleted === undefined) throw nothingKept(path, options.version)
    const target = options.as ?? name
    const targetPath = pathOf([...names, target])
    const changes = await this.#changesFor(folder.directory, rowNameOf(target), removed, targetPath, options.overwrite)
    // Starts its grace again, so that no pass takes its files before the row is entered.
    const renewal = putRemovedRow({ ...removed, noticedMs: undefined })
    const { succeeded } = await engine.transact({ conditions: [{ kind: 'present', key: entry.key }], then: [renewal] })
    if (!succeeded) throw nothingKept(path, options.version)
    await folder.directory.install(changes)
    await engine.delete(entry.key)
    return { ...deleted, path: targetPath }
  }

  async #changesFor(
    directory: Directory,
    name: string,
    { row: { capabilities, masks } }: RemovedRow,
    path: string,
    overwrite: boolean | undefined,
  ): Promise<Parameters<Directory['install']>[0]> {
    const [present] = await directory.lookupMany([name])
    if (present === undefined) return [{ kind: 'enter', path: name, capability: capabilities, masks }]
    if (overwrite !== true)
      throw new CardumenError('name-exists', `${path} exists already.`, {
        hint: 'Bring it back under another name, or let it overwrite the present file.',
      })
    if (![present.capability, ...capabilities].every(mayBeFile))
      throw new CardumenError('wrong-kind', `Only a file can be overwritten, by a file; give ${path} another name.`)
    // A replaced row keeps its masks, so the capabilities must not reach a column that the old masks denied.
    const presentMasks = await directory.getMasks(name)
    if (!presentMasks.every((mask, column) => hasRights(masks[column] ?? 0, mask)))
      throw new CardumenError('access-refused', `The masks of ${path} now give rights that the old version denied.`, {
        hint: 'Bring it back under another name, or narrow the masks first.',
      })
    return [{ kind: 'replace', path: name, capability: capabilities, expected: present.version }]
  }

  async *#listIn(
    { number, isOwned }: Folder,
    names: readonly string[],
    rowName: string | undefined,
    signal: Signal | undefined,
  ): AsyncGenerator<DeletedFile> {
    if (!isOwned) return
    for await (const entries of new Scanner(this.#member, signal).pages(removedPrefixOf(number, rowName))) {
      const described = await Promise.all(entries.map((entry) => this.#describe(decodeRemovedRow(entry), names)))
      yield* described.filter((each) => each !== undefined)
    }
  }

  /** Undefined if the file or the directory has been destroyed. */
  async #describe(removed: RemovedRow, folder: readonly string[]): Promise<DeletedFile | undefined> {
    const { name, version, how, removedMs, row } = removed
    const [capability] = row.capabilities
    if (capability === undefined) return undefined
    const isFile = mayBeFile(capability)
    const object = await this.#member.engine.get((isFile ? recordKeyOf : headKeyOf)(objectIn(capability)))
    if (object === undefined) return undefined
    const sizeBytes = isFile ? decodeRecord(object.value).sizeBytes : undefined
    const path = pathOf([...folder, fileNameOf(name)])
    return { path, kind: isFile ? 'file' : 'folder', version, how, removedMs, sizeBytes }
  }

  async #folderAt(names: readonly string[]): Promise<Folder> {
    return await this.#folderOf(await this.#root.open(pathOf(names.map(rowNameOf))))
  }

  async #folderOf(directory: Directory): Promise<Folder> {
    const { capability } = directory
    if (!(await this.#isDirectory(capability)))
      throw new CardumenError(
        'not-a-directory',
        'The path leads through something that is not a folder of this system.',
      )
    // The server checks the capability with all its caveats.
    if (hasRights(capability.rights, rights.owner)) await directory.list('/', { prefix: '.' }).next()
    return { directory, number: objectIn(capability), isOwned: hasRights(capability.rights, rights.owner) }
  }

  async #isDirectory(capability: Capability): Promise<boolean> {
    if (mayBeFile(capability)) return false
    this.#port ??= (await this.#member.issuer(directoryIdentity)).port
    if (Capability.portOf(capability) !== this.#port) return false
    return (await this.#member.engine.get(headKeyOf(objectIn(capability)))) !== undefined
  }
}

function pathOf(names: readonly string[]): string {
  return `/${names.join('/')}`
}

function nothingKept(path: string, version: number | undefined): CardumenError {
  const what = version === undefined ? 'No deleted version' : `No version ${version}`
  return new CardumenError('name-unknown', `${what} of ${path} is kept.`, {
    hint: '"cardumen undelete" lists what can be brought back.',
  })
}
