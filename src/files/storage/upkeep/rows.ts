/**
 * The rows of the upkeep of files. The values are MessagePack.
 *
 *     file-upkeep/collector, …/repairer    under the lease of the member whose pass is running
 *     file-upkeep/collected                the last complete pass of collection, with the collector's clock
 *     file-upkeep/repaired                 the last complete pass of repair
 *     file-upkeep/short                    the contents that the last pass of repair has left with too few copies
 *     file-upkeep/barrier                  empty; a pass writes it to learn how far its watch has come
 *     file-upkeep/mentioned                the capabilities last written to a run (`src/platform/run-mentions.ts`)
 *     file-upkeep/plain/DIGEST             empty; this large value mentions no file or directory
 *     file-upkeep/grace                    the time of grace, if it was set; the service of contents reads it
 *     file-upkeep/bandwidth                the limit of the repair, if it was set
 *     file-upkeep/dropping                 empty; its revision is the fence of the drops of surplus copies
 *     file-upkeep/counts                   reads and writes of all members
 *     file-upkeep/capacity                 the most that contents may take in the database, if it was set
 *     file-upkeep/bound/FOLDER             the most that the history at and below this folder may take
 *     file-upkeep/rebuilt/FOLDER           the destroyed folder that `undelete` made this one from
 *     file-upkeep/removal/FOLDER           the revision at which the recursive removal of this folder began
 */
import { invalidOption } from '../../../base/cardumen-error.ts'
import type { Engine, Entry, Operation } from '../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import type { Scanner } from '../../../core/store/scanner.ts'

export const upkeepPrefix = 'file-upkeep/'
/** One member at a time collects, and one at a time repairs. The two do not wait for each other. */
export const dutyKeys = { collector: `${upkeepPrefix}collector`, repairer: `${upkeepPrefix}repairer` }
const folderDigits = 14
const dayMs = 86_400_000
const graceMsMin = 1_000
const graceMsMax = 3_650 * dayMs

export interface Collected {
  readonly wallMs: number
  /** See `collectorMsOf`. */
  readonly collectorMs: number
  readonly address: string
  /** The monotonic clock of the member with that address. */
  readonly monotonicMs: number
  /** True if so much has been written since that the bounds on history should not wait for the next pass. */
  readonly needsTrimming?: boolean
}

/** So many contents have only so many copies. */
export interface Shortage {
  readonly copies: number
  readonly count: number
  readonly sinceMs: number
}

interface Rows {
  readonly short: { readonly shortage: readonly Shortage[] }
  readonly collected: Collected
  readonly repaired: { readonly wallMs: number; readonly fromRevision: number }
  readonly grace: { readonly graceMs: number }
  readonly bandwidth: { readonly bytesPerSecond: number }
  readonly capacity: { readonly capacityBytes: number }
  readonly dropping: object
  readonly counts: { readonly reads: number; readonly writes: number; readonly sinceMs: number }
}

export function putRow<Name extends keyof Rows>(name: Name, row: Rows[Name]): Operation {
  return { kind: 'put', key: upkeepPrefix + name, value: encodeRow(row) }
}

/** @throws CardumenError `state-newer`, `state-damaged`. */
export async function readRow<Name extends keyof Rows>(
  engine: Engine,
  name: Name,
): Promise<(Rows[Name] & Pick<Entry, 'revision'>) | undefined> {
  const entry = await engine.get(upkeepPrefix + name)
  return entry && { ...(decodeRow(entry) as Rows[Name]), revision: entry.revision }
}

/** The rows about one folder. Their keys end with its number. */
interface FolderRows {
  readonly bound: { readonly historyBytesMax: number }
  readonly rebuilt: { readonly from: number }
  readonly removal: { readonly afterRevision: number }
}

export function folderKeyOf(name: keyof FolderRows, folder: number): string {
  return `${upkeepPrefix}${name}/${folder.toString(16).padStart(folderDigits, '0')}`
}

export function putFolderRow<Name extends keyof FolderRows>(
  name: Name,
  folder: number,
  row: FolderRows[Name],
): Operation {
  return { kind: 'put', key: folderKeyOf(name, folder), value: encodeRow(row) }
}

export async function readFolderRow<Name extends keyof FolderRows>(
  engine: Engine,
  name: Name,
  folder: number,
): Promise<FolderRows[Name] | undefined> {
  const entry = await engine.get(folderKeyOf(name, folder))
  return entry && (decodeRow(entry) as FolderRows[Name])
}

export async function* folderRows<Name extends keyof FolderRows>(
  scanner: Scanner,
  name: Name,
): AsyncGenerator<{ readonly entry: Entry; readonly folder: number; readonly row: FolderRows[Name] }> {
  for await (const entries of scanner.pages(`${upkeepPrefix}${name}/`))
    for (const entry of entries) {
      const folder = Number.parseInt(entry.key.slice(-folderDigits), 16)
      yield { entry, folder, row: decodeRow(entry) as FolderRows[Name] }
    }
}

export async function readShortage(engine: Engine): Promise<readonly Shortage[]> {
  return (await readRow(engine, 'short'))?.shortage ?? []
}

/** Has a pass of repair begin at the next check, which counts the shortage again. */
export async function forgetRepair(engine: Engine): Promise<void> {
  await engine.delete(`${upkeepPrefix}repaired`)
}

/** Does nothing before the first pass, which is due anyway, or if a pass has just begun. */
export async function setNeedsTrimming(engine: Engine, needsTrimming: boolean): Promise<void> {
  const last = await readRow(engine, 'collected')
  if (last === undefined || (last.needsTrimming === true) === needsTrimming) return
  const { revision, ...row } = last
  const put = putRow('collected', { ...row, needsTrimming })
  await engine.transact({ conditions: [{ kind: 'revision', key: put.key, equals: revision }], then: [put] })
}

export async function setGraceMs(engine: Engine, graceMs: number): Promise<void> {
  if (!(typeof graceMs === 'number' && graceMs >= graceMsMin && graceMs <= graceMsMax))
    throw invalidOption('The time of grace', graceMs, 'from 1 second to 3,650 days, in milliseconds')
  await engine.transact({ then: [putRow('grace', { graceMs })] })
}

export async function currentRevision(engine: Engine): Promise<number> {
  return (await engine.list(upkeepPrefix, { entriesMax: 1 })).revision
}
