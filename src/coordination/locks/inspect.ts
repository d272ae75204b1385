/** What tools may read of locks, semaphores and leaders: their tickets. */
import type { RowTable } from '../../core/store/row-formats.ts'
import { readTicket, shardOf, ticketPrefix } from './tickets.ts'

export { type ListedQueue, queuesOf } from './tickets.ts'

/** The tickets of one lock, or without an id those of all. */
export function ticketTable(id?: string): RowTable<ReturnType<typeof readTicket>> {
  return { prefix: id === undefined ? ticketPrefix : `${shardOf(id)}${id}/`, read: readTicket }
}
