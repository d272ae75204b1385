/**
 * Lets a child run borrow the concurrency slot of an ancestor. In a queue with `keepSlot`, a job keeps its slot while
 * it waits. If it waited for a child in the same queue, it could be occupying the very slot that the child needs.
 *
 * So each child's row lists its *lenders*: for each queue, the nearest ancestor that keeps a slot there. The child
 * inherits the list when it is started. The run store is told the lender for the child's own queue, and lets a worker
 * claim the child under that slot until the lender ends. `../claim/slot-lending.ts` finds the children that got no
 * lender at their start.
 */
import { type Lender, queueOf, type RunRow, type StoredRun } from './rows.ts'

type Run = Pick<StoredRun, 'key' | 'row'>

/** The key of the run's lender in its own queue. The default is the parent, which may begin to keep a slot later. */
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

/**
 * Whether a lender may be written into the run's row. Not while it is running, since its worker would lose the run
 * through that write. A run that keeps a slot of its own needs no lender. `isSetAside` means that the store still
 * counts the run as stopped, because its row was once unreadable.
 */
export function canBorrow({ row, isSetAside }: StoredRun): boolean {
  return (row.state.kind === 'ready' || row.state.kind === 'waiting') && row.keepsSlot !== true && isSetAside !== true
}
