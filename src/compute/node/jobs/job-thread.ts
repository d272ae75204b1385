/**
 * What a job's thread tells the code that it loads. It is global and holds plain data, because a daemon and the module
 * that it runs may use different copies of the package. The thread's member is joined by the module's copy, whose
 * classes the module uses.
 */
import type { MessagePort } from 'node:worker_threads'
import type { ThreadOwner } from '../../../os/workers/worker-messages.ts'
import type { System } from '../../../system/system.ts'
import type { Clock } from '../../../platform/clock.ts'

export interface JobThread {
  /** Undefined for confined code, which must not get the rights of the member that runs it. */
  readonly owner: ThreadOwner | undefined
  /** Set if the thread executes pinned runs from a bundle: the folder in it that stands for the project. */
  readonly pinnedProject?: string | undefined
  /** Has the thread call `leave` before it ends in an orderly way. */
  onJoining(leave: () => Promise<void>): void
  /** Has the owner execute the runs of this module. */
  onImported(url: string): void
  /** Opens a port to the owner's pager. */
  readonly connectToPager: () => MessagePort
  /** Opens a port to the owner's engine on PostgreSQL, if the owner's release has this level. */
  readonly connectToEngine: (level: number) => MessagePort | undefined
  /** It has the time of the owner's system. */
  readonly clock: Clock
  /** Set by the first copy of the package that the thread's modules import. */
  system?: () => System
}

export const jobThreadKey: unique symbol = Symbol.for('cardumen.job.thread')
export const threadGlobals = globalThis as { [jobThreadKey]?: JobThread }
