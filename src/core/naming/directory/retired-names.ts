/**
 * What is kept of a name that went with its resource, as that of a removed schedule does (`../resources/retirement.ts`).
 *
 *     place-retired/name/<port>/<directory>/<name>    a `RetiredName`
 *
 * It is not a row of the directory, so no listing or look-up shows it, and it does not keep its directory from being empty.
 */
import { attempt } from '../../../base/thrown.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Entry } from '../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../store/row-formats.ts'

/** Stored: fields may be added, never renamed. */
export interface RetiredName {
  /** The number of the resource. */
  readonly object: number
  /** That of the directory's row. */
  readonly version: number
  /** By the wall clock. */
  readonly untilMs: number
  /** A program has removed the name since, which succeeds only once. */
  readonly isRemoved?: true
}

export interface StoredRetiredName {
  readonly entry: Entry
  readonly retired: RetiredName
}

type Reader = Pick<Member, 'engine' | 'clock'>

export function retiredKeyOf(folder: Capability, name: string): string {
  return `place-retired/name/${Capability.portOf(folder)}/${Capability.partsOf(folder).object}/${name}`
}

/** Undefined also if the row has expired, or cannot be read. */
export async function readRetiredName({ engine, clock }: Reader, key: string): Promise<StoredRetiredName | undefined> {
  const entry = await engine.get(key)
  const retired = entry && attempt(() => decodeRow(entry) as RetiredName)
  return entry && retired && clock.wallMs() < retired.untilMs ? { entry, retired } : undefined
}

/** Resolves to whether the name had yet to be removed. */
export async function markRemoved({ engine }: Reader, { entry, retired }: StoredRetiredName): Promise<boolean> {
  const put = { kind: 'put', key: entry.key, value: encodeRow({ ...retired, isRemoved: true }) } as const
  return (await engine.transact({ conditions: [asRead(entry.key, entry)], then: [put] })).succeeded
}
