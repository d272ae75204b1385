/**
 * A server that belongs to one path of the directory. Its identity follows from the path, so only one member serves it at
 * a time, and it recognises the row that an earlier server of that path has left.
 */
import { hash } from 'node:crypto'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Directory } from '../../naming/directory/client.ts'

type Found = Awaited<ReturnType<Directory['lookup']>>

export function identityAt(kind: string, directory: Directory, names: readonly string[]): string {
  const key = [Capability.partsOf(directory.capability).object, ...names].join('/')
  return `${kind}.${hash('sha256', key).slice(0, 32)}`
}

/** Creates missing directories. The row of an earlier server keeps its masks. @throws CardumenError `name-exists`. */
export async function enterAt(directory: Directory, names: readonly string[], capability: Capability): Promise<void> {
  for (let count = 1; count < names.length; count++) {
    const path = pathOf(names.slice(0, count))
    if ((await find(directory, path)) !== undefined) continue
    await directory.create(path).catch((error: unknown) => {
      if (!isCardumenError(error, 'name-exists')) throw error
    })
  }
  const path = pathOf(names)
  const earlier = await find(directory, path)
  if (!isOfServer(earlier, capability)) await directory.enter(path, capability)
  else if (Capability.partsOf(earlier.capability).object !== Capability.partsOf(capability).object)
    await directory.replace(path, capability, { expected: earlier.version })
}

/** Leaves a row that leads elsewhere by now. */
export async function removeAt(directory: Directory, names: readonly string[], capability: Capability): Promise<void> {
  const found = await find(directory, pathOf(names))
  if (isOfServer(found, capability)) await directory.remove(pathOf(names), { expected: found.version })
}

function isOfServer(found: Found | undefined, capability: Capability): found is Found {
  return found !== undefined && Capability.portOf(found.capability) === Capability.portOf(capability)
}

function find(directory: Directory, path: string): Promise<Found | undefined> {
  return directory
    .lookup(path)
    .catch((error: unknown) => (isCardumenError(error, 'name-unknown') ? undefined : Promise.reject(error)))
}

function pathOf(names: readonly string[]): string {
  return `/${names.join('/')}`
}
