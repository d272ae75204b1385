/**
 * Keeps a new resource from sharing the state of one that has moved away from its path, or whose name was removed.
 *
 * An id follows from the first path. It may be used again only if no other name leads to it, and it has no state.
 * Nothing records a move, least of all that of a directory above, so the names are searched.
 * Only an id that was used before, and not destroyed, pays for that search.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { shellWord } from '../../../base/shell-words.ts'
import { attempt } from '../../../base/thrown.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { entriesAt, pagesOf } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import { decodeRow, directoryOfRow, rowsPrefix, rowsPrefixOf } from '../directory/client.ts'
import type { ResourceKind } from './interface.ts'
import { resourcePrefix, type ResourceRow, resourceRowOf } from './rows.ts'

/**
 * Where releases without origin rows keep the state of an id: a key, or a prefix that ends in "/". Stored keys never
 * change, so this need not follow the services.
 */
const earlierStateAt: { readonly [Kind in ResourceKind]?: (id: string) => string } = {
  object: (id) => `object/row/${id}`,
  queue: (id) => `queues/${id}`,
  schedule: (id) => `schedule/row/${id}`,
  segment: (id) => `memory/${id}`,
  service: (id) => `service/row/${id}`,
  topic: (id) => `topic/head/${id}/`,
  space: (id) => `tuple/${id}/`,
  group: (id) => `group/${id}/`,
  event: (id) => `counter/${id}/value`,
  'signalling semaphore': (id) => `counter/${id}/value`,
}

export const kindsWithState = Object.keys(earlierStateAt) as readonly ResourceKind[]

/**
 * Whether the state of an id without a name belongs to a removed name. Thin clients fill a queue before it has a name, and
 * so does a declaration that overlaps the removal of its schedule.
 */
export function isLeftBehind(kind: ResourceKind, origin: number | undefined): boolean {
  return origin !== undefined || (kind !== 'queue' && kind !== 'schedule')
}

export interface Predecessors {
  /** The numbers of the other resources that have the id. */
  readonly objects: number[]
  /** One of them has another name, or its directory has moved. */
  hasMoved: boolean
}

/** A creation with an id that was used before. */
export interface Reuse {
  readonly id: string
  readonly name: string
  /** Where the name is to be entered; undefined if that directory does not exist. */
  readonly directory: number | undefined
  /** The new resource, if it is stored already. */
  readonly object?: number
  /** The directory in which the id was last given a name, if that is known. */
  readonly origin: number | undefined
}

/** Those of the ids that have stored state. */
export async function idsWithState(engine: Engine, rows: readonly ResourceRow[]): Promise<Set<string>> {
  const ids = new Map<string, string>()
  for (const { id, kind } of rows) {
    const key = earlierStateAt[kind]?.(id)
    if (key !== undefined) ids.set(key, id)
  }
  const keys = [...ids.keys()].filter((key) => !key.endsWith('/'))
  const prefixes = [...ids.keys()].filter((key) => key.endsWith('/'))
  const [entries, pages] = await Promise.all([
    entriesAt(engine, keys),
    Promise.all(prefixes.map((prefix) => engine.list(prefix, { entriesMax: 1 }))),
  ])
  const found = [...entries.map(({ key }) => key), ...prefixes.filter((_, at) => pages[at]?.entries.length === 1)]
  return new Set(found.flatMap((key) => ids.get(key) ?? []))
}

/**
 * Finds what has become of the earlier uses of ids. Leaves out those whose name another member has entered meanwhile.
 * @param roots - a name counts if it can be reached from one of them.
 */
export async function predecessorsOf(
  engine: Engine,
  roots: readonly Capability[],
  reuses: readonly Reuse[],
): Promise<ReadonlyMap<Reuse, Predecessors>> {
  const open = new Map<Reuse, Predecessors>(reuses.map((reuse) => [reuse, { objects: [], hasMoved: false }]))
  // Most often another member is creating the same name. The search ends as soon as that name is there.
  const isSettled = async (): Promise<boolean> => {
    const byRow = Map.groupBy(open.keys(), ({ directory, name }) =>
      directory === undefined ? undefined : rowsPrefixOf(directory) + name,
    )
    const keys = [...byRow.keys()].filter((key) => key !== undefined)
    for (const { key } of await entriesAt(engine, keys)) for (const reuse of byRow.get(key) ?? []) open.delete(reuse)
    return open.size === 0
  }
  if (await isSettled()) return open

  const byId = Map.groupBy(open.keys(), ({ id }) => id)
  const earlier = new Map<number, readonly Reuse[]>()
  for await (const { entries } of pagesOf(engine, resourcePrefix)) {
    for (const entry of entries) {
      const object = Number(entry.key.slice(resourcePrefix.length))
      const others = byId.get(attempt(() => resourceRowOf(entry))?.id ?? '')?.filter((reuse) => reuse.object !== object)
      if (others !== undefined && others.length > 0) earlier.set(object, others)
    }
    if (await isSettled()) return open
  }
  if (earlier.size === 0) return open

  const directoryPorts = new Set(roots.map((root) => Capability.portOf(root)))
  const children = new Map<number, Set<number>>()
  for await (const { entries } of pagesOf(engine, rowsPrefix)) {
    for (const entry of entries)
      for (const capability of attempt(() => decodeRow(entry))?.capabilities ?? []) {
        const { port, object } = Capability.partsOf(capability)
        if (!directoryPorts.has(port) && !earlier.has(object)) continue
        const parent = directoryOfRow(entry.key)
        children.getOrInsertComputed(parent, () => new Set<number>()).add(object)
      }
    if (await isSettled()) return open
  }

  // A directory whose name was removed keeps its rows, but they no longer name anything.
  const reached = new Set(roots.map((root) => Capability.partsOf(root).object))
  for (const object of reached) for (const child of children.get(object) ?? []) reached.add(child)
  for (const [object, others] of earlier)
    for (const reuse of others) {
      const { origin, directory } = reuse
      const hasDirectoryMoved = origin !== undefined && origin !== directory && reached.has(origin)
      const found = open.get(reuse)
      if (found === undefined) continue
      found.objects.push(object)
      found.hasMoved ||= reached.has(object) || hasDirectoryMoved
    }
  return open
}

/** It does not name the other path, which the caller may have no right to know. */
export function wouldShare({ path, kind }: ResourceRow): CardumenError {
  return new CardumenError(
    'name-clash',
    `${path} cannot be created: it would share the state of another ${kind}, because that one or a directory on its path was moved or given another name.`,
    {
      hint: `Use the other ${kind} under its present path. For a new one, choose an unused path; you can then move it here.`,
    },
  )
}

export function wouldInherit({ path, kind }: ResourceRow): CardumenError {
  return new CardumenError(
    'name-clash',
    `${path} cannot be created: it would get the state of an earlier ${kind}, whose name was removed without destroying it.`,
    {
      hint: `Delete that state with "cardumen rm --destroy ${shellWord(path)}", or give it its name back with "cardumen enter --restore ${shellWord(path)}".`,
    },
  )
}
