/**
 * Moves what forks share (`../undos/shared-steps.ts`) from rows into the run store.
 *
 * An older conversion may have left these rows behind, while the runs went on without them. So a row may be much older than its
 * run, which may since have been removed, replaced, retried or forked again. A row that a copy has just carried here looks
 * the same, and takes the same way.
 *
 * The runs that name each other are a *family*. One conditional commit repairs it, so members may work meanwhile.
 */
import { attempt } from '../../../base/thrown.ts'
import { asRead, entriesBelow } from '../../../kernel/engine-rows.ts'
import { strandedPrefix } from '../../../platform/carried-runs.ts'
import { type Engine, type Entry, operationsPerTransactionMax } from '../../../platform/engine.ts'
import { parseRowName, rowNameOf, type RunPart, sharedStepsPart } from '../../../platform/run-store.ts'
import { decodeRow, encodeRow, type Row } from '../../../core/store/row-formats.ts'
import { idOf } from '../../journal/entries.ts'
import { type RunChange, together } from '../state/run-transactions.ts'
import { readableJournal, readPart, rowOfPart } from '../state/run-parts.ts'
import { journalIdOf, readableRunOf, type StoredRun } from '../state/rows.ts'
import { narrowed, type Peer, type StoredShares } from '../undos/shared-steps.ts'

const rowsAtOnce = 32

interface Relative {
  readonly key: string
  readonly exists: boolean
  /** Undefined if the run is gone or cannot be read. */
  readonly run: StoredRun | undefined
  readonly rows: readonly Entry[]
  readonly part: RunPart | undefined
  /** The peers in the rows and in the part. Those of an earlier journal under this key are left out. */
  readonly peers: readonly Peer[]
  /** When each step has succeeded. A retry repeats an undone step under the same id. */
  readonly successesMs: ReadonlyMap<string, readonly number[]>
}

type Family = ReadonlyMap<string, Relative>

/** It reads only these rows and the runs that they name. @param onPage - gets the number of rows. */
export async function adoptShares(engine: Engine, onPage?: (count: number) => Promise<void>): Promise<void> {
  for (let after = ''; ;) {
    const { entries } = await engine.list(strandedPrefix, { after, entriesMax: rowsAtOnce })
    const last = entries.at(-1)
    if (last === undefined) return
    // The rows of one family would only make each other's commits fail.
    const named = new Set<string>()
    const first: string[] = []
    const later: string[] = []
    for (const entry of entries) {
      const key = attempt(() => parseRowName(entry.key))?.key
      if (key === undefined) continue
      if (named.has(key)) later.push(key)
      else first.push(key)
      for (const peer of sharesIn(entry)?.peers ?? []) named.add(peer.key)
    }
    for (const keys of [first, later]) await Promise.all(keys.map((key) => adoptFamily(engine, key)))
    await onPage?.(entries.length)
    after = last.key
  }
}

async function adoptFamily(engine: Engine, key: string): Promise<void> {
  while ((await rowsOf(engine, key)).length > 0) {
    const family = await readFamily(engine, key)
    const changes = Array.from(family.values(), (relative) => adoptionOf(relative, family))
    if ((await engine.transact(together(...changes))).succeeded) return
  }
}

function rowsOf(engine: Engine, key: string): Promise<Entry[]> {
  return entriesBelow(engine, rowNameOf(key, sharedStepsPart))
}

/** The nearest relatives, as many as fit into a transaction. */
async function readFamily(engine: Engine, first: string): Promise<Family> {
  const family = new Map<string, Relative>()
  const keys = new Set([first])
  let operations = 0
  for (const key of keys) {
    const relative = await readRelative(engine, key)
    operations += relative.rows.length + 1
    if (operations > operationsPerTransactionMax && family.size > 0) break
    family.set(key, relative)
    for (const peer of relative.peers) keys.add(peer.key)
  }
  return family
}

async function readRelative(engine: Engine, key: string): Promise<Relative> {
  // If another process moves the rows between these reads, they are seen twice instead of not at all.
  const rows = await rowsOf(engine, key)
  const part = await readPart(engine, key, sharedStepsPart)
  const [entry] = await engine.runs.read([key])
  const run = entry && readableRunOf(entry)
  const stored = part === undefined ? rows : [...rows, rowOfPart(key, part)]
  const journalId = run && journalIdOf(run)
  const peers = stored.map(sharesIn).flatMap((shares) => (shares?.journalId === journalId ? (shares?.peers ?? []) : []))
  const successesMs = new Map<string, number[]>()
  for (const record of run === undefined ? [] : await readableJournal(engine, run))
    if (record.kind === 'done') successesMs.getOrInsert(idOf(record), []).push(record.atMs)
  return { key, exists: entry !== undefined, run, rows, part, peers, successesMs }
}

function sharesIn(row: Row): StoredShares | undefined {
  return attempt(() => {
    const shares = decodeRow(row) as StoredShares
    return shares.peers.every(({ key, ids }) => typeof key === 'string' && Array.isArray(ids)) ? shares : undefined
  })
}

function adoptionOf(relative: Relative, family: Family): RunChange {
  const { key, exists, rows, part } = relative
  const write = {
    key,
    ifParts: [{ name: sharedStepsPart, version: part?.version ?? 0 }],
    parts: [{ name: sharedStepsPart, value: valueOf(relative, family) }],
  }
  return {
    conditions: rows.map((row) => asRead(row.key, row)),
    then: rows.map((row) => ({ kind: 'delete', key: row.key })),
    runs: exists && (part ?? rows[0]) !== undefined ? [write] : undefined,
  }
}

/** What cannot be judged keeps its bytes. */
function valueOf(relative: Relative, family: Family): Uint8Array | undefined {
  const { key, run, rows, part } = relative
  const latest = part === undefined ? rows[0] : rowOfPart(key, part)
  if (run === undefined || latest === undefined || sharesIn(latest) === undefined) return latest?.value
  const peers = allPeersOf(relative, family)
  return peers.length === 0 ? undefined : encodeRow({ journalId: journalIdOf(run), peers } satisfies StoredShares)
}

/** Includes the peers of peers: a fork that began while the rows were missing knows only its source. */
function allPeersOf(own: Relative, family: Family): Peer[] {
  const found = new Map<string, Peer>()
  const pending = directPeersOf(own, family)
  for (const peer of pending) {
    const relative = relativeFor(peer, family)
    const name = `${peer.journalId} ${peer.key}`
    const known = new Set(found.get(name)?.ids)
    const added = new Set(peer.ids.filter((id) => !known.has(id)))
    if (relative === own || added.size === 0) continue
    found.set(name, { ...peer, ids: [...known, ...added] })
    // A run that has succeeded keeps its steps in force, whichever others rely on them.
    if (relative !== undefined && relative.run?.row.state.kind !== 'done')
      pending.push(...narrowed(directPeersOf(relative, family), (id) => added.has(id)))
  }
  return [...found.values()]
}

/** A step that the run has undone and then repeated is a new effect, on which its earlier peers do not rely. */
function directPeersOf({ peers, successesMs }: Relative, family: Family): Peer[] {
  return narrowed(peers, (id, peer) => {
    const repeatedAtMs = successesMs.get(id)?.slice(1).at(-1)
    return (
      repeatedAtMs === undefined || relativeFor(peer, family)?.successesMs.get(id)?.includes(repeatedAtMs) !== false
    )
  })
}

function relativeFor({ key, journalId }: Peer, family: Family): Relative | undefined {
  const relative = family.get(key)
  return relative?.run !== undefined && journalIdOf(relative.run) === journalId ? relative : undefined
}
