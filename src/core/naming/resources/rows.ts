/**
 * The data of resources in the engine. The values are MessagePack.
 *
 *     place/<object>                  version, id, kind, path
 *     place-folder/<port>/<object>    version, id of a directory on the way to a resource
 *     place-origin/<id>               version, the directory in which the id was last given a name; null if only thin
 *                                     clients have used it
 */
import { entriesAt } from '../../../kernel/engine-rows.ts'
import type { Condition, Engine, Entry, Operation } from '../../../platform/engine.ts'
import { Capability, decodeHeader } from '../../../kernel/capabilities/capability.ts'
import type { Random } from '../../../base/random.ts'
import { decodeFields, encodeFields } from '../../store/row-formats.ts'
import type { Resource, ResourceKind } from './interface.ts'

/** Resources have an arbitrary range of object numbers, so that other capabilities are told apart without a read. */
const objectCount = 2 ** 40
const firstObject = 0x1f5a * objectCount

export const resourcePrefix = 'place/'

export type ResourceRow = Pick<Resource, 'id' | 'kind' | 'path'>

export function mayBeResource(capability: Capability): boolean {
  const { object } = decodeHeader(Capability.toBytes(capability))
  return object >= firstObject && object < firstObject + objectCount
}

export function resourceKeyOf(object: number): string {
  return resourcePrefix + object
}

export function originKeyOf(id: string): string {
  return `place-origin/${id}`
}

export function putOrigin(id: string, directory: number | null): Operation {
  return { kind: 'put', key: originKeyOf(id), value: encodeFields([directory]) }
}

export function originIn(entry: Entry | undefined): number | undefined {
  return (entry && (decodeFields(entry)[1] as number | null)) ?? undefined
}

export interface Addition {
  readonly object: number
  /** The origin row that its id had already. */
  readonly earlier: Entry | undefined
}

/** Stores resources and the origins of new ids in one transaction, and returns them with the numbers that it has drawn. */
export async function addResources<Row extends ResourceRow>(
  engine: Engine,
  random: Random,
  directory: number,
  rows: readonly Row[],
): Promise<(Row & Addition)[]> {
  const origins = new Map<string, Entry>()
  for (;;) {
    // Neighbouring keys share the engine's pages.
    const first =
      firstObject + Math.min(random.below(2 ** 20) * 2 ** 20 + random.below(2 ** 20), objectCount - rows.length)
    const added = rows.map((row, at) => ({ ...row, object: first + at, earlier: origins.get(originKeyOf(row.id)) }))
    // Two spellings of one path give the same id.
    const newIds = [...new Set(added.filter((row) => row.earlier === undefined).map(({ id }) => id))]
    const puts = [...added.map((row) => putResource(row.object, row)), ...newIds.map((id) => putOrigin(id, directory))]
    const { succeeded } = await engine.transact({
      conditions: puts.map(({ key }) => ({ kind: 'absent', key })),
      then: puts,
    })
    if (succeeded) return added
    for (const entry of await entriesAt(engine, newIds.map(originKeyOf))) origins.set(entry.key, entry)
  }
}

function putResource(object: number, row: ResourceRow): Operation {
  return { kind: 'put', key: resourceKeyOf(object), value: encodeResource(row) }
}

/** The condition that a resource has not been destroyed, and is what a caller says it is. */
export function resourceIs(object: number, row: ResourceRow): Condition {
  return { kind: 'value', key: resourceKeyOf(object), equals: encodeResource(row) }
}

function encodeResource({ id, kind, path }: ResourceRow): Uint8Array {
  return encodeFields([id, kind, path])
}

export async function readResource(engine: Engine, object: number): Promise<ResourceRow | undefined> {
  const entry = await engine.get(resourceKeyOf(object))
  return entry && resourceRowOf(entry)
}

export function resourceRowOf(entry: Entry): ResourceRow {
  const [, id, kind, path] = decodeFields(entry) as [number, string, ResourceKind, string]
  return { id, kind, path }
}

export function folderKeyOf(folder: Capability): string {
  return `place-folder/${Capability.portOf(folder)}/${Capability.partsOf(folder).object}`
}

/** The first id that was proposed for a directory is the one that it keeps. */
export async function agreeOnFolderId(engine: Engine, folder: Capability, proposed: string): Promise<string> {
  const key = folderKeyOf(folder)
  const value = (await engine.get(key))?.value ?? (await putIfAbsent(engine, key, [proposed]))
  return value === undefined ? proposed : (decodeFields({ key, value })[1] as string)
}

/** Returns the value that is in the way. */
async function putIfAbsent(engine: Engine, key: string, fields: readonly string[]): Promise<Uint8Array | undefined> {
  const { reads } = await engine.transact({
    conditions: [{ kind: 'absent', key }],
    then: [{ kind: 'put', key, value: encodeFields(fields) }],
    otherwise: [{ kind: 'get', key }],
  })
  return reads[0]?.value
}
