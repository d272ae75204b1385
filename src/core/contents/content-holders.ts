/** The holder of a content is a row of the engine, or a run or one of its parts under the name that `rowNameOf` gives it. */
import { entriesAt } from '../../kernel/engine-rows.ts'
import type { Condition, Engine } from '../../platform/engine.ts'
import { parseRowName, type RunWrite } from '../../platform/run-store.ts'

export async function holderExists(engine: Engine, holder: string): Promise<boolean> {
  const name = parseRowName(holder)
  if (name === undefined) return (await engine.get(holder)) !== undefined
  const { key, part } = name
  const found = await (part === undefined ? engine.runs.read([key]) : engine.runs.parts(key, { names: [part] }))
  return found.length > 0
}

export async function existingHolders(engine: Engine, holders: readonly string[]): Promise<Set<string>> {
  const rows = holders.filter((holder) => parseRowName(holder) === undefined)
  const runs = [...new Set(holders)].filter((holder) => parseRowName(holder) !== undefined)
  const entries = await entriesAt(engine, rows)
  const isFound = await Promise.all(runs.map((holder) => holderExists(engine, holder)))
  return new Set([...entries.map(({ key }) => key), ...runs.filter((_, index) => isFound[index])])
}

/** What a transaction requires if none of the holders may exist. */
export function absenceOf(holders: readonly string[]): { conditions: Condition[]; runs: RunWrite[] | undefined } {
  const conditions: Condition[] = []
  const runs = new Map<string, RunWrite>()
  for (const holder of new Set(holders)) {
    const name = parseRowName(holder)
    if (name === undefined) {
      conditions.push({ kind: 'absent', key: holder })
      continue
    }
    const { key, part } = name
    const write = runs.get(key) ?? { key }
    if (part === undefined) runs.set(key, { ...write, ifVersion: 0 })
    else runs.set(key, { ...write, ifParts: [...(write.ifParts ?? []), { name: part, version: 0 }] })
  }
  return { conditions, runs: runs.size === 0 ? undefined : [...runs.values()] }
}
