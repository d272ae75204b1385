/** Tells the supervisor of a detached program that its files wait for the end of an outage. */
import { EventEmitter } from 'node:events'

/** Emits why a detached program of this process waits for its files. The event's name is the program's pid. */
export const programDelays: EventEmitter<Record<string, [reason: string]>> = new EventEmitter()
