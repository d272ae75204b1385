/** Changes to mounted files that did not become the next version. */
import { isJournalOf, overdueIn } from '../../files/node/mount/spool-folder.ts'
import { shellWord } from '../../os/command-word.ts'
import { fileNamesIn, rowNameOf } from '../../files/storage/inspect.ts'
import { spoolRootOf } from '../../files/mount/client.ts'
import type { System } from '../../system/system.ts'
import { type Problem, problem } from './system-problem.ts'

const otherRootAdvice =
  'Their mount had another root. On this machine, run "cardumen shell --root FOLDER -c true" with that root.'

/** Needs no engine, and sees only this machine. */
export function spoolProblems(stateFolder: string, system?: System): Problem[] {
  const overdue = overdueIn(stateFolder, Date.now()).sort((left, right) => left.sinceMs - right.sinceMs)
  const count = new Set(overdue.map(({ path }) => path)).size
  return overdue.slice(0, 1).map(({ path, sinceMs, why, journal }) =>
    problem('files-unstored', {
      subject: path,
      count,
      sinceMs,
      why: `The changes to ${path} wait in ${journal}. ${why}`,
      ...(system === undefined || isJournalOf(journal, spoolRootOf(system.directory.capability))
        ? { commands: ['cardumen shell -c true'] }
        : { next: otherRootAdvice }),
    }),
  )
}

export async function conflictProblems(system: System): Promise<Problem[]> {
  const { remainingConflicts } = await import('../../files/storage/client.ts')
  const { isInOtherHome } = await import('../../core/naming/directory/client.ts')
  const all = await remainingConflicts(system.internals.member, system.files.withoutHashing())
  const named = all.filter(({ path }) => !isInOtherHome(system.directory.capability, fileNamesIn(path).map(rowNameOf)))
  return named.map(({ original, path, atMs, why }) =>
    problem('files-conflict', {
      subject: original,
      sinceMs: atMs,
      why: why === undefined ? `The version that came second is ${path}.` : `${why} The changes are in ${path}.`,
      commands: [`cardumen cat ${shellWord(path)}`, `cardumen rm ${shellWord(path)}`],
    }),
  )
}
