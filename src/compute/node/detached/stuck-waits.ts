/**
 * Finds programs that hold a reservation while they wait for a program that needs it.
 *
 * A command that waits inside a reserved program declares that in a row under its lease. The rows only explain: no
 * decision of the pool reads them. A script may wait in the background and end anyway, so nothing is broken by force.
 */
import process from 'node:process'
import { recoverWith } from '../../../base/cardumen-error.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { amountsText, readLedger, type Reservation, takeTurn, type Ticket } from '../../pool/client.ts'
import type { System } from '../../../system/system.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { reservationVariable } from '../../detached/interface.ts'
import { type Detached, findDetached, listItems } from '../../detached/inspect.ts'

const waitsPrefix = 'pool/waits/'

export const stuckAdvice =
  'Kill one of them. Then reserve less for the program that waits, or use --after instead of waiting.'

interface DeclaredWait {
  readonly member: string
  readonly reservation: string
  readonly waitsFor: string
}

export interface StuckWait extends Omit<DeclaredWait, 'reservation'> {
  /** The name of the program that waits. */
  readonly holder: string
  readonly holds: string
}

/** The row lasts until it is disposed, or this member leaves. Outside a reserved program there is none. */
export async function declareWait(system: System, waitsFor: string): Promise<AsyncDisposable | undefined> {
  const reservation = process.env[reservationVariable]
  if (!reservation) return undefined
  const { id, address, engine, ownership } = system.internals.member
  const wait: DeclaredWait = { member: id, reservation, waitsFor }
  await engine
    .put(waitsPrefix + address, encodeRow(wait), { lease: ownership.leaseId })
    .catch(recoverWith(undefined, ...anyOutage))
  return {
    [Symbol.asyncDispose]: async () => {
      await engine.delete(waitsPrefix + address).catch(recoverWith(undefined, ...anyOutage))
    },
  }
}

/** The waits that would remain after every program that can end has ended. */
export async function findStuckWaits(system: System): Promise<StuckWait[]> {
  const { engine } = system.internals.member
  const { entries } = await engine.list(waitsPrefix)
  if (entries.length === 0) return []
  const { reservations, tickets } = await readLedger(engine)
  let waits: (DeclaredWait & { readonly holding: Reservation; readonly needed: readonly Detached[] })[] = []
  for (const entry of entries) {
    const wait = decodeRow(entry) as DeclaredWait
    const holding = reservations.find(({ id }) => id === wait.reservation)
    if (holding !== undefined) waits.push({ ...wait, holding, needed: await neededFor(system, wait.waitsFor) })
  }
  for (;;) {
    const kept = [...new Set(waits.map(({ holding }) => holding))]
    const blocked = blockedTickets(tickets, kept)
    const isStuck = ({ name, queueGroup }: Detached): boolean =>
      kept.some(({ run }) => run.key === name) || blocked.some(({ group }) => group === queueGroup)
    const remaining = waits.filter(({ needed }) => needed.some(isStuck))
    if (remaining.length === waits.length) break
    waits = remaining
  }
  return waits.map(({ member, waitsFor, holding: { run, needs, shares } }) => {
    const holds = amountsText(needs) + (shares.length > 1 ? ` for each of ${shares.length} ranks` : '')
    return { member, waitsFor, holder: run.key, holds }
  })
}

export function stuckText({ holder, holds, waitsFor }: StuckWait): string {
  return `${holder} holds ${holds} and waits for ${waitsFor}, which cannot continue until a waiting program ends.`
}

/** Gives a program on either side of a stuck wait that wait as its reason. */
export function withStuckReason(detached: Detached, stuck: readonly StuckWait[]): Detached {
  const wait = stuck.find(({ holder, waitsFor }) => [holder, waitsFor].includes(detached.name))
  if (wait === undefined || detached.hasEnded) return detached
  return { ...detached, reason: `Suspected deadlock: ${stuckText(wait)} ${stuckAdvice}` }
}

/** The live programs that must end for this one to end: itself, its items and its dependencies. */
async function neededFor(system: System, name: string): Promise<Detached[]> {
  const needed: Detached[] = []
  const names = new Set([name])
  for (const each of names) {
    const found = await findDetached(system, each)
    if (found === undefined || found.hasEnded) continue
    needed.push(found, ...(found.sweep === undefined ? [] : await listItems(system, found.sweep)))
    for (const dependency of found.after ?? []) names.add(dependency)
  }
  return needed
}

/** The requests that never get their turn beside these reservations. */
function blockedTickets(tickets: readonly Ticket[], reservations: readonly Reservation[]): readonly Ticket[] {
  const blocked = tickets.filter(
    (ticket) => takeTurn(ticket, { reservations, tickets, expected: [] }).allocation === undefined,
  )
  return blocked.length === tickets.length ? blocked : blockedTickets(blocked, reservations)
}
