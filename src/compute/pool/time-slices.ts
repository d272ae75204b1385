/**
 * Lets gangs share cores by Ousterhout's matrix, as in `src/lab/co-scheduling/`. A gang has the same row on all its hosts.
 *
 * No message announces a slice. Each supervisor works out the running gangs from the reservations and the system's
 * clock, and stops or continues its own ranks. If it dies or is paused, `src/os/tree-waker.ts` leaves none stopped.
 */
import { reportAs } from '../../base/background-errors.ts'
import { coalesced } from '../../base/coalesced.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import type { Member } from '../../kernel/member.ts'
import type { Cancel } from '../../platform/clock.ts'
import type { RemoteProgram } from '../client.ts'
import { readLedger, removeAbandoned, type Reservation } from './reservations.ts'
import { usedOn } from './allocate-hosts.ts'

const sliceMs = 250
const slicesPerCleanup = 20

type Suspendable = Pick<RemoteProgram, 'suspend' | 'resume'>

/** The rows take turns. A gang of another row runs too if there are idle cores for all its ranks. */
export function stoppedIn(slice: number, reservations: readonly Reservation[]): Reservation[] {
  const rows = [...new Set(reservations.flatMap(({ row }) => row ?? []))].toSorted((left, right) => left - right)
  const turn = slice % rows.length
  const running = reservations.filter(({ row }) => row === undefined || row === rows[turn])
  for (const row of [...rows.slice(turn + 1), ...rows.slice(0, turn)])
    for (const gang of reservations.filter((each) => each.row === row))
      if (gang.shares.every(({ host, hostCores }) => usedOn(host, 'cores', [...running, gang]) <= hostCores))
        running.push(gang)
  return reservations.filter((each) => !running.includes(each))
}

/** The sliced ranks of one daemon. Without any, it has no timer and reads nothing. */
export class TimeSlices {
  readonly #member: Member
  readonly #ranks = new Map<string, { readonly program: Suspendable; isStopped: boolean }>()
  /** Read during one slice for the next. While the engine is away, the turns continue as they were. */
  #reservations: readonly Reservation[] = []
  readonly #read: () => Promise<unknown>
  readonly #cleanUp: () => Promise<unknown>
  #cancel: Cancel | undefined

  constructor(member: Member) {
    this.#member = member
    const onError = reportAs(member, 'read the reservations of gangs', anyOutage)
    this.#read = coalesced(async () => {
      this.#reservations = (await readLedger(member.engine)).reservations
    }, onError)
    this.#cleanUp = coalesced(() => removeAbandoned(member), onError)
  }

  add(attempt: string, program: Suspendable): void {
    this.#ranks.set(attempt, { program, isStopped: false })
    if (this.#ranks.size === 1) this.#prepareNext()
  }

  /** The rank may be stopped, so the caller must resume it. A second call is harmless. */
  remove(attempt: string): void {
    this.#ranks.delete(attempt)
    if (this.#ranks.size === 0) this.#cancel?.()
  }

  #prepareNext(current?: number): void {
    const { clock } = this.#member
    const nowMs = clock.wallMs()
    const next = Math.floor(nowMs / sliceMs) + 1
    // A timer may fire just before its slice by the wall clock.
    const slice = next === current ? next + 1 : next
    this.#cancel = clock.after(slice * sliceMs - nowMs, () => this.#begin(slice), { background: true })
    void this.#read()
    if (slice % slicesPerCleanup === 0) void this.#cleanUp()
  }

  #begin(planned: number): void {
    // On a busy machine the timer may be late, and the other hosts are then in a later slice.
    const slice = Math.max(planned, Math.floor(this.#member.clock.wallMs() / sliceMs))
    const stopped = new Set(
      stoppedIn(slice, this.#reservations).flatMap(({ shares }) => shares.map(({ attempt }) => attempt)),
    )
    // Stopping comes first, so that this daemon does not compete with two gangs for a core.
    for (const isStopped of [true, false])
      for (const [attempt, rank] of this.#ranks) {
        if (stopped.has(attempt) !== isStopped || rank.isStopped === isStopped) continue
        rank.isStopped = isStopped
        // After a failure, the next slice repeats the signal unless the rank has ended.
        rank.program[isStopped ? 'suspend' : 'resume']().catch(() => {
          rank.isStopped = !isStopped
        })
      }
    this.#prepareNext(slice)
  }
}
