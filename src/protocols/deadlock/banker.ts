/**
 * The banker's algorithm (Dijkstra, 1965; extended to several kinds of units by Habermann, 1969). It avoids deadlocks
 * by granting only requests that leave a safe state.
 *
 * Each client first declares the most it will ever need: its claim. A state is safe if all clients can finish one after
 * the other, each using the free units and those returned by the clients before it, even if each needs its whole claim.
 * A request that would leave an unsafe state waits, even if the units are available.
 *
 * Waiting requests are considered oldest first, and a later one may overtake if that is safe. So that a large request
 * is not overtaken forever, clients that hold nothing have to wait once the oldest request was overtaken `overtakesMax`
 * times. Clients that hold something are still served: the oldest request may be waiting for their units, and every
 * grant leaves a safe state.
 *
 * These are functions over plain data instead of a state machine with a `step`, because the banker has no peers and no
 * timers. The state can be copied, stored and sent. No function throws: a refusal is returned with an error code.
 */
import { literalOf } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'

/** Units by kind, such as `{ printer: 2, scanner: 1 }`: whole numbers, 0 or more. Kinds that are not named count as 0. */
export type Amounts = Readonly<Record<string, number>>

export interface Client {
  readonly name: string
  /** Indexed by kind. */
  readonly claim: readonly number[]
  readonly held: number[]
}

export interface Request {
  readonly id: number
  readonly client: number
  readonly amounts: readonly number[]
  /** How often a later request was granted while this one waited. */
  overtakes: number
}

export interface Bank {
  readonly kinds: readonly string[]
  readonly total: readonly number[]
  readonly free: number[]
  readonly clients: Map<number, Client>
  /** Oldest first. */
  readonly waiting: Request[]
  readonly limits: BankLimits
}

export interface BankLimits {
  readonly clientsMax: number
  readonly waitingMax: number
  readonly overtakesMax: number
}

export const bankLimits: BankLimits = {
  clientsMax: 1_024,
  waitingMax: 4_096,
  overtakesMax: 64,
}

export interface Refusal {
  readonly kind: 'refused'
  readonly code: 'claim-exceeded' | 'capacity-reached' | 'option-invalid' | 'not-held'
  readonly text: string
}

export type Answer = { readonly kind: 'granted' } | { readonly kind: 'waits' } | Refusal

/** The result of a change: identifiers of the waiting requests that it allowed, in the order in which they were granted. */
export interface Changed {
  readonly kind: 'changed'
  readonly granted: readonly number[]
}

export function openBank(total: Amounts, limits: BankLimits = bankLimits): Bank | Refusal {
  const wrong = wrongAmounts(undefined, total)
  if (wrong !== undefined) return wrong
  const units = Object.values(total)
  return { kinds: Object.keys(total), total: units, free: [...units], clients: new Map(), waiting: [], limits }
}

/** Adds a client, with the most that it will hold at any one time. */
export function claim(bank: Bank, client: number, name: string, most: Amounts): Changed | Refusal {
  const wrong = wrongAmounts(bank.kinds, most)
  if (wrong !== undefined) return wrong
  const { clientsMax } = bank.limits
  if (bank.clients.size >= clientsMax)
    return refused('capacity-reached', `There are already ${clientsMax} clients, which is the limit.`)
  if (bank.clients.has(client)) return refused('option-invalid', `${name} has already made its claim.`)
  const amounts = amountsOf(bank, most)
  const excess = excessOver(amounts, bank.total)
  if (excess >= 0)
    return refused('claim-exceeded', `${name} claims ${describeExcess(bank, amounts, bank.total, excess)} there are.`)
  bank.clients.set(client, { name, claim: amounts, held: amounts.map(() => 0) })
  return { kind: 'changed', granted: [] }
}

/**
 * Requests units. The request is granted at once, or waits until a change allows it; `withdraw` cancels a waiting
 * request.
 */
export function request(bank: Bank, id: number, clientId: number, wanted: Amounts): Answer {
  const wrong = wrongAmounts(bank.kinds, wanted)
  if (wrong !== undefined) return wrong
  const client = bank.clients.get(clientId)
  if (client === undefined)
    return refused('claim-exceeded', 'A client has to make a claim before it can request units.')
  const amounts = amountsOf(bank, wanted)
  const promised = bank.waiting
    .filter((each) => each.client === clientId)
    .reduce((sum, each) => plus(sum, each.amounts), plus(client.held, amounts))
  const excess = excessOver(promised, client.claim)
  if (excess >= 0)
    return refused(
      'claim-exceeded',
      `${client.name} asks for ${describeExcess(bank, promised, client.claim, excess)} it claimed.`,
    )
  const { waitingMax } = bank.limits
  if (bank.waiting.length >= waitingMax)
    return refused('capacity-reached', `There are already ${waitingMax} waiting requests, which is the limit.`)
  bank.waiting.push({ id, client: clientId, amounts, overtakes: 0 })
  return grantWaiting(bank).includes(id) ? { kind: 'granted' } : { kind: 'waits' }
}

/** Returns some or all of the units that a client holds. */
export function release(bank: Bank, clientId: number, given: Amounts): Changed | Refusal {
  const wrong = wrongAmounts(bank.kinds, given)
  if (wrong !== undefined) return wrong
  const client = bank.clients.get(clientId)
  const amounts = amountsOf(bank, given)
  const held = client?.held ?? amounts.map(() => 0)
  const excess = excessOver(amounts, held)
  if (client === undefined || excess >= 0)
    return refused(
      'not-held',
      `${client?.name ?? 'An unknown client'} returns ${describeExcess(bank, amounts, held, Math.max(excess, 0))} it holds.`,
    )
  giveBack(bank, client, amounts)
  return { kind: 'changed', granted: grantWaiting(bank) }
}

/** Cancels a waiting request. Does nothing if it is not waiting. */
export function withdraw(bank: Bank, id: number): Changed {
  const at = bank.waiting.findIndex((each) => each.id === id)
  if (at >= 0) bank.waiting.splice(at, 1)
  return { kind: 'changed', granted: at < 0 ? [] : grantWaiting(bank) }
}

/** Removes a client that leaves or has died: its units are returned, and its waiting requests are dropped. */
export function leave(bank: Bank, clientId: number): Changed {
  const client = bank.clients.get(clientId)
  if (client === undefined) return { kind: 'changed', granted: [] }
  giveBack(bank, client, [...client.held])
  bank.clients.delete(clientId)
  const remaining = bank.waiting.filter((each) => each.client !== clientId)
  bank.waiting.splice(0, bank.waiting.length, ...remaining)
  return { kind: 'changed', granted: grantWaiting(bank) }
}

/**
 * Whether all clients can finish one after the other. `latest` is a client that was just granted something in a safe
 * state: the new state is safe as soon as that client can finish, since at least as many units are then free as before.
 */
export function isSafe(bank: Bank, latest?: number): boolean {
  let free: readonly number[] = bank.free
  const remaining = new Set(bank.clients.keys())
  for (let isMoving = true; isMoving && remaining.size > 0;) {
    isMoving = false
    for (const id of remaining) {
      const client = bank.clients.get(id)
      if (client === undefined || excessOver(client.claim, plus(client.held, free)) >= 0) continue
      if (id === latest) return true
      free = plus(free, client.held)
      remaining.delete(id)
      isMoving = true
    }
  }
  return remaining.size === 0
}

/** Grants all waiting requests that can be granted, oldest first. */
function grantWaiting(bank: Bank): readonly number[] {
  const granted: number[] = []
  for (let at = 0; at < bank.waiting.length;) {
    const next = bank.waiting[at]
    if (next === undefined || !isNextInLine(bank, next) || !tryGrant(bank, next)) {
      at++
      continue
    }
    bank.waiting.splice(at, 1)
    granted.push(next.id)
    const oldest = bank.waiting[0]
    if (at > 0 && oldest !== undefined) oldest.overtakes++
  }
  return granted
}

function isNextInLine({ waiting, clients, limits }: Bank, { client }: Request): boolean {
  const [oldest] = waiting
  if (oldest === undefined || oldest.client === client || oldest.overtakes < limits.overtakesMax) return true
  return clients.get(client)?.held.some((units) => units > 0) === true
}

function tryGrant(bank: Bank, { client: id, amounts }: Request): boolean {
  const client = bank.clients.get(id)
  if (client === undefined || excessOver(amounts, bank.free) >= 0) return false
  const negated = amounts.map((units) => -units)
  giveBack(bank, client, negated)
  if (isSafe(bank, id)) return true
  giveBack(bank, client, amounts)
  return false
}

function giveBack({ free }: Bank, { held }: Client, amounts: readonly number[]): void {
  for (const [kind, units] of amounts.entries()) {
    free[kind] = (free[kind] ?? 0) + units
    held[kind] = (held[kind] ?? 0) - units
  }
}

/** Checks amounts, which may come from another process or from untyped JavaScript. Without `kinds`, any kind is allowed. */
function wrongAmounts(kinds: readonly string[] | undefined, amounts: Amounts): Refusal | undefined {
  if (typeof amounts !== 'object' || amounts === null)
    return refused(
      'option-invalid',
      `${excerptOf(amounts)} is not a valid amount: use an object such as { printer: 1 }.`,
    )
  for (const [kind, units] of Object.entries(amounts)) {
    if (kinds?.includes(kind) === false)
      return refused('option-invalid', `There is no kind "${excerptOf(kind)}"; the kinds are ${kinds.join(', ')}.`)
    if (!Number.isSafeInteger(units) || units < 0)
      return refused(
        'option-invalid',
        `${literalOf(units)} is not a valid number of units of "${excerptOf(kind)}": use a whole number, 0 or more.`,
      )
  }
  return undefined
}

function amountsOf({ kinds }: Bank, amounts: Amounts): readonly number[] {
  return kinds.map((kind) => (Object.hasOwn(amounts, kind) ? (amounts[kind] ?? 0) : 0))
}

function plus(one: readonly number[], other: readonly number[]): readonly number[] {
  return one.map((units, kind) => units + (other[kind] ?? 0))
}

/** The first kind of which `amounts` has more than `bound`, or -1. */
function excessOver(amounts: readonly number[], bound: readonly number[]): number {
  return amounts.findIndex((units, kind) => units > (bound[kind] ?? 0))
}

function describeExcess({ kinds }: Bank, amounts: readonly number[], bound: readonly number[], kind: number): string {
  return `${amounts[kind] ?? 0} of "${kinds[kind] ?? ''}", more than the ${bound[kind] ?? 0} that`
}

function refused(code: Refusal['code'], text: string): Refusal {
  return { kind: 'refused', code, text }
}
