/** Planted bugs in how a system joins again after it has lost its lease. */
import type { Mutant } from './mutant.ts'

const memberships = 'src/system/memberships.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'rejoining-servers-forgotten',
    breaks: 'A member that has joined again serves nothing.',
    file: memberships,
    find: 'this.rejoined.tell(former)',
    replace: '',
  },
  {
    name: 'rejoining-clients-stay-behind',
    breaks: 'A client keeps calling through the member that has ended.',
    file: memberships,
    find: 'made = make(this.#current)',
    replace: '',
  },
  {
    name: 'rejoining-new-capabilities',
    breaks: 'A service that resumes refuses the capabilities that it has given out.',
    file: 'src/kernel/ports/hosting.ts',
    find: 'this.#servingOf(of, handlers, service.identity, options)',
    replace: 'this.#servingOf(of, handlers, await this.#identityOf(options), options)',
  },
  {
    name: 'rejoining-reader-starts-over',
    breaks: 'A reader of a topic forgets its position.',
    file: 'src/coordination/topics/topic-reader.ts',
    find: 'parts.onPosition?.(number)',
    replace: '',
  },
]

export const rejoiningMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['rejoining'] }))
