/**
 * Decides whether a request fits the hosts, and where. It is arithmetic only; `reservations.ts` stores the result.
 *
 * A waiting request holds back what it needs on every host that could take it. A later one gets only the rest, so it
 * never delays an earlier one, and a large request starts when the programs that ran before it have ended.
 */

/** Amounts by name: `cores`, `memory` in megabytes, and counted resources such as `gpu`. */
export type Amounts = Readonly<Record<string, number>>

/** The rows of Ousterhout's matrix: at most this many gangs share a core. */
export const rowsMax = 4

export interface Demand {
  /** What each rank needs. A program that is not a gang has one rank. */
  readonly needs: Amounts
  /** For each rank, the hosts that can run its executable, the best first. */
  readonly hosts: readonly (readonly string[])[]
  readonly perHost?: number | undefined
  readonly isSliced?: boolean | undefined
}

export interface Share {
  readonly host: string
  /** The numbers of its units of each counted resource. */
  readonly units: Readonly<Record<string, readonly number[]>>
}

export interface Allocation {
  readonly needs: Amounts
  /** One for each rank. */
  readonly shares: readonly Share[]
  /** Its row of the matrix, if it runs in time slices. Different rows use the same cores. */
  readonly row?: number | undefined
}

export interface Pool {
  readonly capacities: ReadonlyMap<string, Amounts>
  readonly reservations: readonly Allocation[]
  /** The requests that wait before this one. */
  readonly ahead: readonly Demand[]
}

/** Places all ranks, or none. A sliced gang gets the first row in which it fits. */
export function allocate(demand: Demand, pool: Pool): Allocation | undefined {
  const { needs, perHost = Infinity } = demand
  for (const row of demand.isSliced ? Array(rowsMax).keys() : [undefined]) {
    const room = new Map<string, number>()
    for (const host of pool.capacities.keys())
      room.set(host, Math.min(perHost, timesIn(needs, freeOn(host, pool, row))))
    const hosts = matchRanks(demand, room)
    if (hosts !== undefined) return { needs, row, shares: numberedShares(needs, hosts, pool.reservations) }
  }
  return undefined
}

/** Why `allocate` has found no room. */
export function waitReasonOf(demand: Demand, pool: Pool): string {
  const alone = { ...pool, ahead: [] }
  if (allocate(demand, alone) !== undefined) return 'The free resources are kept for an earlier request.'
  const lacking = Object.entries(demand.needs).filter(
    ([name, amount]) => allocate({ ...demand, needs: { [name]: amount } }, alone) === undefined,
  )
  const needs = lacking.length > 0 ? Object.fromEntries(lacking) : demand.needs
  return `Other programs use what this program needs: ${demandText({ ...demand, needs })}.`
}

export function demandText({ needs, hosts, perHost }: Demand): string {
  if (hosts.length === 1) return amountsText(needs)
  const spread = perHost === undefined ? '' : `, at most ${perHost} on a host`
  return `${amountsText(needs)} for each of ${hosts.length} ranks${spread}`
}

export function amountsText(amounts: Amounts): string {
  const texts = Object.entries(amounts).map(([name, amount]) => {
    if (name === 'memory') return `${amount} MB`
    return `${amount} ${name === 'cores' && amount === 1 ? 'core' : name}`
  })
  return texts.join(', ')
}

/** How often the needs fit into the amounts. */
export function timesIn(needs: Amounts, amounts: Amounts): number {
  const times = Object.entries(needs).map(([name, amount]) => Math.floor((amounts[name] ?? 0) / amount))
  return Math.max(0, Math.min(...times))
}

/** What the allocations take of a host together. */
export function usedOn(host: string, name: string, allocations: readonly Allocation[]): number {
  let sum = 0
  for (const { needs, shares } of allocations)
    for (const share of shares) if (share.host === host) sum += needs[name] ?? 0
  return sum
}

/** What is left of a host in one row, or without `row` in all of them. A stopped gang frees only its cores. */
export function freeOn(host: string, { capacities, reservations, ahead }: Pool, row?: number): Amounts {
  const capacity = capacities.get(host) ?? {}
  const rows = row === undefined ? [...Array(rowsMax).keys()] : [row]
  const byRow = rows.map((each) => reservations.filter((allocation) => (allocation.row ?? each) === each))
  const free = Object.entries(capacity).map(([name, amount]): [string, number] => {
    let left = amount - Math.max(...(name === 'cores' ? byRow : [reservations]).map((all) => usedOn(host, name, all)))
    for (const { needs, hosts, perHost = Infinity } of ahead) {
      const ranks = hosts.filter((able) => able.includes(host)).length
      left -= (needs[name] ?? 0) * Math.min(ranks, perHost, timesIn(needs, capacity))
    }
    return [name, left]
  })
  return Object.fromEntries(free)
}

/**
 * Gives each rank a host, the one with the most room first, so a gang spans few hosts. This is a bipartite matching: a
 * rank moves on if another can run only on its host.
 */
function matchRanks({ hosts }: Demand, room: ReadonlyMap<string, number>): string[] | undefined {
  const chosen: string[] = []
  const roomOn = (host: string): number => room.get(host) ?? 0
  const ranksOn = (host: string): number[] => chosen.flatMap((each, rank) => (each === host ? rank : []))
  const place = (rank: number, tried: Set<string>): boolean => {
    const able = (hosts[rank] ?? []).filter((host) => !tried.has(host)).toSorted((a, b) => roomOn(b) - roomOn(a))
    for (const host of able) tried.add(host)
    const found =
      able.find((host) => ranksOn(host).length < roomOn(host)) ??
      able.find((host) => ranksOn(host).some((other) => place(other, tried)))
    if (found !== undefined) chosen[rank] = found
    return found !== undefined
  }
  return hosts.every((_, rank) => place(rank, new Set())) ? chosen : undefined
}

function numberedShares(needs: Amounts, hosts: readonly string[], reservations: readonly Allocation[]): Share[] {
  const { cores: _cores, memory: _memory, ...counted } = needs
  const all = reservations.flatMap(({ shares }) => shares)
  for (const host of hosts) {
    const units = Object.entries(counted).map(([name, amount]) => {
      const taken = new Set(all.flatMap((share) => (share.host === host ? share.units[name] : [])))
      const numbers = [...Array(taken.size + amount).keys()].filter((number) => !taken.has(number))
      return [name, numbers.slice(0, amount)] as const
    })
    all.push({ host, units: Object.fromEntries(units) })
  }
  return all.slice(-hosts.length)
}
