/** `cardumen work locks` and `cardumen work leaders`: who holds what, and who waits. They read the engine, and ask no holder. */
import { memberOf } from '../../base/identifiers.ts'
import type { ListedQueue, Ticket } from '../../coordination/locks/client.ts'
import { argument, defineCommand, option, type OptionsOf } from '../shell/command.ts'
import { byPath } from '../shell/printed-facts.ts'
import { joinExisting } from '../shell/joined.ts'
import { checkedPath } from '../../admin/path-text.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print } from '../shell/terminal.ts'
import { duration } from '../../admin/units.ts'

type Options = OptionsOf<typeof inputs>

const inputs = [
  argument('[path]', 'show this one, with every member that holds it or waits'),
  option('--prefix <path>', 'only those whose path begins like this'),
  option('--member <name>', 'only those that this member holds or waits for'),
  option('--json', 'print JSON, one line per path'),
]

export const locksCommand = defineCommand({
  name: 'locks',
  summary: 'show who holds locks and semaphores, and who waits',
  description:
    'Lists the locks and semaphores in use.\nRequests of one member for a lock can share one entry, and a member keeps a released lock for about a second if no other asks.\nTo free a lock, stop the member that holds it.',
  inputs,
  examples: [
    ['cardumen work locks', 'all that are held'],
    ['cardumen work locks /locks/invoices', 'its holder and its waiters, in order'],
    ['cardumen work locks --member m1 --json', 'for a script'],
  ],
  run: (options, path?: string) =>
    show(
      options,
      path,
      ['lock', 'semaphore'],
      [
        pathColumn,
        { title: 'KIND', cell: ({ kind }) => kind },
        { title: 'UNITS', align: 'right', cell: ({ units }) => String(units) },
        ...holderColumns('HOLDERS'),
      ],
    ),
})

export const leadersCommand = defineCommand({
  name: 'leaders',
  summary: 'show leaders and candidates',
  description:
    'Lists the paths that have a leader. To replace one, start a candidate with a higher priority, or stop its member.',
  inputs,
  examples: [
    ['cardumen work leaders', 'all leaders'],
    ['cardumen work leaders /leaders/reports', 'its leader and its candidates, in order'],
  ],
  run: (options, path?: string) => show(options, path, ['leader'], [pathColumn, ...holderColumns('LEADER')]),
})

async function show(
  options: Options,
  path: string | undefined,
  kinds: readonly ListedQueue['kind'][],
  columns: readonly Column<ListedQueue>[],
): Promise<void> {
  const { member, prefix = '/' } = options
  for (const each of [path ?? '/', prefix]) checkedPath(each)
  await using system = await joinExisting(options)
  const { listQueues } = await import('../../coordination/locks/client.ts')
  const resource = path === undefined ? undefined : await system.internals.resources.existing(path, kinds)
  const all = await listQueues(system.internals.member.engine)
  const queues = all
    .filter(({ id, kind }) => (resource === undefined ? kinds.includes(kind) : id === resource.id))
    .filter((queue) => queue.path.startsWith(prefix))
    .filter(({ tickets }) => member === undefined || tickets.some(({ address }) => memberOf(address) === member))
    .sort(byPath)
  const [first] = queues
  if (options.json === true) for (const queue of queues) print(JSON.stringify(factsOf(queue)))
  else if (first === undefined) note(`Found no ${kinds.join(' or ')} in use.`)
  else print(resource === undefined ? tableOf(columns, queues) : tableOf(ticketColumns(first), first.tickets))
}

function factsOf(queue: ListedQueue): object {
  const { path, kind, units, tickets } = queue
  const entryOf = ({ address, count, priority, sinceMs, token, isHolding }: Ticket): object => ({
    member: memberOf(address),
    ...(kind === 'leader' ? { priority } : { count }),
    askedAt: new Date(sinceMs).toISOString(),
    ...(isHolding && { token }),
  })
  const holders = holdersOf(queue).map(entryOf)
  return { path, kind, units, holders, waiters: tickets.slice(holders.length).map(entryOf) }
}

function holdersOf({ tickets }: ListedQueue): readonly Ticket[] {
  return tickets.filter(({ isHolding }) => isHolding)
}

const pathColumn: Column<ListedQueue> = { title: 'PATH', cell: ({ path }) => path }

function holderColumns(title: string): readonly Column<ListedQueue>[] {
  return [
    { title, cell: (queue) => [...new Set(holdersOf(queue).map(({ address }) => memberOf(address)))].join() },
    { title: 'WAITING', align: 'right', cell: (queue) => String(queue.tickets.length - holdersOf(queue).length) },
  ]
}

function ticketColumns({ kind }: ListedQueue): readonly Column<Ticket>[] {
  const isLeader = kind === 'leader'
  const holding = isLeader ? 'leads' : 'holds'
  return [
    { title: 'MEMBER', cell: ({ address }) => memberOf(address) },
    { title: 'STATE', cell: ({ isHolding }) => (isHolding ? holding : 'waits') },
    {
      title: isLeader ? 'PRIORITY' : 'COUNT',
      align: 'right',
      cell: ({ priority, count }) => String(isLeader ? priority : count),
    },
    {
      title: 'TOKEN',
      align: 'right',
      isWhole: true,
      cell: ({ isHolding, token }) => (isHolding ? String(token) : '-'),
    },
    { title: 'ASKED', cell: ({ sinceMs }) => `${duration(Date.now() - sinceMs)} ago` },
  ]
}
