/** The audit for the page: who may read it, and a page of the records that match a filter. */
import { memberOf } from '../../base/identifiers.ts'
import { factsOf, objectLabel } from '../../admin/capability-facts.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { hasRights, rights } from '../../kernel/capabilities/rights.ts'
import type { AuditRecord } from '../../kernel/standard/audit.ts'
import type { System } from '../../system/system.ts'

export interface ShownRecord extends Pick<AuditRecord, 'atMs' | 'user' | 'who' | 'what'> {
  /** Counts from the newest record that matches. */
  readonly position: number
  readonly object: string
  readonly name: string | undefined
  readonly branch: string | undefined
  readonly failed: string | undefined
}

export interface AuditFilter {
  /** Words that must all occur. The label of an object must be given whole. */
  readonly filter?: string | undefined
  readonly what?: string | undefined
  readonly member?: string | undefined
  readonly skip?: number | undefined
}

const recordsShownMax = 100

/** The audit has the names of all directories, also of hidden rows, so it is only for administrators of the root. */
export async function mayReadAudit(system: System, capability: Capability): Promise<boolean> {
  const [held, root] = [factsOf(capability), factsOf(await system.internals.directories.root())]
  const isRoot = held.port === root.port && held.object === root.object
  return isRoot && held.operations === undefined && hasRights(capability.rights, rights.owner | rights.admin)
}

export async function auditPage(
  system: System,
  { filter = '', what, member, skip = 0 }: AuditFilter,
): Promise<{ readonly records: readonly ShownRecord[]; readonly count: number; readonly pageSize: number }> {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean)
  const records: ShownRecord[] = []
  let count = 0
  for await (const record of system.audit.read()) {
    const { atMs, user, who, name, branch, failed } = record
    if ((what !== undefined && record.what !== what) || (member !== undefined && memberOf(who) !== member)) continue
    const object = objectLabel(record)
    const all = [user, who, record.what, name, branch, failed].join(' ').toLowerCase()
    if (!words.every((word) => word === object || all.includes(word))) continue
    const position = count++
    if (position >= skip && records.length < recordsShownMax)
      records.push({ position, atMs, user, who, what: record.what, object, name, branch, failed })
  }
  return { records, count, pageSize: recordsShownMax }
}
