/**
 * The commands that destroy or replace something, and how far each reaches. `destructive-reach.ts` checks them inside a mounted home.
 * A test fails for a command that is in neither this table nor its own list of harmless ones.
 */
import { lastName, pathWithin } from '../../admin/path-text.ts'

/** Operands and options by name. A list is a variadic operand. */
export type Given = Readonly<Record<string, unknown>>

export type Reach =
  /** It changes what the path names, and what lies below. */
  | { readonly kind: 'path'; readonly path: string }
  /** It changes a service, a queue or another object that is neither a file nor a folder. */
  | { readonly kind: 'object'; readonly path: string }
  /** It deletes old versions at the path and below it, for good. */
  | { readonly kind: 'history'; readonly path: string }
  /** It replaces a file that has this path. */
  | { readonly kind: 'target'; readonly path: string }
  /** It decides how long the history of all folders is kept. */
  | { readonly kind: 'grace'; readonly graceMs: number }
  /** It acts on the whole system, whatever the root is. */
  | { readonly kind: 'system' }

export interface Destroying {
  /** The options that make the command destroy. Undefined if it always may. */
  readonly flags?: readonly string[]
  readonly reaches: (given: Given) => readonly Reach[]
}

const system: readonly Reach[] = [{ kind: 'system' }]

export const destroyingCommands: Readonly<Record<string, readonly Destroying[]>> = {
  rm: [{ reaches: paths('path') }],
  mv: [{ reaches: (given) => [...sourcesOf(given, 'from', 'to').map(pathReach), ...targets(given, 'from', 'to')] }],
  chmod: [{ reaches: paths('path') }],
  enter: [{ flags: ['replace'], reaches: paths('path') }],
  'cap revoke': [{ reaches: paths('target') }],
  put: [{ reaches: (given) => targets(given, 'file', 'path') }],
  cp: [{ reaches: (given) => targets(given, 'from', 'to') }],
  copies: [{ flags: ['number'], reaches: paths('path') }],
  undelete: [
    { flags: ['purge'], reaches: histories('path') },
    { flags: ['overwrite'], reaches: (given) => textsOf(given['path']).map(pathReach) },
  ],
  collect: [
    { flags: ['setHistory'], reaches: histories('folder') },
    { flags: ['setGrace'], reaches: (given) => [{ kind: 'grace', graceMs: Number(given['setGrace']) }] },
    { flags: ['setCapacity', 'asOriginal', 'splitLinks'], reaches: () => system },
  ],
  dav: [{ flags: ['breakLock'], reaches: paths('path') }],
  'service add': [{ reaches: objects('path') }],
  'service apply': [{ reaches: () => system }],
  'service restart': [{ reaches: objects('path') }],
  'service rollback': [{ reaches: objects('path') }],
  'service rm': [{ reaches: objects('path') }],
  upgrade: [{ reaches: objects('path') }],
  'work runs': [{ flags: ['cancel', 'purge'], reaches: (given) => (given['key'] === undefined ? system : []) }],
  'work undos': [{ flags: ['waive'], reaches: (given) => (given['key'] === undefined ? system : []) }],
  'work objects': [{ flags: ['skip'], reaches: objects('path') }],
  'work queues': [{ flags: ['cancel', 'empty', 'remove', 'clean'], reaches: objects('path') }],
  'work schedules': [{ flags: ['remove'], reaches: objects('path') }],
  'work topics': [{ flags: ['replay', 'cancel', 'remove'], reaches: objects('topic') }],
  'work tuples': [{ flags: ['cancel'], reaches: objects('space') }],
  'work erase': [{ reaches: () => system }],
  'work discard': [{ reaches: () => system }],
  waits: [{ flags: ['break'], reaches: () => system }],
  encrypt: [{ reaches: () => system }],
  rekey: [{ reaches: () => system }],
  restore: [{ reaches: () => system }],
  migrate: [{ reaches: () => system }],
}

export function reachesOf(command: string, given: Given): Reach[] {
  if (given['dryRun'] === true) return []
  return (destroyingCommands[command] ?? [])
    .filter(({ flags }) => flags?.some((flag) => given[flag] !== undefined) ?? true)
    .flatMap(({ reaches }) => reaches(given))
}

function paths(operand: string): Destroying['reaches'] {
  return (given) => absolutePathsOf(given[operand]).map(pathReach)
}

function objects(operand: string): Destroying['reaches'] {
  return (given) => absolutePathsOf(given[operand]).map((path) => ({ kind: 'object', path }))
}

function histories(name: string): Destroying['reaches'] {
  return (given) => textsOf(given[name]).map((path) => ({ kind: 'history', path }))
}

function pathReach(path: string): Reach {
  return { kind: 'path', path }
}

function sourcesOf(given: Given, first: string, others: string): string[] {
  return textsOf([given[first], given[others]]).slice(0, -1)
}

/** For `SOURCE… TARGET`, where the target may be a folder. */
function targets(given: Given, first: string, others: string): Reach[] {
  const target = textsOf(given[others]).at(-1)
  if (target?.startsWith('/') !== true) return []
  return sourcesOf(given, first, others).flatMap((source) =>
    [target, pathWithin(target, lastName(source))].map((path) => ({ kind: 'target' as const, path })),
  )
}

/** An operand without a leading slash is a name or a capability, which means the same under every root. */
function absolutePathsOf(value: unknown): string[] {
  return textsOf(value).filter((text) => text.startsWith('/'))
}

function textsOf(value: unknown): string[] {
  return [value].flat(2).filter((each) => typeof each === 'string')
}
