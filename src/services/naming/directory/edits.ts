/**
 * Plans changes of rows: which rights each needs, when it is refused, and what it writes. Pure; `writes.ts` carries
 * them out.
 *
 * A row that the caller may not know of is treated as absent, except that its name cannot be used for a new row.
 */
import type { Condition, Operation } from '../../../platform/engine.ts'
import { Capability, decodeHeader } from '../../../kernel/capabilities/capability.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import {
  absent,
  commonMasks,
  defaultMasks,
  grantedBy,
  hidden,
  masksAfter,
  mayKnowOf,
  narrowed,
  needColumn,
  needRight,
  wholeMasks,
} from './access.ts'
import type { Masks } from './changes.ts'
import { rowsPerDirectoryMax } from './interface.ts'
import { type DirectoryRow, encodeRow, type Head, type HeadChange, type RemovedRow } from './rows.ts'
import type { Read } from './store.ts'
import type { RowLocation } from './walk.ts'

/** A directory's time advances by at least this much, even if the clock stands still or goes back. */
const timeStepMs = 1 / 512

/** A change as the caller sent it. */
export interface Edit {
  readonly kind: 'enter' | 'replace' | 'remove' | 'masks' | 'check'
  readonly capabilities?: readonly Capability[] | undefined
  readonly masks?: Masks | undefined
  readonly expected?: number | undefined
  readonly expectedObject?: number | undefined
}

/** The caller and its operation. */
export interface Asking {
  readonly operation: string
  readonly nowMs: number
  readonly caller: string
  /** Part of an install: any row that is not as expected is then a clash. */
  readonly isInstall: boolean
}

/** @throws CardumenError `right-missing`, `name-exists`, `name-unknown`, `name-clash`, `access-refused`, `option-invalid`. */
export function planEdit(plan: Plan, target: Target, edit: Edit, asking: Asking): void {
  if (edit.kind === 'check') return planCheck(plan, target, edit)
  needRight(target.location.rights, 'modify', asking.operation)
  switch (edit.kind) {
    case 'enter':
      if (target.row.value !== undefined) throw asking.isInstall ? clash() : nameExists()
      return plan.put(target, 'entered', enteredRow(given(edit.capabilities), edit.masks, asking))
    case 'replace': {
      const row = presentRow(target, edit, asking)
      plan.noteRemoval(target, row, 'replaced', asking.nowMs)
      const masks = commonMasks(row.masks, edit.masks ?? row.masks)
      return plan.put(target, 'replaced', enteredRow(given(edit.capabilities), masks, asking))
    }
    case 'remove':
      plan.noteRemoval(target, presentRow(target, edit, asking), 'removed', asking.nowMs)
      return plan.remove(target)
    case 'masks': {
      const row = presentRow(target, edit, asking)
      const masks = masksAfter(row.masks, given(edit.masks), target.location.rights)
      return plan.put(target, 'masks', { ...row, masks })
    }
  }
}

/** Tells the caller no more than a listing would. */
function planCheck(plan: Plan, { row, location }: Target, { expected, expectedObject }: Edit): void {
  needColumn(location.rights)
  const isKnown = row.value !== undefined && mayKnowOf(row.value.masks, location.rights)
  if (expected !== (isKnown ? row.version : undefined)) throw clash()
  if (isKnown) checkObject(row.value, expectedObject)
  plan.require(row.condition)
}

function checkObject({ capabilities }: DirectoryRow, expected: number | undefined): void {
  if (expected !== undefined && !capabilities.some((each) => Capability.partsOf(each).object === expected))
    throw clash()
}

/** @throws CardumenError as `planEdit`. */
export function planMove(plan: Plan, source: Target, target: Target, asking: Asking): void {
  needRight(source.location.rights, 'modify', asking.operation)
  needRight(target.location.rights, 'modify', asking.operation)
  const { value: row } = source.row
  if (row === undefined || !mayKnowOf(row.masks, source.location.rights)) throw absent()
  const granted = grantedBy(row.masks, source.location.rights)
  if (granted === 0) throw hidden()
  // The directory would be reachable only through itself, and could never be found again.
  if (target.location.conditions.some(({ key }) => key === source.row.key))
    throw new CardumenError('option-invalid', 'A directory cannot be moved into itself.')
  if (target.row.value !== undefined) throw nameExists()
  const capabilities = row.capabilities.map((capability) => narrowed(capability, granted))
  plan.remove(source)
  plan.put(target, 'entered', enteredRow(capabilities, row.masks, asking))
}

function enteredRow(capabilities: readonly Capability[], masks: Masks | undefined, asking: Asking): DirectoryRow {
  if (capabilities.length === 0) throw new CardumenError('option-invalid', 'A row needs at least one capability.')
  // Every look-up must be able to narrow the capability. If it has no room for a caveat, refuse it now rather than there.
  for (const capability of capabilities) if (Capability.partsOf(capability).caveats.length > 0) narrowed(capability, 0)
  const { nowMs: enteredMs, caller: enteredBy } = asking
  return { capabilities, masks: masks === undefined ? defaultMasks : wholeMasks(masks), enteredMs, enteredBy }
}

/** Returns the row to change, if it is as the caller expects. */
function presentRow(
  { row, location }: Target,
  { expected, expectedObject }: Edit,
  { isInstall }: Asking,
): DirectoryRow {
  if (row.value === undefined || !mayKnowOf(row.value.masks, location.rights)) throw isInstall ? clash() : absent()
  if (expected !== undefined && expected !== row.version) throw clash()
  checkObject(row.value, expectedObject)
  return row.value
}

function given<Value>(value: Value | undefined): Value {
  if (value !== undefined) return value
  throw new CardumenError('option-invalid', 'The change does not say what to write.')
}

function isSameObject(left: Capability, right: Capability): boolean {
  const [one, other] = [left, right].map((capability) => decodeHeader(Capability.toBytes(capability)).object)
  return one === other && Capability.portOf(left) === Capability.portOf(right)
}

function nameExists(): CardumenError {
  return new CardumenError('name-exists', 'The directory already has a row with this name.')
}

function clash(): CardumenError {
  return new CardumenError('name-clash', 'A row is not in the state that the change expected; nothing was changed.')
}

/** A row to change or to add, as it was read, with its location and the head of its directory. */
export interface Target {
  readonly location: RowLocation
  readonly row: Read<DirectoryRow>
  readonly head: Read<Head> & { readonly value: Head }
}

/** A change, for the audit. */
export interface PlannedChange extends HeadChange {
  readonly directory: number
}

interface Touched {
  readonly head: Target['head']
  readonly changes: HeadChange[]
  count: number
}

/**
 * Collects one transaction: the rows that it writes and the heads of their directories.
 *
 * Each row is written on condition that it has not changed since it was read. The same holds for each head, which
 * counts the directory's rows and lists what the transaction changes.
 */
export class Plan {
  readonly #touched = new Map<number, Touched>()
  readonly #operations: Operation[] = []
  readonly #conditions = new Map<string, Condition>()
  readonly #removed: RemovedRow[] = []
  readonly #entered: Capability[] = []

  /** Adds the condition of a row that is only checked. */
  require(condition: Condition): void {
    if (this.#conditions.has(condition.key))
      throw new CardumenError('option-invalid', 'One transaction can change a row only once.')
    this.#conditions.set(condition.key, condition)
  }

  /** Adds a condition and writes that do not concern a row. */
  also(condition: Condition, ...operations: readonly Operation[]): void {
    this.#conditions.set(condition.key, condition)
    this.#operations.push(...operations)
  }

  /** @throws CardumenError `directory-full` */
  put(target: Target, kind: HeadChange['kind'], row: DirectoryRow): void {
    const isNew = target.row.value === undefined
    this.#change(target, kind, row.masks, isNew ? 1 : 0)
    this.#operations.push({ kind: 'put', key: target.row.key, value: encodeRow(row) })
    this.#entered.push(...row.capabilities)
  }

  noteRemoval(
    { location, row: { version } }: Target,
    row: DirectoryRow,
    how: RemovedRow['how'],
    removedMs: number,
  ): void {
    const { directory, name } = location
    this.#removed.push({ directory, name, version, row, how, removedMs, noticedMs: undefined })
  }

  /** The rows that go, except those whose object this transaction enters again: that is a move. */
  get removed(): readonly RemovedRow[] {
    const isEntered = (old: Capability): boolean => this.#entered.some((entered) => isSameObject(old, entered))
    return this.#removed.filter(({ row }) => !row.capabilities.every(isEntered))
  }

  remove(target: Target): void {
    this.#change(target, 'removed', [], -1)
    this.#operations.push({ kind: 'delete', key: target.row.key })
  }

  get changes(): readonly PlannedChange[] {
    return [...this.#touched].flatMap(([directory, { changes }]) => changes.map((change) => ({ ...change, directory })))
  }

  get conditions(): readonly Condition[] {
    return [...this.#conditions.values()]
  }

  /** Without the heads. */
  get operations(): readonly Operation[] {
    return this.#operations
  }

  /** The heads as this transaction leaves them, by their directories. */
  headsAt(nowMs: number): readonly (readonly [directory: number, head: Head])[] {
    // A new version of a file leaves the time alone, as a write does on a local disk. A move over a file does not.
    const changesNames = this.changes.some(({ kind }) => kind === 'entered' || kind === 'removed')
    return [...this.#touched].map(([directory, { head, changes, count }]) => {
      const { modifiedMs: beforeMs } = head.value
      const modifiedMs = changesNames ? Math.max(nowMs, (beforeMs ?? 0) + timeStepMs) : beforeMs
      return [directory, { ...head.value, count, changes, modifiedMs }]
    })
  }

  #change({ location, row, head }: Target, kind: HeadChange['kind'], after: readonly number[], more: number): void {
    this.require(row.condition)
    const { directory, name } = location
    const touched = this.#touched.get(directory) ?? { head, changes: [], count: head.value.count }
    this.#touched.set(directory, touched)
    this.#conditions.set(head.key, head.condition)
    touched.count += more
    touched.changes.push({ kind, name, before: row.value?.masks ?? [], after })
    if (touched.count > rowsPerDirectoryMax && more > 0)
      throw new CardumenError('directory-full', `A directory holds at most ${rowsPerDirectoryMax} rows.`)
  }
}
