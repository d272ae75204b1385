/** Planted bugs of modules that move; `mutant.ts` explains the fields. */
import type { Mutant } from './mutant.ts'

export const moveMutants: readonly Mutant[] = [
  {
    name: 'moves-late-starts-stay-behind',
    breaks: 'A run that is started under the former name gets the former code.',
    file: 'src/work/runs/code/own-code.ts',
    find: 'current.set(former, name)',
    replace: '',
    scenarios: ['moves'],
  },
  {
    name: 'moves-key-taken-by-former-name',
    breaks: 'A start that is repeated under the other name does not find its run.',
    file: 'src/work/runs/create/run-creation.ts',
    find: 'await underNameOf(member.engine, existing, call)',
    replace: 'call',
    scenarios: ['moves'],
  },
]
