/**
 * Hard links: several names of one directory that stay one file.
 *
 * Linked rows are equal, and each lists all of the names. A change of one is a change of all, unless it only takes that
 * name away: by a removal, a move, or a move of another file onto it. Since every change rewrites all of the rows, the
 * condition on one guards the others, and they need not be read.
 *
 * A name cannot take its file into another directory, since mounts would still take it for one of the links. `Files.move`
 * answers that refusal by splitting the name off.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { mayBeFile } from '../file-objects.ts'
import { linksMax } from './interface.ts'
import { type DirectoryRow, haveSameObjects } from './rows.ts'

export interface RowWrite {
  readonly directory: number
  readonly name: string
  readonly before: DirectoryRow | undefined
  readonly after: DirectoryRow | undefined
  /** Set for a new link: the name of the original, whose row is `after`. */
  readonly original?: string
  /** Set if the name leaves its links, whatever it gets. */
  readonly isSplit?: boolean
}

export interface LinkedRow extends RowWrite {
  readonly after: DirectoryRow
}

interface Group {
  readonly directory: number
  readonly before: DirectoryRow
  readonly names: Set<string>
  after?: DirectoryRow
}

/**
 * Returns the rows of the linked files that these writes concern, as the transaction must leave them.
 * @throws CardumenError `operation-unsupported`, `option-invalid`, `too-large`.
 */
export function linkedRowsAfter(writes: readonly RowWrite[], nowMs: number): LinkedRow[] {
  if (!writes.some(({ before, original }) => before?.links !== undefined || original !== undefined)) return []
  const groups = new Map<string, Group>()
  const groupOf = (directory: number, name: string, before: DirectoryRow): Group => {
    const { links = [name] } = before
    const key = `${directory}/${links[0]}`
    if (!groups.has(key)) groups.set(key, { directory, before, names: new Set(links) })
    return groups.get(key) as Group
  }
  const sourceOf = (write: RowWrite): RowWrite | undefined =>
    writes.find((other) => haveSameObjects(other.before, write.after) && !haveSameObjects(other.before, other.after))
  const isLeaving = (write: RowWrite): boolean =>
    write.after?.capabilities.every(mayBeFile) !== true || write.isSplit === true || sourceOf(write) !== undefined

  for (const write of writes) {
    if (write.before?.links === undefined) continue
    const group = groupOf(write.directory, write.name, write.before)
    if (isLeaving(write)) group.names.delete(write.name)
    else change(group, write.after as DirectoryRow)
  }
  for (const write of writes) {
    const { directory, name, after, original } = write
    if (after === undefined) continue
    if (original !== undefined) groupOf(directory, original, after).names.add(name)
    const source = sourceOf(write)
    if (source?.before?.links === undefined || !isLeaving(source)) continue
    if (source.directory !== directory) throw leavesFolder(source.name)
    const group = groupOf(directory, source.name, source.before)
    group.names.add(name)
    group.after ??= after
  }
  return [...groups.values()].flatMap((group) => rowsOf(group, nowMs))
}

function change(group: Group, after: DirectoryRow): void {
  if (group.after !== undefined)
    throw new CardumenError('option-invalid', 'One transaction can change a file by only one of its hard links.')
  group.after = after
}

function rowsOf({ directory, names, before, after }: Group, nowMs: number): LinkedRow[] {
  if (names.size > linksMax) throw new CardumenError('too-large', `A file can have at most ${linksMax} hard links.`)
  const row = { ...(after ?? { ...before, enteredMs: nowMs }), links: names.size > 1 ? [...names].sort() : undefined }
  return Array.from(names, (name) => ({ directory, name, before, after: row }))
}

function leavesFolder(name: string): CardumenError {
  return new CardumenError('operation-unsupported', `${name} has hard links, so it cannot move to another folder.`, {
    hint: 'Use files.move, which makes it a file of its own.',
  })
}
