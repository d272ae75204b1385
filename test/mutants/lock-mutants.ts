/** Planted bugs of locks and semaphores. */
import type { Mutant, TestedMutant } from './mutant.ts'

export const lockMutants: readonly Mutant[] = [
  {
    name: 'locks-one-unit-too-many',
    breaks: 'One more request holds than there are units.',
    file: 'src/coordination/locks/tickets.ts',
    find: 'taken > units',
    replace: 'taken > units + 1',
    scenarios: ['locks'],
  },
  {
    name: 'locks-count-ignored',
    breaks: 'A request for several units takes only one.',
    file: 'src/coordination/locks/tickets.ts',
    find: 'taken += ticket.count',
    replace: 'taken += 1',
    scenarios: ['locks'],
  },
  {
    name: 'locks-token-repeated',
    breaks: 'Grants without a write share one token.',
    file: 'src/coordination/locks/wait-queue.ts',
    find: 'token + ticket.grants++',
    replace: 'token',
    scenarios: ['locks'],
  },
  {
    name: 'locks-tasks-not-excluded',
    breaks: 'Two tasks of one member hold together.',
    file: 'src/coordination/locks/wait-queue.ts',
    find: 'ticket.owned !== undefined || !this',
    replace: '!this',
    scenarios: ['locks'],
  },
  {
    name: 'locks-queue-jumped',
    breaks: "A request joins its member's ticket although others wait behind it.",
    file: 'src/coordination/locks/wait-queue.ts',
    find: '?.revision ?? 0) > revision)',
    replace: '?.revision ?? 0) > Infinity)',
    scenarios: ['locks'],
  },
  {
    name: 'locks-ticket-without-lease',
    breaks: 'The ticket of a dead member stays.',
    file: 'src/coordination/locks/tickets.ts',
    find: 'lease: this.#member.ownership.leaseId,',
    replace: '',
    scenarios: ['locks'],
  },
  {
    name: 'locks-abandoned-ticket-stays',
    breaks: 'A request that gives up leaves its ticket in the engine.',
    file: 'src/coordination/locks/wait-queue.ts',
    find: 'await this.#options.writer.delete(',
    replace: 'if (ticket.grants > 0) await this.#options.writer.delete(',
    scenarios: ['locks'],
  },
  {
    name: 'locks-newest-first',
    breaks: 'A new ticket goes to the front of the queue.',
    file: 'src/coordination/locks/shard-view.ts',
    find: 'queue.findLastIndex(({ token }) => token <= ticket.token) + 1',
    replace: '0',
    scenarios: ['locks'],
  },
  {
    name: 'locks-listing-keeps-old-tickets',
    breaks: 'Tickets that left while the watch was broken stay in the view.',
    file: 'src/coordination/locks/shard-view.ts',
    find: 'this.#queues.clear()',
    replace: '',
    scenarios: ['locks'],
  },
]

/** Fewer than one seed in 400 finds this one. */
export const testedLockMutants: readonly TestedMutant[] = [
  {
    name: 'locks-used-before-acknowledged',
    breaks: 'A ticket holds while its write may still be repeated.',
    file: 'src/coordination/locks/wait-queue.ts',
    find: 'ticket === undefined || !this.#isInView(ticket)',
    replace: 'ticket === undefined',
    test: { file: 'src/coordination/locks/locks.test.ts', title: 'a write whose answer was lost' },
  },
]
