/**
 * The sessions of a queue's owner with its workers, in which it hands out jobs without a write.
 *
 * A session's row says only that its worker may have jobs. The worker deletes it when the session is closed and each of
 * those jobs has ended, is claimed or is given back. So a new owner closes the sessions that it finds, and knows all that
 * counts for the limits once their rows are gone.
 */
import type { Address, Revision } from '../../../base/identifiers.ts'
import type { Entry, WatchBatch } from '../../../platform/engine.ts'
import type { Channels } from '../runs/client.ts'
import type { Order } from '../runs/state/interface.ts'
import { isSessionKey, runnerOfMark } from '../runs/state/queue-rows.ts'

/** A session without jobs is closed after this long. The next job then waits for one more commit. */
const idleMsMax = 15_000

/** What the owner knows of the slots of a worker with a concurrency. Other queues may have filled them since. */
export interface Room {
  free: number
  /** `asked`: the worker will report its next free slots. `reserved`: it has, and waits for the answer. */
  state: 'guessed' | 'asked' | 'reserved'
}

export interface Session {
  readonly runner: Address
  readonly revision: Revision
  /** The room for each module. */
  readonly rooms: Map<string, Room>
  /** `inherited`: the owner does not know its jobs. `blocked`: it does, and the worker will begin no more of them. */
  state: 'open' | 'closing' | 'inherited' | 'blocked' | 'lost'
  usedAtMs: number
}

export class Sessions {
  readonly byRunner = new Map<Address, Session>()
  readonly #id: string
  readonly #channels: Channels

  constructor(id: string, channels: Channels) {
    this.#id = id
    this.#channels = channels
  }

  get isAnyInherited(): boolean {
    return [...this.byRunner.values()].some(({ state }) => state === 'inherited')
  }

  add({ key, revision }: Pick<Entry, 'key' | 'revision'>, state: 'open' | 'inherited', usedAtMs: number): void {
    const session = { runner: runnerOfMark(key), revision, rooms: new Map(), state, usedAtMs }
    this.byRunner.set(session.runner, session)
    if (state === 'inherited') this.send(session, { kind: 'close' })
  }

  /** Returns the sessions that have ended. */
  onChanges({ revision, changes }: WatchBatch): Session[] {
    return changes.flatMap(({ kind, key }) => {
      const session = kind === 'delete' && isSessionKey(key) ? this.byRunner.get(runnerOfMark(key)) : undefined
      return session !== undefined && session.revision < revision && this.byRunner.delete(session.runner) ? session : []
    })
  }

  send({ runner, revision }: Session, order: Order): void {
    this.#channels.send(runner, { to: 'worker', queue: this.#id, session: revision, ...order })
  }

  /** Answers the workers that have reserved slots, and asks those without any for their next. */
  askForSlots(): void {
    for (const session of this.byRunner.values())
      for (const [module, room] of session.rooms) {
        const needsSlots = room.free <= 0
        if (room.state === 'asked' || (room.state === 'guessed' && !needsSlots)) continue
        room.state = needsSlots ? 'asked' : 'guessed'
        this.send(session, { kind: 'answer', module, needsSlots })
      }
  }

  close(session: Session): void {
    if (session.state !== 'open') return
    session.state = 'closing'
    this.send(session, { kind: 'close' })
  }

  closeAll(): void {
    for (const session of this.byRunner.values()) this.close(session)
  }

  /** Returns the time at which to call it again. A session that waits for slots would lose its turn, and stays open. */
  closeIdle(nowMs: number): number {
    let nextMs = Infinity
    for (const session of this.byRunner.values()) {
      if (session.state !== 'open' || [...session.rooms.values()].some(({ state }) => state === 'asked')) continue
      if (session.usedAtMs + idleMsMax <= nowMs) this.close(session)
      else nextMs = Math.min(nextMs, session.usedAtMs + idleMsMax)
    }
    return nextMs
  }
}
