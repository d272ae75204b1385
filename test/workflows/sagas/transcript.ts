/**
 * All that a saga has stored and decided, as lines: journals, verdicts, refusals and step keys. Times and the random parts of
 * keys are left out, so another request to the engine changes a transcript only where it decides a race.
 */
import { decodeCopy } from '../../../src/base/codec/codec.ts'
import type { Engine } from '../../../src/platform/engine.ts'
import { readableJournal } from '../../../src/work/runs/state/run-parts.ts'
import { readRun } from '../../../src/work/runs/state/rows.ts'
import { play } from './play.ts'
import type { Saga } from './programs.ts'

const unstableFields = new Set(['atMs', 'tookMs', 'nowMs', 'arrival', 'stack'])

/** @param seed - decides the delays of the simulated world. */
export async function transcriptOf(saga: Saga, seed: number): Promise<string[]> {
  const stored: string[] = []
  const latest = new Map<string, string>()
  const onQuiet = async (engine: Engine, keys: readonly string[]): Promise<void> => {
    for (const key of keys.toSorted()) {
      const lines = await linesOfRun(engine, key)
      if (latest.get(key) !== lines.join()) stored.push(...lines)
      latest.set(key, lines.join())
    }
  }
  const { history, violations } = await play(saga, { seed, onQuiet })
  return withNumberedInstances([...stored, ...history, ...violations.map(({ claim }) => `broken: ${claim}`)])
}

async function linesOfRun(engine: Engine, key: string): Promise<string[]> {
  const run = await readRun(engine, key)
  if (run === undefined) return []
  const { state, owedUndos, hasUndone } = run.row
  const items = [...(await readableJournal(engine, run)), { key, state, owedUndos, hasUndone }]
  return items.map((item) => JSON.stringify(item, stableValueOf))
}

function stableValueOf(field: string, value: unknown): unknown {
  if (unstableFields.has(field)) return undefined
  if (field === 'untilMs') return Math.sign(Number(value))
  if (value instanceof Uint8Array) return stableValueOf('', value.length === 0 ? undefined : decodeCopy(value))
  if (value instanceof Error) return [value.message, 'hint' in value ? value.hint : undefined]
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(Object.entries(value).toSorted(([left], [right]) => (left < right ? -1 : 1)))
}

/** A key that is used again gets a part that depends on the time. Equal parts get equal numbers. */
function withNumberedInstances(lines: readonly string[]): string[] {
  const numbers = new Map<string, number>()
  return lines.map((line) =>
    line.replaceAll(/(?<=[@~])[\w-]{8,}/g, (instance) => {
      numbers.set(instance, numbers.get(instance) ?? numbers.size)
      return `(${numbers.get(instance)})`
    }),
  )
}
