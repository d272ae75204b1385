/** Planted bugs in leadership, and in the ownership and the resources that it rests on. */
import type { Mutant } from './mutant.ts'

const leaders = 'src/coordination/leaders/client.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'leaders-lapse-unnoticed',
    breaks: 'The signals of an owner that cannot renew its lease do not abort.',
    file: 'src/kernel/member.ts',
    find: 'this.ownership.onLapsed()',
    replace: '',
  },
  {
    name: 'leaders-new-name-new-queue',
    breaks: 'A name that is removed and created again has a second leader.',
    file: 'src/core/naming/resources/creation.ts',
    find: 'toUtf8(text)',
    replace: 'toUtf8(text + crypto.randomBytes(4).toHex())',
  },
  {
    name: 'leaders-released-before-work-ends',
    breaks: 'The next leader starts while the work of the last one is still stopping.',
    file: leaders,
    find: 'const { signal } = term',
    replace: 'const { signal } = term; whenAborted(signal, () => hold.release())',
  },
  {
    name: 'leaders-never-make-way',
    breaks: 'A leader ignores a candidate with a higher priority.',
    file: leaders,
    find: 'leaderOf(tickets) === undefined',
    replace: 'false',
  },
  {
    name: 'leaders-stand-once',
    breaks: 'A leader whose term was cut short does not stand again.',
    file: leaders,
    find: 'signal.aborted ? undefined : { result }',
    replace: '{ result }',
  },
]

export const leaderMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['leaders'] }))
