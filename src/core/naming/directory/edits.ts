/**
 * Plans changes of rows: which rights each needs, when it is refused, and what it writes. Pure; `directory-writes.ts` carries
 * them out.
 *
 * A row that the caller may not know of is treated as absent, except that its name cannot be used for a new row.
 */
import type { Clock } from '../../../platform/clock.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { CallContext } from '../../../kernel/service.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { mayBeFile } from '../file-objects.ts'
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
} from './column-access.ts'
import type { Masks } from './change-types.ts'
import { changeOfOtherHomes, homeViewBelow, isOtherHome } from './home-view.ts'
import type { Plan, Target } from './transaction-plan.ts'
import type { DirectoryRow } from './rows.ts'
import type { Start } from './walk.ts'

/** A change as the caller sent it. */
export interface Edit {
  /** `split` is a `replace` of only this name, which leaves its hard links. */
  readonly kind: 'enter' | 'replace' | 'split' | 'remove' | 'masks' | 'check'
  readonly capabilities?: readonly Capability[] | undefined
  readonly masks?: Masks | undefined
  readonly expected?: number | undefined
  readonly expectedObject?: number | undefined
  /** Set if the same transaction destroys the row's folder, on condition that it is empty. */
  readonly isOfEmptyFolder?: boolean
}

/** The caller and its operation. */
export interface Asking {
  readonly operation: string
  readonly nowMs: number
  readonly caller: string
  /** Part of an install: any row that is not as expected is then a clash. */
  readonly isInstall: boolean
}

export function askingOf(clock: Clock, operation: string, context: CallContext): Asking & Start {
  const nowMs = Math.floor(clock.wallMs())
  return { operation, context, nowMs, caller: context.caller, isInstall: operation === 'install' }
}

/** @throws CardumenError `right-missing`, `name-exists`, `name-unknown`, `name-clash`, `access-refused`, `option-invalid`. */
export function planEdit(plan: Plan, target: Target, edit: Edit, asking: Asking): void {
  if (edit.kind === 'check') return planCheck(plan, target, edit)
  needRight(target.location.rights, 'modify', asking.operation)
  refuseOtherHomes(target, edit.kind === 'enter' || edit.isOfEmptyFolder === true)
  switch (edit.kind) {
    case 'enter':
      if (target.row.value !== undefined) throw asking.isInstall ? clash() : nameExists()
      return plan.put(target, 'entered', enteredRow(given(edit.capabilities), edit.masks, asking))
    case 'split':
    case 'replace': {
      const row = presentRow(target, edit, asking)
      plan.noteRemoval(target, row, 'replaced', asking.nowMs)
      const masks = commonMasks(row.masks, edit.masks ?? row.masks)
      return plan.put(target, 'replaced', enteredRow(given(edit.capabilities), masks, asking), {
        isSplit: edit.kind === 'split',
      })
    }
    case 'remove':
      plan.noteRemoval(target, presentRow(target, edit, asking), 'removed', asking.nowMs)
      return plan.remove(target)
    case 'masks': {
      const row = presentRow(target, edit, asking)
      const masks = masksAfter(row.masks, given(edit.masks), target.location.rights)
      return plan.put(target, 'masks', { ...row, masks, links: undefined })
    }
  }
}

/** @param losesNoHome - whether the change is harmless for a row that leads to the homes. */
function refuseOtherHomes({ location: { view, name } }: Target, losesNoHome: boolean): void {
  if (isOtherHome(view, name) || (!losesNoHome && homeViewBelow(view, name).length > 0)) throw changeOfOtherHomes(name)
}

/** Tells the caller no more than a listing would. */
function planCheck(plan: Plan, { row, location }: Target, { expected, expectedObject }: Edit): void {
  needColumn(location.rights)
  const isKnown =
    row.value !== undefined && mayKnowOf(row.value.masks, location.rights) && !isOtherHome(location.view, location.name)
  if (expected !== (isKnown ? row.version : undefined)) throw clash()
  if (isKnown) checkObject(row.value, expectedObject)
  plan.require(row.condition)
}

function checkObject({ capabilities }: DirectoryRow, expected: number | undefined): void {
  if (expected !== undefined && !capabilities.some((each) => Capability.partsOf(each).object === expected))
    throw clash()
}

/** @param overwrites - true if a file may replace a file. @throws CardumenError as `planEdit`. */
export function planMove(plan: Plan, source: Target, target: Target, asking: Asking, overwrites: boolean): void {
  needRight(source.location.rights, 'modify', asking.operation)
  needRight(target.location.rights, 'modify', asking.operation)
  refuseOtherHomes(source, false)
  const { value: row } = source.row
  if (row === undefined || !mayKnowOf(row.masks, source.location.rights)) throw absent()
  const granted = grantedBy(row.masks, source.location.rights)
  if (granted === 0) throw hidden()
  // The directory would be reachable only through itself, and could never be found again.
  if (target.location.conditions.some(({ key }) => key === source.row.key))
    throw new CardumenError('option-invalid', 'A directory cannot be moved into itself.')
  const { value: old } = target.row
  if (
    old !== undefined &&
    !(overwrites && isFile(row) && isFile(old) && grantedBy(old.masks, target.location.rights) !== 0)
  )
    throw nameExists()
  const capabilities = row.capabilities.map((capability) => narrowed(capability, granted))
  plan.remove(source)
  planEdit(plan, target, { kind: old === undefined ? 'enter' : 'replace', capabilities, masks: row.masks }, asking)
}

/** The new row has the masks of the original, so no column gains a right. @throws CardumenError as `planEdit`. */
export function planLink(plan: Plan, source: Target, expected: number, target: Target, asking: Asking): void {
  needRight(target.location.rights, 'modify', asking.operation)
  for (const each of [source, target]) refuseOtherHomes(each, false)
  const row = presentRow(source, { kind: 'check', expected }, asking)
  if (!isFile(row)) throw new CardumenError('wrong-kind', 'Only a file of this system can have hard links.')
  if (target.row.value !== undefined) throw nameExists()
  plan.require(source.row.condition)
  plan.put(target, 'entered', row, { original: source.location.name })
}

function isFile({ capabilities }: DirectoryRow): boolean {
  return capabilities.every(mayBeFile)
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

function nameExists(): CardumenError {
  return new CardumenError('name-exists', 'The directory already has a row with this name.')
}

function clash(): CardumenError {
  return new CardumenError('name-clash', 'A row is not in the state that the change expected; nothing was changed.')
}
