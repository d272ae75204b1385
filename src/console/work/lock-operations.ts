/** Locks, semaphores and leaders for the view Work. It reads their tickets, and asks no holder. */
import { memberOf } from '../../base/identifiers.ts'
import type { Engine } from '../../platform/engine.ts'
import { type ListedQueue, queuesOf, ticketTable } from '../../coordination/locks/inspect.ts'
import { type ConsoleContext, query } from '../console-operation.ts'
import { pageOf, rowsPerPage, scan, type Scanned } from './list-bounds.ts'
import { listInput, pathInput, type ResourceFinder, withPrefix } from './resources.ts'

const ticketsInListMax = 8

export function lockOperations({ system }: ConsoleContext, resources: ResourceFinder) {
  const { engine } = system.internals.member
  return {
    /** The locks with the most waiters come first. */
    workLocks: query(listInput, async ({ prefix, member, page }) => {
      const { rows: locks, isCut } = withPrefix(await scanLocks(engine), prefix)
      const rows = locks
        .filter((lock) => member === undefined || lock.tickets.some(({ address }) => memberOf(address) === member))
        .map((lock) => shown(lock, ticketsInListMax))
      return pageOf({ rows: rows.sort((left, right) => right.waiting - left.waiting), isCut }, page)
    }),
    workLock: query(pathInput, async ({ path }) => {
      const resource = await resources.at(path, ['lock', 'semaphore', 'leader'])
      if (resource === undefined) return null
      const { id } = resource
      const { rows, isCut } = await scan(engine, ticketTable(id))
      const [lock = { id, kind: resource.kind as ListedQueue['kind'], units: 0, tickets: [] }] = queuesOf(rows)
      return { ...shown({ ...lock, path }, rowsPerPage), isCut }
    }),
  }
}

export async function scanLocks(engine: Engine): Promise<Scanned<ListedQueue>> {
  const { rows: tickets, isCut } = await scan(engine, ticketTable())
  // With only some of its tickets, the last lock could show a waiter as its holder.
  return { rows: queuesOf(tickets).filter(({ id }) => !isCut || id !== tickets.at(-1)?.id), isCut }
}

function shown({ tickets, ...lock }: ListedQueue, ticketsMax: number) {
  const some = (areHolding: boolean) =>
    tickets
      .filter(({ isHolding }) => isHolding === areHolding)
      .slice(0, ticketsMax)
      .map(({ address, count, priority, token, sinceMs, isHolding }) => ({
        ...{ count, priority, token, isHolding },
        member: memberOf(address),
        forMs: Math.max(0, Date.now() - sinceMs),
      }))
  const holding = tickets.filter(({ isHolding }) => isHolding).length
  return { ...lock, holding, waiting: tickets.length - holding, holders: some(true), waiters: some(false) }
}
