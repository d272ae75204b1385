/**
 * Decides which changes are stored together, so that the system has a prefix of what each program wrote.
 *
 * A program may alternate between files, so no order of whole files would do. Instead, a *cut* seals all files of a
 * program at one moment. The cuts are stored in their order, each as a whole.
 *
 * Changes that become a conflict are missing from their file. So they *hold back* what their program does afterwards.
 */
import { isSameProgram, type Sessions } from './interface.ts'
import type { Changes } from './unsaved-changes.ts'
import type { FileInode } from './inodes.ts'

export function isChangedBy(file: FileInode, program: Sessions): boolean {
  return authorsOf(file).some((author) => isSameProgram(author, program))
}

/** Adds the other files of the programs that changed these. A file with several authors joins their programs. */
export function withCompanions(files: readonly FileInode[], pending: readonly FileInode[]): FileInode[] {
  const group = new Set(files)
  const seen = new Set<number>()
  for (const file of group)
    for (const author of authorsOf(file)) {
      if (seen.has(author[0])) continue
      seen.add(author[0])
      for (const other of pending) if (isChangedBy(other, author)) group.add(other)
    }
  return [...group]
}

/** Splits the files into groups that can be stored independently. */
export function groupsOf(pending: readonly FileInode[]): FileInode[][] {
  const groups: FileInode[][] = []
  const left = new Set(pending)
  for (const file of left) {
    const group = withCompanions([file], pending)
    for (const each of group) left.delete(each)
    groups.push(group)
  }
  return groups
}

/** The files whose oldest changes are stored next. They are in the order of their last writes. */
export function nextBatch(group: readonly FileInode[]): FileInode[] {
  const cut = Math.min(...group.map(({ changes }) => changes[0]?.facts.cut ?? Infinity))
  return group
    .filter(({ changes }) => changes[0]?.facts.cut === cut)
    .sort((left, right) => (left.changes[0]?.lastChange ?? 0) - (right.changes[0]?.lastChange ?? 0))
}

/** The changes that the authors of the file's oldest set have made to other files since that set began. */
export function changesAfter(file: FileInode, pending: readonly FileInode[]): Changes[] {
  const { firstChange, facts } = file.changes[0] as Changes
  return pending
    .filter((other) => other !== file && facts.authors?.some((author) => isChangedBy(other, author)))
    .flatMap(({ changes }) => changes.filter(({ lastChange }) => lastChange >= firstChange))
}

function authorsOf({ changes }: FileInode): Sessions[] {
  return changes.flatMap(({ facts }) => facts.authors ?? [])
}
