/**
 * The keys of the store on ordered keys. `docs/reference/engine-keys.md` describes each. A text within a key is quoted
 * as JSON, unless it ends the key.
 */
import { fromHex } from '../../base/bytes.ts'
import { fromUtf8Lenient, toUtf8 } from '../../base/text.ts'
import { attempt } from '../../base/thrown.ts'
import { ageOf, type Candidate, isFinished, isHolder, isInLine, type LineName, lineOf } from '../claims/lines.ts'
import type { PartName, RunFacts, RunState } from '../../platform/run-store.ts'

export const keyedRunsPrefix = 'runs/'

export const prefixes = {
  run: 'runs/run/',
  details: 'runs/details/',
  input: 'runs/input/',
  part: 'runs/part/',
  note: 'runs/note/',
  ending: 'runs/ending/',
  atMs: 'runs/oldest/',
  newest: 'runs/newest/',
  deadlineMs: 'runs/deadline/',
  expiresMs: 'runs/expiry/',
  /** All that a claim depends on, so that one watch has it in order. */
  claims: 'runs/claims/',
  fence: 'runs/claims/fence/',
  group: 'runs/claims/group/',
  holder: 'runs/claims/holder/',
  line: 'runs/claims/line/',
  queue: 'runs/claims/queue/',
  starts: 'runs/claims/starts/',
  turn: 'runs/claims/turn/',
  worker: 'runs/claims/worker/',
} as const

/** The indexes do not tell unfinished states apart, so a scan does not miss a run that moves between them. */
export function phaseOf(state: RunState): string {
  return isFinished(state) ? state : 'open'
}

/** The keys of runs follow this prefix. */
export function indexPrefixOf(index: 'phase' | 'queue' | 'owner' | 'tag' | 'pin' | 'flag', ...texts: string[]): string {
  return below(`runs/by-${index}/`, ...texts)
}

export function below(prefix: string, ...texts: string[]): string {
  return texts.reduce((key, text) => `${key}${JSON.stringify(text)}/`, prefix)
}

/** The inverse of `below(prefix, text) + rest`. Undefined for a malformed key. */
export function splitKey(key: string, prefix: string): readonly [text: string, rest: string] | undefined {
  const [, quoted, rest = ''] = /^("(?:[^"\\]|\\.)*")\/(.*)$/s.exec(key.slice(prefix.length)) ?? []
  const text = quoted && attempt(() => JSON.parse(quoted) as string)
  return text === undefined ? undefined : [text, rest]
}

export function partKeyOf(key: string, name: string): string {
  return below(prefixes.part, key) + name
}

export function partNameOf(partKey: string): PartName | undefined {
  const split = splitKey(partKey, prefixes.part)
  return split && { key: split[0], name: split[1] }
}

export function turnKeyOf({ queue, priority, group }: LineName): string {
  return `${below(prefixes.turn, queue)}${priority}/${group}`
}

export function linePrefixOf({ queue, module, route, group, priority, state }: LineName): string {
  return `${below(prefixes.line, queue, module, route, group)}${priority}/${state}/`
}

export function lineKeyOf(run: Candidate): string {
  const { dueMs, order, key } = ageOf(run)
  return `${linePrefixOf(lineOf(run.facts))}${sortable(dueMs)}/${sortable(order)}/${key}`
}

export type TimeIndex = 'atMs' | 'newest' | 'deadlineMs' | 'expiresMs'

/** Keys can be listed in only one direction, so `newest` inverts both the time and the run's key. */
export function timeKeyOf(index: TimeIndex, ms: number, key: string): string {
  return `${timePrefixOf(index, ms)}/${index === 'newest' ? `${inverted(toUtf8(key)).toHex()}~` : key}`
}

export function timePrefixOf(index: TimeIndex, ms: number): string {
  return prefixes[index] + sortable(index === 'newest' ? -ms : ms)
}

export function runKeyIn(index: TimeIndex, timeKey: string): string {
  const rest = timeKey.slice(timeKey.indexOf('/', prefixes[index].length) + 1)
  return index === 'newest' ? fromUtf8Lenient(inverted(fromHex(rest.slice(0, -1)) ?? new Uint8Array(0))) : rest
}

/** The rows that only point to the run. */
export function pointersOf(key: string, facts: RunFacts): Set<string> {
  const { state, queue, owner, pin, flag, atMs, deadlineMs, expiresMs, tags = [] } = facts
  const pointers = new Set([timeKeyOf('atMs', atMs, key), timeKeyOf('newest', atMs, key)])
  pointers.add(indexPrefixOf('phase', phaseOf(state)) + key)
  if (queue !== '') pointers.add(indexPrefixOf('queue', queue, phaseOf(state)) + key)
  if (state === 'running' && owner !== undefined) pointers.add(indexPrefixOf('owner', owner) + key)
  if (pin !== undefined) pointers.add(indexPrefixOf('pin', pin) + key)
  if (flag !== undefined) pointers.add(indexPrefixOf('flag', flag) + key)
  for (const tag of tags) pointers.add(indexPrefixOf('tag', tag) + key)
  if (deadlineMs !== undefined) pointers.add(timeKeyOf('deadlineMs', deadlineMs, key))
  if (expiresMs !== undefined) pointers.add(timeKeyOf('expiresMs', expiresMs, key))
  return pointers
}

/** The rows that have a copy of the run's own. */
export function copiesOf(key: string, facts: RunFacts): string[] {
  const copies = isHolder(facts) ? [prefixes.holder + key] : []
  if (isInLine(facts)) copies.push(lineKeyOf({ key, facts }))
  return copies
}

const numberBytes = new Uint8Array(8)
const numberView = new DataView(numberBytes.buffer)

/** The bits of a number, changed so that they sort like the numbers. */
function sortable(value: number): string {
  numberView.setFloat64(0, -Math.abs(value))
  return (value < 0 ? inverted(numberBytes) : numberBytes).toHex()
}

function inverted(bytes: Uint8Array): Uint8Array {
  return bytes.map((byte) => ~byte)
}
