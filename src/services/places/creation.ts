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
import type { PlaceKind } from './interface.ts'
import { addPlace, agreeOnFolderId, drawObject, folderKeyOf, placeKeyOf } from './rows.ts'

const idBytes = 16

/** Also resolves if another process was first. @throws CardumenError `right-missing`, and what the directory throws. */
export async function createPlace(
  { engine, crypto, random }: Member,
  issuer: Issuer,
  root: Directory,
  names: readonly string[],
  kind: PlaceKind,
): Promise<void> {
  const idOf = (text: string): string => toHex(crypto.sha256(toUtf8(text)).subarray(0, idBytes))
  const path = `/${names.join('/')}`
  const name = names.at(-1) ?? ''
  let folder = root
  let id = await agreeOnFolderId(engine, root.capability, idOf(folderKeyOf(root.capability)))
  for (const each of names.slice(0, -1)) {
    folder = await openOrCreate(folder, each, path)
    id = await agreeOnFolderId(engine, folder.capability, idOf(`${id}/${each}`))
  }
  if (!hasRights(folder.capability.rights, rights.modify)) throw mayNotCreate(path, 'the right modify in its directory')
  const row = { id: idOf(`${id}/${name}/${kind}`), kind, path }
  let object = drawObject(random)
  while (!(await addPlace(engine, object, row))) object = drawObject(random)
  try {
    await folder.enter(name, await issuer.mint(object), masksIn(folder.capability))
  } catch (error) {
    if (isCardumenError(error) && error.executed === 'no') await engine.delete(placeKeyOf(object))
    if (!isCardumenError(error, 'name-exists')) throw error
  }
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
