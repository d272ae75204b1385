/**
 * What the virtual engine needs from its world: virtual time and the lives of the members.
 *
 * These are only interfaces, so the engine can be tested without a world.
 */
import type { Timeline } from '../time/timeline.ts'

export type EngineTime = Pick<Timeline, 'nowMs' | 'after'>

/** One life of a member, as the engine sees it. */
export interface EngineClient {
  readonly name: string
  /**
   * Runs a function on the member as soon as it can. Functions run in the order of the calls. They wait while the
   * member is paused and are dropped when its life ends.
   */
  deliver(run: () => void): void
  /** Whether the process exists, running or paused. */
  isLive(): boolean
  /** Whether the process is paused, which also stops the thread that renews its leases. */
  isStopped(): boolean
  /** The clock by which the member decides whether its leases are still valid. */
  monotonicNow(): number
}

/** Reports an event for the trace. `client` is empty if no client caused it. */
export type EngineEvents = (type: string, detail: object, client: string) => void
