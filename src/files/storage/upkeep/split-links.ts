/** Makes a hard link a file of its own: before it leaves its folder, or a downgrade to a release that cannot read linked rows. */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Entry } from '../../../platform/engine.ts'
import { Scanner } from '../../../core/store/scanner.ts'
import { decodeRow, directoryOfRow, rowsPrefix, rowsPrefixOf } from '../../../core/naming/directory/client.ts'
import { directoryIdentity } from '../../../core/naming/directory/interface.ts'
import type { BasicFileStore } from '../file-store.ts'
import { fileNameOf } from '../file-names.ts'
import { isRefusal } from '../file-records.ts'
import type { FileStoreParts } from '../uploads.ts'

type Parts = Pick<FileStoreParts, 'member'>

interface SeenRow {
  readonly folder: Capability
  readonly name: string
  readonly capability: Capability
  readonly version: number
}

/** The copies share their bytes. It can be repeated after any failure. Resolves to the number of copies. */
export async function splitLinks(parts: Parts, store: BasicFileStore): Promise<number> {
  const { member } = parts
  let count = 0
  // Splitting one name rewrites the others, so each row is read again.
  for await (const entries of new Scanner(member).pages(rowsPrefix))
    for (const { key } of entries.filter(hasLinks))
      for (let entry = await member.engine.get(key); entry && hasLinks(entry); entry = await member.engine.get(key))
        if (await split(store, await rowOf(parts, entry))) count++
  return count
}

/** Splits one name off its hard links. False if the row is still as the caller has seen it, and has no links. */
export async function splitOff(store: BasicFileStore, row: SeenRow): Promise<boolean> {
  if (!(await store.isOwnFolder(row.folder))) return false
  const { found } = await store.directories.connection.read(row.folder, {}, (client, call) =>
    client.lookup({ path: [row.name] }, call),
  )
  if (found?.version !== row.version) return true
  if (found.links === undefined) return false
  await split(store, row)
  return true
}

async function rowOf({ member }: Parts, entry: Entry): Promise<SeenRow> {
  const directory = directoryOfRow(entry.key)
  return {
    folder: await member.keptCapability(directoryIdentity, directory),
    name: entry.key.slice(rowsPrefixOf(directory).length),
    capability: decodeRow(entry).capabilities[0] as Capability,
    version: entry.revision,
  }
}

/** False if the row has changed meanwhile. */
async function split(store: BasicFileStore, row: SeenRow): Promise<boolean> {
  const { folder, name, version: expected } = row
  const file = { kind: 'split', name, capability: await copyOf(store, row.capability, name), expected } as const
  try {
    await store.directories.connection.change(folder, {}, (client, call) => client.storeFiles([file], call))
    return true
  } catch (error) {
    if (isCardumenError(error, 'name-clash') || isCardumenError(error, 'name-unknown')) return false
    throw error
  }
}

/** A file of its own with the same bytes, which no mount takes for a link. One that was revoked or destroyed stays so. */
export async function copyOf(store: BasicFileStore, original: Capability, name: string): Promise<Capability> {
  try {
    const { capability } = await store.copy(original, `/${fileNameOf(name)}`, {})
    return capability.rights === original.rights ? capability : capability.restrict({ rights: original.rights })
  } catch (error) {
    if (isCardumenError(error) && isRefusal(error)) return original
    throw error
  }
}

function hasLinks(entry: Entry): boolean {
  return decodeRow(entry).links !== undefined
}
