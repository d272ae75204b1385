/**
 * Creates a resource, and the directories on the way to it, with the rights of the caller's root directory.
 *
 * A lock may be held while its name is removed, and the next use creates it again. Both must then be the same lock. So
 * the id of a resource is a hash of its name and its directory's id, which is derived in the same way. Directories keep
 * their first id, because processes with different roots reach them by different paths. `moved.ts` refuses an id
 * whose resource is now elsewhere.
 */
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Issuer } from '../../../kernel/capabilities/issuer.ts'
import { hasRights, rights } from '../../../kernel/capabilities/rights.ts'
import type { Member } from '../../../kernel/member.ts'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { toUtf8 } from '../../../base/text.ts'
import type { Crypto } from '../../../platform/crypto.ts'
import type { Engine, Entry, Operation } from '../../../platform/engine.ts'
import { Batches } from '../../../store/batches.ts'
import {
  asFoundIn,
  decodeRow,
  type Directory,
  enterTogether,
  masksIn,
  mayNotCreate,
  namesToRow,
  openOrCreate,
  readRoot,
  rowsPrefixOf,
} from '../directory/client.ts'
import { changesPerInstallMax } from '../directory/interface.ts'
import type { Resource, ResourceKind } from './interface.ts'
import { idsWithState, movedAmong, type Reuse, wouldShare } from './moved.ts'
import {
  type Addition,
  addResources,
  agreeOnFolderId,
  folderKeyOf,
  mayBeResource,
  originIn,
  originKeyOf,
  putOrigin,
  readResource,
  resourceKeyOf,
  type ResourceRow,
} from './rows.ts'

const idBytes = 16
const foldersRememberedMax = 1_024
/** The installs of one batch share a commit where the engine allows it. Other changes of the directory wait behind them. */
const creationsAtOnceMax = 8 * changesPerInstallMax
const searchesAtOnceMax = 1_024

interface Wanted {
  readonly name: string
  readonly path: string
  readonly kind: ResourceKind
  readonly way: readonly string[]
}

type Added = readonly (ResourceRow & Addition & { readonly name: string; readonly wasUsed: boolean })[]

interface Folder {
  readonly directory: Directory
  readonly id: string
  readonly object: number
}

/** The resources that wait for the same directory are entered together, because each change of it rewrites its head. */
export class Creations {
  readonly #member: Member
  readonly #issuer: Issuer
  readonly #root: Directory
  /** The ids of directories, by the keys of the rows that keep them. */
  readonly #folderIds = new BoundedMap<string, string>(foldersRememberedMax)
  /** Maps a directory's path to what it led to when this member last created something there. */
  readonly #expected = new BoundedMap<string, Folder>(foldersRememberedMax)
  /**
   * Creations, batched by the path of their directory. A batch is gathered before the directory is opened, so that no
   * creation uses rights that had ended before it was requested.
   */
  readonly #batches = new Batches<Wanted, Resource | undefined>(creationsAtOnceMax, (first, gather) =>
    this.#createAll(first, gather()),
  )
  /** A search reads all names, so the creations in all directories share one. Each gets its own ids that have moved. */
  readonly #searches = new Batches<readonly Reuse[], ReadonlySet<string>>(searchesAtOnceMax, async (_, gather) => {
    const roots = [await readRoot(this.#member), this.#root.capability]
    const batch = gather()
    const moved = await movedAmong(this.#member.engine, roots, batch.flat())
    return batch.map((reuses) => new Set(reuses.filter((reuse) => moved.has(reuse)).map(({ id }) => id)))
  })

  constructor(member: Member, issuer: Issuer, root: Directory) {
    this.#member = member
    this.#issuer = issuer
    this.#root = root
  }

  /**
   * Returns the resource as a look-up would give it, or undefined if another process was first.
   * @throws CardumenError `right-missing`, `name-clash`, and what the directory throws.
   */
  create(names: readonly string[], kind: ResourceKind): Promise<Resource | undefined> {
    const way = names.slice(0, -1)
    return this.#batches.add(way.join('/'), { name: names.at(-1) ?? '', path: `/${names.join('/')}`, kind, way })
  }

  async #createAll(first: Wanted, batch: readonly Wanted[]): Promise<Promise<Resource | undefined>[]> {
    const way = first.way.join('/')
    const chunks = chunksOf(batch, changesPerInstallMax)
    const expected = this.#expected.get(way)
    this.#expected.delete(way)
    // A resource is out of reach until it has a name, so it can be written while its directory is opened.
    // If that fails, `#enter` writes it again.
    const early = expected === undefined ? [] : chunks.map((chunk) => this.#add(expected, chunk).catch(() => undefined))
    let folder: Folder
    try {
      folder = await this.#openFolder(first)
    } catch (error) {
      await this.#discard(early)
      if (batch.length === 1 || !isCardumenError(error, 'right-missing')) throw error
      // The error's message names a path, so each resource needs its own error.
      return batch.map(async (each) => await (await this.#createAll(each, [each]))[0])
    }
    this.#expected.set(way, folder)
    if (folder.id !== expected?.id || folder.object !== expected.object) await this.#discard(early.splice(0))
    return chunks.flatMap((chunk, index) => {
      const entering = this.#enter(folder, chunk, early[index])
      return chunk.map(async (_, at) => await (await entering)[at])
    })
  }

  async #openFolder({ way, path }: Wanted): Promise<Folder> {
    let directory = this.#root
    let id = await this.#idOfFolder(directory, folderKeyOf(directory.capability))
    for (const name of way) {
      directory = await openOrCreate(directory, name, path)
      id = await this.#idOfFolder(directory, `${id}/${name}`)
    }
    if (hasRights(directory.capability.rights, rights.modify))
      return { directory, id, object: Capability.partsOf(directory.capability).object }
    throw mayNotCreate(path, 'the right modify in its directory')
  }

  async #idOfFolder({ capability }: Directory, seed: string): Promise<string> {
    const { engine, crypto } = this.#member
    const key = folderKeyOf(capability)
    const id = this.#folderIds.get(key) ?? (await agreeOnFolderId(engine, capability, idOf(crypto, seed)))
    this.#folderIds.set(key, id)
    return id
  }

  async #add(folder: Folder, batch: readonly Wanted[]): Promise<Added> {
    const { engine, crypto, random } = this.#member
    const rows = batch.map(({ name, path, kind }) => ({
      name,
      path,
      kind,
      id: idOf(crypto, `${folder.id}/${name}/${kind}`),
    }))
    const [added, withState] = await Promise.all([
      addResources(engine, random, folder.object, rows),
      idsWithState(engine, rows),
    ])
    return added.map((row) => ({ ...row, wasUsed: row.earlier !== undefined || withState.has(row.id) }))
  }

  /** Returns the ids that belong to resources elsewhere, after removing what was stored for them here. */
  async #withdrawMoved(folder: Folder, added: Added): Promise<ReadonlySet<string>> {
    const { engine } = this.#member
    const reuses = added
      .filter(({ wasUsed }) => wasUsed)
      .map((row) => ({ ...row, directory: folder.object, origin: originIn(row.earlier) }))
    if (reuses.length === 0) return new Set()
    const moved = await this.#searches.add('', reuses)
    const writes = reuses.flatMap(({ id, object, earlier, origin }): Operation[] => {
      if (!moved.has(id)) return earlier === undefined || origin === folder.object ? [] : [putOrigin(id, folder.object)]
      const keys = earlier === undefined ? [resourceKeyOf(object), originKeyOf(id)] : [resourceKeyOf(object)]
      return keys.map((key) => ({ kind: 'delete', key }))
    })
    // Two spellings of one path have the same origin row.
    if (writes.length > 0)
      await engine.transact({ then: [...new Map(writes.map((each) => [each.key, each])).values()] })
    return moved
  }

  async #discard(early: readonly Promise<Added | undefined>[]): Promise<void> {
    const rows = (await Promise.all(early)).flatMap((added) => added ?? [])
    await Promise.all(rows.map(({ object }) => this.#member.engine.delete(resourceKeyOf(object))))
  }

  async #enter(
    folder: Folder,
    batch: readonly Wanted[],
    early: Promise<Added | undefined> | undefined,
  ): Promise<Promise<Resource | undefined>[]> {
    const added = (await early) ?? (await this.#add(folder, batch))
    const moved = await this.#withdrawMoved(folder, added)
    const free = added.filter(({ id }) => !moved.has(id))
    const named = free.length === 0 ? [] : this.#name(folder, free)
    return added.map((row) => named[free.indexOf(row)] ?? Promise.reject(wouldShare(row)))
  }

  #name({ directory }: Folder, added: Added): Promise<Resource | undefined>[] {
    const { engine } = this.#member
    const masks = masksIn(directory.capability)
    const resources = added.map((row) => ({
      row,
      minted: this.#issuer.mintNew(row.object),
    }))
    const entered = enterTogether(
      directory,
      resources.map(({ row, minted }) => ({ kind: 'enter', path: row.name, capability: minted, ...masks })),
    )
    return resources.map(async ({ row: { id, kind, path, object }, minted }, at) => {
      try {
        await entered[at]
      } catch (error) {
        if (isCardumenError(error) && error.executed === 'no') await engine.delete(resourceKeyOf(object))
        if (isCardumenError(error, 'name-exists')) return undefined
        throw error
      }
      const capability = asFoundIn(directory.capability, minted)
      return { id, kind, path, capability, object, rights: capability.rights }
    })
  }
}

/**
 * For a thin client, which cannot ask the directory: reads the rows on the way from the system's root. If the path does not
 * exist yet, it returns the id that the resource will have when a member creates it.
 * @throws CardumenError `wrong-kind`, `not-a-directory`, `name-clash`.
 */
export async function resourceAt(
  { engine, crypto }: Pick<Member, 'engine' | 'crypto'>,
  root: Capability,
  path: string,
  kind: ResourceKind,
): Promise<Pick<Resource, 'id' | 'path'>> {
  const names = namesToRow(path)
  let found: Capability | undefined = root
  let seed = folderKeyOf(root)
  let directory: number | undefined
  for (const name of names) {
    directory = found && Capability.partsOf(found).object
    let id = idOf(crypto, seed)
    if (found !== undefined) {
      if (Capability.portOf(found) !== Capability.portOf(root))
        throw new CardumenError('not-a-directory', `A name on the way to ${path} is not a directory of this system.`)
      id = await agreeOnFolderId(engine, found, id)
      const entry: Entry | undefined = await engine.get(rowsPrefixOf(Capability.partsOf(found).object) + name)
      found = entry && decodeRow(entry).capabilities[0]
    }
    seed = `${id}/${name}`
  }
  if (found === undefined) {
    const future = { id: idOf(crypto, `${seed}/${kind}`), kind, path }
    await checkNotMoved(engine, root, directory, { ...future, name: names.at(-1) ?? '' })
    return future
  }
  const row = mayBeResource(found) ? await readResource(engine, Capability.partsOf(found).object) : undefined
  if (row?.kind === kind) return row
  throw new CardumenError('wrong-kind', `${path} is not a ${kind}.`, {
    hint: 'Each kind needs a path of its own; "cardumen ls -l" shows what each one is.',
  })
}

/** A queue of thin clients may never get a name. Its origin row then says so, which spares later calls the search. */
async function checkNotMoved(
  engine: Engine,
  root: Capability,
  directory: number | undefined,
  row: ResourceRow & { readonly name: string },
): Promise<void> {
  const key = originKeyOf(row.id)
  const entry = await engine.get(key)
  const origin = originIn(entry)
  const wasUsed = entry === undefined ? (await idsWithState(engine, [row])).size > 0 : origin !== undefined
  if (wasUsed && (await movedAmong(engine, [root], [{ ...row, directory, origin }])).size > 0) throw wouldShare(row)
  if (entry === undefined)
    await engine.transact({ conditions: [{ kind: 'absent', key }], then: [putOrigin(row.id, null)] })
}

function idOf(crypto: Crypto, text: string): string {
  return crypto.sha256(toUtf8(text)).subarray(0, idBytes).toHex()
}
