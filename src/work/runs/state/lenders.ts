/**
 * Whose slot a run shares in a queue with `keepSlot`. Without that, a job would keep the slot that its child needs.
 *
 * A child inherits the *lenders* of its parent: for each queue, the nearest ancestor that keeps a slot there. The store
 * gets the one for the child's own queue, and ignores it once that has ended. `../claim/slot-lending.ts` covers the
 * children that got no such link at their start.
 */
import { type Lender, queueOf, type RunRow, type StoredRun } from './rows.ts'

type Run = Pick<StoredRun, 'key' | 'row'>

/** The parent counts unless another is named, since it may begin to keep a slot later. */
export function lenderOf(row: RunRow): string | undefined {
  const queue = queueOf(row)
  if (queue === undefined) return undefined
  return row.lenders?.find((lender) => lender.queue === queue)?.key ?? row.parent?.key
}

/** The lenders of a child of this run. Undefined if there is none, as wherever `keepSlot` is not in use. */
export function lendersBelow({ key, row }: Run, childKey: string): readonly Lender[] | undefined {
  const queue = row.keepsSlot === true ? queueOf(row) : undefined
  const lenders = queue === undefined ? row.lenders : withLenders(row, [{ queue, key }])
  // The child may reuse the key of an ancestor that has ended.
  return lenders?.filter((lender) => lender.key !== childKey)
}

/** The run's lenders, after these have replaced those of their queues. */
export function withLenders({ lenders = [] }: RunRow, added: readonly Lender[]): readonly Lender[] {
  return [...lenders.filter(({ queue }) => !added.some((each) => each.queue === queue)), ...added]
}

/** An owner would be fenced by the write. A run that keeps a slot needs no other. */
export function canBorrow({ row, isSetAside }: StoredRun): boolean {
  return (row.state.kind === 'ready' || row.state.kind === 'waiting') && row.keepsSlot !== true && isSetAside !== true
}
