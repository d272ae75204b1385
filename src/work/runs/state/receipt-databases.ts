/**
 * Records which of the program's databases hold results of runs. `step.transaction` stores a step's result, its
 * *receipt*, in the program's own database (`../../replay/transactions/receipts.ts`). When `runs.erase` deletes all
 * data of the runs with a tag, it has to know about those databases, since only the program can reach them.
 *
 *     durable/receipts/NAME    empty; a run with tags has had a step in a database with this name
 */
import { entriesBelow } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'

const prefix = 'durable/receipts/'
const noted = new WeakMap<Engine, Set<string>>()

/** Each engine object writes a name once. */
export async function noteReceiptDatabase(engine: Engine, name: string): Promise<void> {
  const names = noted.getOrInsertComputed(engine, () => new Set<string>())
  if (names.has(name)) return
  await engine.put(prefix + name, new Uint8Array(0))
  names.add(name)
}

export async function readReceiptDatabases(engine: Engine): Promise<string[]> {
  return (await entriesBelow(engine, prefix)).map(({ key }) => key.slice(prefix.length))
}
