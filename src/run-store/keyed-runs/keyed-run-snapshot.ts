/** Reads the store on ordered keys from a snapshot of its engine's rows. */
import { changesOf } from '../claims/queue-state.ts'
import { wholeQueue } from '../claims/source.ts'
import type { RunItem, RunSnapshot, RunStoreItem } from '../../platform/run-snapshot.ts'
import type { GroupLimits, QueueChange } from '../../platform/run-store.ts'
import { partKeyOf, partNameOf, prefixes, splitKey } from './run-key-layout.ts'
import { contentOf, entryOf, queueStateOf, runRowOf, startsRowOf } from './keyed-rows.ts'

/** About how many rows a run has. */
const rowsPerRun = 8
const runsAtOnce = 64

interface Row {
  readonly key: string
  readonly value: Uint8Array
  readonly revision: number
}

interface Rows {
  readonly revision: number
  readonly rowCount?: number
  rows(prefix: string): AsyncIterable<Row> | Iterable<Row>
  get(key: string): Promise<Row | undefined> | Row | undefined
}

export function runSnapshotOf(snapshot: Rows): RunSnapshot {
  return {
    latestVersion: snapshot.revision,
    itemCount: Math.ceil((snapshot.rowCount ?? 0) / rowsPerRun),
    async *items() {
      yield* runsIn(snapshot)
      yield* partsIn(snapshot)
      yield* queuesIn(snapshot)
    },
    runs: () => runsIn(snapshot),
    part: async (key, name) => (await snapshot.get(partKeyOf(key, name)))?.value,
    has: async (key, part) =>
      (await snapshot.get(part === undefined ? prefixes.run + key : partKeyOf(key, part))) !== undefined,
  }
}

async function* runsIn(snapshot: Rows): AsyncGenerator<RunItem, void> {
  const itemOf = async (row: Row): Promise<RunItem> => {
    const key = row.key.slice(prefixes.run.length)
    const details = await snapshot.get(prefixes.details + key)
    const input = await snapshot.get(prefixes.input + key)
    return { kind: 'run', ...entryOf(key, row.revision, runRowOf(row.value), details, input) }
  }
  const rows: Row[] = []
  for await (const row of snapshot.rows(prefixes.run)) {
    rows.push(row)
    if (rows.length === runsAtOnce) yield* await Promise.all(rows.splice(0).map(itemOf))
  }
  yield* await Promise.all(rows.map(itemOf))
}

async function* partsIn(snapshot: Rows): AsyncGenerator<RunStoreItem, void> {
  for await (const { key, value, revision } of snapshot.rows(prefixes.part)) {
    const name = partNameOf(key)
    if (name !== undefined) yield { kind: 'part', ...name, value, version: revision }
  }
}

async function* queuesIn(snapshot: Rows): AsyncGenerator<RunStoreItem, void> {
  for (const section of [prefixes.queue, prefixes.group, prefixes.starts])
    for await (const { key, value } of snapshot.rows(section)) {
      const [id, group = ''] = splitKey(key, section) ?? []
      if (id !== undefined) for (const change of changesIn(section, group, value)) yield { kind: 'queue', id, change }
    }
}

function changesIn(section: string, group: string, value: Uint8Array): QueueChange[] {
  if (section === prefixes.queue) return changesOf(queueStateOf(value))
  if (section === prefixes.group) return [{ kind: 'limit-group', group, limits: contentOf<GroupLimits>(value) ?? {} }]
  return [{ kind: 'restore-starts', ...(group !== wholeQueue && { group }), starts: startsRowOf(value)?.starts ?? [] }]
}
