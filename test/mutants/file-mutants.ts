/** Planted bugs in the copies of files. */
import type { Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'files-drop-unverified',
    breaks: 'A surplus copy is dropped although the copy that stays is damaged.',
    file: 'src/files/storage/copies/repair.ts',
    find: 'for (const host of keepers) if (!(await this.#fetch(host, wanted))) return',
    replace: '',
  },
  {
    name: 'files-first-wish-counts',
    breaks: 'Equal files get the copies that the first of them asks for, not the most.',
    file: 'src/files/storage/copies/repair.ts',
    find: 'wanted.copies > (byDigest.get(wanted.digest)?.copies ?? 0)',
    replace: 'wanted.copies > 0 && !byDigest.has(wanted.digest)',
  },
]

export const fileMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['files'] }))
