/** Planted bugs in the rules of a mount. */
import type { Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'mount-overwrites-other-writer',
    breaks: 'A new text replaces the one that another mount has stored meanwhile, without a conflict.',
    file: 'src/files/mount/merged-versions.ts',
    find: "if (isMerged && !(await this.#canMerge(changes, known, latest))) return conflict('clash')",
    replace: '',
  },
  {
    name: 'mount-stores-file-alone',
    breaks: 'A file is stored without the earlier writes of its program to other files.',
    file: 'src/files/mount/write-order.ts',
    find: 'for (const other of pending) if (isChangedBy(other, author)) group.add(other)',
    replace: '',
  },
  {
    name: 'mount-forgets-holder',
    breaks: 'What was written under a lock is stored after the lock was lost.',
    file: 'src/files/mount/write-back.ts',
    find: '(isGuarded || this.#options.isSupervised)',
    replace: 'this.#options.isSupervised',
  },
  {
    name: 'mount-repeats-append',
    breaks: 'An append whose answer was lost is stored again.',
    file: 'src/files/mount/attempts.ts',
    find: 'if (latest !== undefined && includes(latest, stamp)) return latest',
    replace: '',
  },
  {
    name: 'mount-recovers-out-of-order',
    breaks: 'After a kill, the journals of a file are stored in the order in which they are found.',
    file: 'src/files/mount/spool.ts',
    find: 'found.sort((left, right) => left.facts.stamp[1] - right.facts.stamp[1])',
    replace: '',
  },
  {
    name: 'mount-releases-before-storing',
    breaks: 'A lock is released before the writes under it are stored.',
    file: 'src/files/mount/file-locks.ts',
    find: 'if (table.units === allUnits) await this.#options.beforeRelease()',
    replace: '',
  },
  {
    name: 'mount-commit-unfenced',
    breaks: 'The directory commits a change that was on its way when its mount lost the lock.',
    file: 'src/core/naming/directory/mount-fences.ts',
    find: 'return [condition]',
    replace: 'return []',
  },
  {
    name: 'mount-lists-revoked-folder',
    breaks: 'A mount goes on listing a folder from memory after its revocation.',
    file: 'src/core/naming/directory/server.ts',
    find: 'afterRevocation: (object) => this.#parts.leases.recallDirectory(object),',
    replace: '',
  },
  {
    name: 'mount-keeps-folder-time',
    breaks: 'Setting the time of a folder does not reach the other mounts.',
    file: 'src/core/naming/directory/mount-changes.ts',
    find: 'this.#leases.recallDirectory(folder, caller),',
    replace: '',
  },
  {
    name: 'mount-recheck-keeps-file',
    breaks: 'A recheck confirms a file whose record has changed, or whose capability is revoked.',
    file: 'src/files/storage/seen-files.ts',
    find: 'await renewed(stat, ownKey)',
    replace: 'stat',
  },
]

export const mountMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['mount'] }))
