/** Reads the parts of runs. */
import { compareCodePoints } from '../../base/text.ts'
import type { Entry } from '../../platform/engine.ts'
import type { PartName, PartRange, RunPart } from '../../platform/run-store.ts'
import type { Keys } from './keys.ts'
import { partKeyOf, partNameOf, prefixes } from './run-key-layout.ts'

export async function readParts(keys: Keys, key: string, range: PartRange): Promise<RunPart[]> {
  const prefix = partKeyOf(key, '')
  const partOf = (row: Entry): RunPart => ({
    name: row.key.slice(prefix.length),
    value: row.value,
    version: row.revision,
  })
  if ('names' in range) {
    const rows = await keys.read([...new Set(range.names)].sort(compareCodePoints).map((name) => prefix + name))
    return rows.filter((row) => row !== undefined).map(partOf)
  }
  const { entries } = await keys.list(prefix + range.prefix, {
    after: prefix + (range.after ?? ''),
    entriesMax: range.partsMax,
  })
  return entries.map(partOf)
}

export async function readAllParts(
  keys: Keys,
  last: PartName | undefined,
  partsMax: number,
): Promise<(RunPart & PartName)[]> {
  const after = last === undefined ? '' : partKeyOf(last.key, last.name)
  const { entries } = await keys.list(prefixes.part, { after, entriesMax: partsMax })
  return entries.flatMap(({ key, value, revision }) => {
    const name = partNameOf(key)
    return name === undefined ? [] : { ...name, value, version: revision }
  })
}
