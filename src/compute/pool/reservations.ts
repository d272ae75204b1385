/**
 * The rows that say who holds which part of the hosts, and who is next.
 *
 * `pool/held/<id>` is one reservation, with all ranks of a gang. `pool/line` has a ticket for each request that the
 * queue has let through and that waits for room. Every grant also writes the line, on the condition that it is
 * unchanged, so two grants never count on the same room. A release needs no condition.
 *
 * No row has a lease, since a program outlives the owner of its run. Fields may be added, never renamed.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Member } from '../../kernel/member.ts'
import type { Condition, Engine, Entry, Operation } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import { type Placement, poolHostAt } from './interface.ts'
import type { Share } from './allocate-hosts.ts'
import type { Holding, Turn } from './turns.ts'

export const poolPrefix = 'pool/'
export const heldPrefix = `${poolPrefix}held/`
const lineKey = `${poolPrefix}line`
const stopTimeoutMs = 5_000

export interface Request {
  readonly id: string
  readonly run: { readonly key: string; readonly startedAtMs: number }
  readonly user: string
  /** Its group in the queue. */
  readonly group: string
}

export interface Ticket extends Request, Turn {}

export interface Reservation extends Holding, Pick<Request, 'id' | 'run'> {
  readonly shares: readonly (Share & Placement & { readonly networkAddress: string; readonly hostCores: number })[]
}

interface Waiting {
  readonly tickets: readonly Ticket[]
  /** See `Standing`. */
  readonly expected: readonly (Turn & { readonly untilMs: number })[]
}

interface Line extends Waiting {
  readonly unchanged: Condition
}

export interface Ledger extends Line {
  readonly reservations: readonly Reservation[]
  readonly revision: number
}

export async function readLedger(engine: Engine): Promise<Ledger> {
  const { entries, revision } = await engine.list(poolPrefix)
  const reservations = entries
    .filter(({ key }) => key.startsWith(heldPrefix))
    .map((entry) => decodeRow(entry) as Reservation)
  return { ...lineOf(entries.find(({ key }) => key === lineKey)), reservations, revision }
}

export async function readLine(engine: Engine): Promise<Line> {
  return lineOf(await engine.get(lineKey))
}

export async function readReservation(engine: Engine, id: string): Promise<Reservation | undefined> {
  const entry = await engine.get(heldPrefix + id)
  return entry && (decodeRow(entry) as Reservation)
}

export function putLine({ tickets, expected }: Waiting): Operation {
  return { kind: 'put', key: lineKey, value: encodeRow({ tickets, expected }) }
}

export function putReservation(reservation: Reservation): Operation {
  return { kind: 'put', key: heldPrefix + reservation.id, value: encodeRow(reservation) }
}

/** Call this only when all of its attempts have ended. */
export async function release(engine: Engine, id: string): Promise<void> {
  await engine.delete(heldPrefix + id)
}

export async function leaveLine(engine: Engine, id: string): Promise<void> {
  for (;;) {
    const { tickets, expected, unchanged } = await readLine(engine)
    const others = tickets.filter((ticket) => ticket.id !== id)
    if (others.length === tickets.length) return
    await engine.transact({ conditions: [unchanged], then: [putLine({ tickets: others, expected })] })
  }
}

/**
 * Removes the rows of runs that have ended without their undos, as after a cancellation by force.
 * @param admitted - a request whose job is running. Another ticket of its group is removed too: that job is back in the
 * queue after a failed step, and cannot use the room that it holds back until this one has ended.
 */
export async function removeAbandoned(member: Member, admitted?: Request): Promise<void> {
  const { engine } = member
  const { reservations, tickets } = await readLedger(engine)
  const runs = await engine.runs.read([...new Set([...reservations, ...tickets].map(({ run }) => run.key))])
  const live = runs.filter(({ facts }) => ['ready', 'running', 'waiting'].includes(facts.state))
  const starts = new Map(live.map(({ key, facts }) => [key, facts.startedAtMs]))
  const isAbandoned = ({ run }: Pick<Request, 'run'>): boolean => starts.get(run.key) !== run.startedAtMs
  const isDisplaced = ({ id, group }: Ticket): boolean => group === admitted?.group && id !== admitted.id
  for (const ticket of tickets) if (isAbandoned(ticket) || isDisplaced(ticket)) await leaveLine(engine, ticket.id)
  for (const { id, shares } of reservations.filter(isAbandoned)) {
    const ends = await Promise.all(shares.map((share) => stopAttempt(member, share)))
    if (ends.every(Boolean)) await release(engine, id)
  }
}

/** Resolves to whether the attempt is known to have ended. */
async function stopAttempt(member: Member, { address, attempt }: Placement): Promise<boolean> {
  try {
    return (await poolHostAt(member, address)?.stop({ attempt }, { timeoutMs: stopTimeoutMs })) ?? true
  } catch (error) {
    if (!isCardumenError(error)) throw error
    return false
  }
}

function lineOf(entry: Entry | undefined): Line {
  if (entry === undefined) return { tickets: [], expected: [], unchanged: { kind: 'absent', key: lineKey } }
  const { tickets = [], expected = [] } = decodeRow(entry) as Partial<Waiting>
  return { tickets, expected, unchanged: { kind: 'revision', key: lineKey, equals: entry.revision } }
}
