/**
 * Creates a place, and the directories on the way to it, with the rights of the caller's root directory.
 *
 * A lock may be held while its name is removed, and the next use creates it again. Both must then be the same lock. So
 * the id of a place is a hash of its name and its directory's id, which is derived in the same way. Directories keep
 * their first id, because processes with different roots reach them by different paths.
 */
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Issuer } from '../../kernel/capabilities/issuer.ts'
import { allRights, hasRights, rights } from '../../kernel/capabilities/rights.ts'
import type { Member } from '../../kernel/member.ts'
import { toHex } from '../../base/bytes.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { toUtf8 } from '../../base/text.ts'
import type { Directory } from '../directory/client.ts'
import { changesPerInstallMax } from '../directory/interface.ts'
import type { PlaceKind } from './interface.ts'
import { addPlace, agreeOnFolderId, drawObject, folderKeyOf, placeKeyOf } from './rows.ts'

const idBytes = 16

interface Wanted {
  readonly name: string
  readonly path: string
  readonly kind: PlaceKind
  readonly done: PromiseWithResolvers<void>
}

/** A directory commits one change at a time, so the places that wait for the same one are entered together. */
export class Creations {
  readonly #member: Member
  readonly #issuer: Issuer
  readonly #root: Directory
  /** By the path of their directory. */
  readonly #waiting = new Map<string, Wanted[]>()

  constructor(member: Member, issuer: Issuer, root: Directory) {
    this.#member = member
    this.#issuer = issuer
    this.#root = root
  }

  /** Also resolves if another process was first. @throws CardumenError `right-missing`, and what the directory throws. */
  create(names: readonly string[], kind: PlaceKind): Promise<void> {
    const wanted: Wanted = {
      name: names.at(-1) ?? '',
      path: `/${names.join('/')}`,
      kind,
      done: Promise.withResolvers(),
    }
    const way = names.slice(0, -1)
    const waiting = this.#waiting.get(way.join('/'))
    if (waiting === undefined) void this.#createAll(way, [wanted])
    else waiting.push(wanted)
    return wanted.done.promise
  }

  async #createAll(way: readonly string[], waiting: Wanted[]): Promise<void> {
    this.#waiting.set(way.join('/'), waiting)
    for (let first = waiting.shift(); first !== undefined; first = waiting.shift()) {
      const batch = [first]
      try {
        const { folder, id } = await this.#openFolder(way, first.path)
        batch.push(...waiting.splice(0, changesPerInstallMax - 1))
        await this.#enter(folder, id, batch)
      } catch (error) {
        for (const { done } of batch) done.reject(error)
      }
    }
    this.#waiting.delete(way.join('/'))
  }

  async #openFolder(way: readonly string[], path: string): Promise<{ folder: Directory; id: string }> {
    const { engine } = this.#member
    let folder = this.#root
    let id = await agreeOnFolderId(engine, folder.capability, this.#idOf(folderKeyOf(folder.capability)))
    for (const name of way) {
      folder = await openOrCreate(folder, name, path)
      id = await agreeOnFolderId(engine, folder.capability, this.#idOf(`${id}/${name}`))
    }
    if (hasRights(folder.capability.rights, rights.modify)) return { folder, id }
    throw mayNotCreate(path, 'the right modify in its directory')
  }

  async #enter(folder: Directory, folderId: string, batch: readonly Wanted[]): Promise<void> {
    const { engine, random } = this.#member
    const masks = masksIn(folder.capability)
    const places = await Promise.all(
      batch.map(async ({ name, path, kind, done }) => {
        const row = { id: this.#idOf(`${folderId}/${name}/${kind}`), kind, path }
        let object = drawObject(random)
        while (!(await addPlace(engine, object, row))) object = drawObject(random)
        return { name, object, capability: await this.#issuer.mint(object), done }
      }),
    )
    const changes = places.map(({ name, capability }) => ({ kind: 'enter', path: name, capability, ...masks }) as const)
    const areEntered = places.length > 1 && (await folder.install(changes).catch(unlessInDoubt)) !== undefined
    // If one name exists, or anything else refuses them together, each gets its own answer.
    const enter = async ({ name, object, capability }: (typeof places)[number]): Promise<void> => {
      try {
        if (!areEntered) await folder.enter(name, capability, masks)
      } catch (error) {
        if (isCardumenError(error) && error.executed === 'no') await engine.delete(placeKeyOf(object))
        if (!isCardumenError(error, 'name-exists')) throw error
      }
    }
    await Promise.all(places.map((place) => enter(place).then(place.done.resolve, place.done.reject)))
  }

  #idOf(text: string): string {
    return toHex(this.#member.crypto.sha256(toUtf8(text)).subarray(0, idBytes))
  }
}

function unlessInDoubt(error: unknown): undefined {
  if (!isCardumenError(error) || error.executed !== 'no') throw error
  return undefined
}

async function openOrCreate(folder: Directory, name: string, path: string): Promise<Directory> {
  try {
    return await folder.open(name)
  } catch (error) {
    if (!isCardumenError(error, 'name-unknown')) throw error
  }
  await folder.create(name, masksIn(folder.capability)).catch((error: unknown) => {
    if (isCardumenError(error, 'right-missing'))
      throw mayNotCreate(path, `the rights create and modify to add "${name}"`)
    if (!isCardumenError(error, 'name-exists')) throw error
  })
  return await folder.open(name)
}

/** The default masks let only owners modify, so a creator that is not an owner gives its own column its rights. */
function masksIn({ rights: held }: Capability): { readonly masks?: readonly number[] } {
  if (hasRights(held, rights.owner)) return {}
  const columns = [rights.group, rights.other, rights.fourth]
  const own = columns.find((column) => hasRights(held, column))
  return { masks: [allRights, ...columns.map((column) => (column === own ? held : 0))] }
}

function mayNotCreate(path: string, needed: string): CardumenError {
  return new CardumenError('right-missing', `${path} does not exist, and creating it needs ${needed}.`, {
    hint: 'Use it once from a process that has these rights.',
  })
}
