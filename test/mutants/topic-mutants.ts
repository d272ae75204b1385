/** Planted bugs in topics. */
import type { Mutant } from './mutant.ts'

const cursor = 'src/coordination/topics/cursor.ts'
const appender = 'src/coordination/topics/appender.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'topics-write-unconditional',
    breaks: 'Two publishers give their messages the same numbers.',
    file: 'src/coordination/topics/shared-row.ts',
    find: "{ kind: 'revision', key, equals: row.revision }",
    replace: "{ kind: 'present', key }",
  },
  {
    name: 'topics-doubt-appends-again',
    breaks: 'A commit whose answer was lost is appended a second time.',
    file: appender,
    find: '.token === token',
    replace: ".token === ''",
  },
  {
    name: 'topics-doubt-takes-any-segment',
    breaks: "A publisher in doubt takes another's commit for its own.",
    file: appender,
    find: '.token === token',
    replace: ".token !== ''",
  },
  {
    name: 'topics-id-ignored',
    breaks: 'A message is stored again although its id is known.',
    file: appender,
    find: 'rows[index] === undefined',
    replace: 'true',
  },
  {
    name: 'topics-acknowledged-on-delivery',
    breaks: 'A message is acknowledged before the loop has handled it.',
    file: 'src/coordination/topics/consumer.ts',
    find: 'this.#running = number',
    replace: 'this.#acknowledged.push(number)',
  },
  {
    name: 'topics-key-shared',
    breaks: 'Two consumers get messages of one key at the same time.',
    file: cursor,
    find: 'if (held.has(number)) blocked.add(lane)',
    replace: 'void [number, lane]',
  },
  {
    name: 'topics-retry-overtaken',
    breaks: 'Later messages of a key overtake one that waits for its next attempt.',
    file: cursor,
    find: 'else blocked.add(lane)',
    replace: '',
  },
  {
    name: 'topics-dead-consumer-keeps-batch',
    breaks: 'The messages of a dead consumer are never delivered again.',
    file: 'src/coordination/topics/feed.ts',
    find: 'else takeBack(cursor, hold, nowMs)',
    replace: '',
  },
  {
    name: 'topics-expiry-untold',
    breaks: 'Retention removes unacknowledged messages, and their consumer is not told.',
    file: 'src/coordination/topics/feed.ts',
    find: 'cursor.expiredReported = this.#expiredReportedOf(cursor)',
    replace: 'cursor.expiredReported = cursor.expired',
  },
  {
    name: 'topics-backlog-stops-all',
    breaks: 'The backlog of one key stops the other keys.',
    file: cursor,
    find: 'if (backlog.length < backlogMin) continue',
    replace: 'continue',
  },
  {
    name: 'topics-backlog-end-lost',
    breaks: 'Messages that join a parked backlog are never delivered.',
    file: cursor,
    find: 'parked.last = number',
    replace: '',
  },
  {
    name: 'topics-failed-page-lost',
    breaks: 'Failed messages that leave the cursor are not stored.',
    file: 'src/coordination/topics/feed.ts',
    find: 'also: pages.operations',
    replace: 'also: []',
  },
  {
    name: 'topics-standstill-unexplained',
    breaks: 'A subscription without a consumer does not say why it stands still.',
    file: 'src/coordination/topics/description.ts',
    find: 'cursor.holds.length === 0 &&',
    replace: 'false &&',
  },
]

export const topicMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['topics'] }))
