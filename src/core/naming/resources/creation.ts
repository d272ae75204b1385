/**
 * Creates a resource, and the directories on the way to it, with the rights of the caller's root directory.
 *
 * A lock may be held while its name is removed, and the next use creates it again. Both must then be the same lock. So
 * the id of a resource is a hash of its name and its directory's id, which is derived in the same way. Directories keep
 * their first id, because processes with different roots reach them by different paths.
 *
 * The next user of a path may be another customer, and must get nothing of the last one. So an id is refused if its
 * resource is now elsewhere (`moved.ts`), or has left state behind. Otherwise the earlier capabilities of that id end.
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
import { type Engine, type Entry, type Operation, operationsPerTransactionMax } from '../../../platform/engine.ts'
import { Batches } from '../../store/batches.ts'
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
import {
  idsWithState,
  isLeftBehind,
  kindsWithState,
  type Predecessors,
  predecessorsOf,
  type Reuse,
  wouldInherit,
  wouldShare,
} from './moved.ts'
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

const lockKinds: readonly ResourceKind[] = ['lock', 'semaphore', 'leader']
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
  /** The new name is meant to lead to the state that a removed one has left. */
  readonly isRestored: boolean
}

type Added = readonly (Omit<Wanted, 'way'> & ResourceRow & Addition & { readonly hasState: boolean })[]

/** What a creation must do about the earlier uses of its id: fail, or make these writes once it has its name. */
type Succession = CardumenError | readonly Operation[]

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
  /** A search reads all names, so the creations in all directories share one. */
  readonly #searches = new Batches<readonly Reuse[], ReadonlyMap<Reuse, Predecessors>>(
    searchesAtOnceMax,
    async (_, gather) => {
      const roots = [await readRoot(this.#member), this.#root.capability]
      const batch = gather()
      const found = await predecessorsOf(this.#member.engine, roots, batch.flat())
      return batch.map(() => found)
    },
  )

  constructor(member: Member, issuer: Issuer, root: Directory) {
    this.#member = member
    this.#issuer = issuer
    this.#root = root
  }

  /**
   * Returns the resource as a look-up would give it, or undefined if another process was first.
   * @throws CardumenError `right-missing`, `name-clash`, and what the directory throws.
   */
  create(names: readonly string[], kind: ResourceKind, isRestored = false): Promise<Resource | undefined> {
    const way = names.slice(0, -1)
    return this.#batches.add(way.join('/'), {
      name: names.at(-1) ?? '',
      path: `/${names.join('/')}`,
      kind,
      way,
      isRestored,
    })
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
    const rows = batch.map(({ name, path, kind, isRestored }) => ({
      name,
      path,
      kind,
      isRestored,
      id: idOf(crypto, `${folder.id}/${name}/${kind}`),
    }))
    const [added, withState] = await Promise.all([
      addResources(engine, random, folder.object, rows),
      idsWithState(engine, rows),
    ])
    return added.map((row) => ({ ...row, hasState: withState.has(row.id) }))
  }

  /** By the number of each new resource whose id was used before. Removes what was stored for those that are refused. */
  async #successionsOf(folder: Folder, added: Added): Promise<ReadonlyMap<number, Succession>> {
    const successions = new Map<number, Succession>()
    const reuses = added
      .filter(({ earlier, hasState }) => earlier !== undefined || hasState)
      .map((row) => ({ ...row, directory: folder.object, origin: originIn(row.earlier) }))
    if (reuses.length === 0) return successions
    const predecessors = await this.#searches.add('', reuses)
    const writes = reuses.flatMap((reuse): Operation[] => {
      const { id, kind, object, earlier, origin, hasState, isRestored } = reuse
      const found = predecessors.get(reuse)
      // A lock and its kin store nothing, and their first path must lead to them wherever they have moved.
      if (found === undefined || (found.hasMoved && lockKinds.includes(kind))) return []
      if (found.hasMoved || (hasState && !isRestored && isLeftBehind(kind, origin))) {
        successions.set(object, found.hasMoved ? wouldShare(reuse) : wouldInherit(reuse))
        const keys = earlier === undefined ? [resourceKeyOf(object), originKeyOf(id)] : [resourceKeyOf(object)]
        return keys.map((key) => ({ kind: 'delete', key }))
      }
      // Some of these resources may be those of members that are creating the same name, so only the winner deletes them.
      const endings = found.objects.map((other): Operation => ({ kind: 'delete', key: resourceKeyOf(other) }))
      const moves = earlier === undefined || origin === folder.object ? [] : [putOrigin(id, folder.object)]
      // Until a queue of thin clients has its name, a directory in its origin would mean that the name was removed.
      successions.set(object, origin === undefined ? [...endings, ...moves] : endings)
      return origin === undefined ? [] : moves
    })
    // Two spellings of one path have the same origin row.
    if (writes.length > 0)
      await this.#member.engine.transact({ then: [...new Map(writes.map((each) => [each.key, each])).values()] })
    return successions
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
    const successions = await this.#successionsOf(folder, added)
    const free = added.filter(({ object }) => !isCardumenError(successions.get(object)))
    const named = free.length === 0 ? [] : this.#name(folder, free)
    return added.map(async (row) => {
      const succession = successions.get(row.object) ?? []
      if (isCardumenError(succession)) throw succession
      const resource = await named[free.indexOf(row)]
      if (resource !== undefined)
        for (const then of chunksOf(succession, operationsPerTransactionMax))
          await this.#member.engine.transact({ then })
      return resource
    })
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
  const { found, seed, directory } = await walkTo({ engine, crypto }, root, path)
  if (found === undefined) {
    const future = { id: idOf(crypto, `${seed}/${kind}`), kind, path }
    await checkIsFree(engine, root, directory, { ...future, name: namesToRow(path).at(-1) ?? '' })
    return future
  }
  const row = mayBeResource(found) ? await readResource(engine, Capability.partsOf(found).object) : undefined
  if (row?.kind === kind) return row
  throw new CardumenError('wrong-kind', `${path} is not a ${kind}.`, {
    hint: 'Each kind needs a path of its own; "cardumen ls -l" shows what each one is.',
  })
}

/** The kind of a resource that was created under this path, and still has state. */
export async function kindWithStateAt(
  { engine, crypto }: Pick<Member, 'engine' | 'crypto'>,
  root: Capability,
  path: string,
): Promise<ResourceKind | undefined> {
  const { seed } = await walkTo({ engine, crypto }, root, path)
  const rows = kindsWithState.map((kind) => ({ id: idOf(crypto, `${seed}/${kind}`), kind, path }))
  const ids = await idsWithState(engine, rows)
  return rows.find(({ id }) => ids.has(id))?.kind
}

/** Reads what the path leads to, the text that its ids are derived from, and the number of its directory. */
async function walkTo(
  { engine, crypto }: Pick<Member, 'engine' | 'crypto'>,
  root: Capability,
  path: string,
): Promise<{ found: Capability | undefined; seed: string; directory: number | undefined }> {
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
  return { found, seed, directory }
}

/** A queue of thin clients may never get a name. Its origin row then says so, which spares later calls the search. */
async function checkIsFree(
  engine: Engine,
  root: Capability,
  directory: number | undefined,
  row: ResourceRow & { readonly name: string },
): Promise<void> {
  const key = originKeyOf(row.id)
  const entry = await engine.get(key)
  const origin = originIn(entry)
  if (entry !== undefined && origin === undefined) return
  const hasState = (await idsWithState(engine, [row])).size > 0
  if (hasState || origin !== undefined) {
    const reuse = { ...row, directory, origin }
    const found = (await predecessorsOf(engine, [root], [reuse])).get(reuse)
    if (found?.hasMoved === true) throw wouldShare(row)
    if (found !== undefined && hasState && isLeftBehind(row.kind, origin)) throw wouldInherit(row)
  }
  if (entry === undefined)
    await engine.transact({ conditions: [{ kind: 'absent', key }], then: [putOrigin(row.id, null)] })
}

function idOf(crypto: Crypto, text: string): string {
  return crypto.sha256(toUtf8(text)).subarray(0, idBytes).toHex()
}
