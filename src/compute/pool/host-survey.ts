/** Asks the hosts whether they can run a program, and what they offer. */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { type Address, memberOf } from '../../base/identifiers.ts'
import type { System } from '../../system/system.ts'
import { type Offer, type PoolProgram, poolHostAt, supervisorName, type Where } from './interface.ts'
import { allocate, type Amounts, amountsText, type Demand, demandText } from './allocate-hosts.ts'

const answerTimeoutMs = 5_000
const sharedSurveyMs = 1_000

export interface Daemon {
  readonly address: Address
  readonly host: string
}

export interface Survey {
  readonly demand: Demand
  /** For each rank, the daemons that can run it. */
  readonly daemons: readonly (readonly Daemon[])[]
  readonly offers: ReadonlyMap<string, Offer>
  readonly capacities: ReadonlyMap<string, Amounts>
}

/** By the round of a sweep, and the choice of hosts. */
const sharedSurveys = new Map<string, Promise<Survey>>()

/** The best comes first. @throws CardumenError `executable-unavailable`, `name-unknown`. */
export async function ableDaemons(
  system: System,
  program: PoolProgram,
  { on, awayFrom, refusals, failedOn }: Where,
  onUnable?: (host: string, obstacle: string) => void,
): Promise<readonly [Daemon, ...Daemon[]]> {
  const supervisors = system.internals.member.servers(supervisorName).map(({ address }) => address)
  const obstacleOf = (address: Address, host: string): string | undefined => {
    if (host === awayFrom) return 'it runs there now'
    if (failedOn?.includes(host)) return 'it has failed there'
    if (!supervisors.includes(address)) return `${memberOf(address)} takes no detached programs`
    return refusals?.[address]
  }
  return await (await system.internals.compute.executables()).ableMembers(program, on, obstacleOf, onUnable)
}

/** A slow host is left out, unless the program does not fit without it. @throws CardumenError like `ableDaemons`. */
export async function survey(system: System, program: PoolProgram, where: Where, awaitsAll = false): Promise<Survey> {
  const obstacles = new Set<string>()
  const onUnable = (host: string, obstacle: string): unknown => obstacles.add(`${host}: ${obstacle.replace(/\.$/, '')}`)
  const { needs = {}, gang } = program
  const byPart = (gang?.parts ?? [{ ranks: 1 }]).map(async (part) => {
    const able = await ableDaemons(system, { ...program, ...part }, where, awaitsAll ? onUnable : undefined)
    return Array.from({ length: part.ranks }, () => able)
  })
  const daemons = (await Promise.all(byPart)).flat()
  const { offers, failures } = await offersOf(system, daemons.flat())
  const capacities = new Map([...offers].map(([host, { capacity }]) => [host, capacity]))
  const hosts = daemons.map((able) => [...new Set(able.map(({ host }) => host))])
  const demand = { needs, hosts, perHost: gang?.perHost, isSliced: gang?.isSliced }
  if (allocate(demand, { capacities, reservations: [], ahead: [] }) !== undefined)
    return { demand, daemons, offers, capacities }
  if (!awaitsAll) return await survey(system, program, where, true)
  const offered = [...capacities].map(([host, capacity]) => `${host} has ${amountsText(capacity)}`)
  throw new CardumenError(
    'executable-unavailable',
    `"${program.file}" needs ${demandText(demand)}, which its hosts do not offer: ${[...offered.toSorted(), ...obstacles, ...failures].join('; ')}.`,
    { hint: 'Ask for less, or declare more on a host: "cardumen up --cores 8 --memory 16G --resource gpu=2".' },
  )
}

/**
 * The items of a sweep differ only in their arguments, so those that start within a moment share one survey. A daemon
 * that no longer suits refuses the item, which then asks again.
 */
export function sharedSurvey(system: System, program: PoolProgram, where: Where): Promise<Survey> {
  if (program.round === undefined) return survey(system, program, where)
  const { member } = system.internals
  const supervisors = member.servers(supervisorName).map(({ address }) => address)
  const key = JSON.stringify([member.address, program.round, where, supervisors])
  const shared = sharedSurveys.get(key)
  if (shared !== undefined) return shared
  const found = survey(system, program, where)
  sharedSurveys.set(key, found)
  member.clock.after(sharedSurveyMs, () => sharedSurveys.delete(key), { background: true })
  return found
}

/** Asks the daemons of each host until one answers. */
export async function offersOf(
  system: System,
  daemons: readonly Daemon[],
): Promise<{ readonly offers: ReadonlyMap<string, Offer>; readonly failures: readonly string[] }> {
  const offers = new Map<string, Offer>()
  const failures: string[] = []
  const ask = async (own: readonly Daemon[]): Promise<void> => {
    for (const { address, host } of new Set(own)) {
      if (offers.has(host)) return
      try {
        const supervisor = poolHostAt(system.internals.member, address)
        if (supervisor !== undefined) offers.set(host, await supervisor.offer({}, { timeoutMs: answerTimeoutMs }))
      } catch (error) {
        if (!isCardumenError(error)) throw error
        failures.push(`${memberOf(address)}: ${error.message.replace(/\.$/, '')}`)
      }
    }
  }
  await Promise.all(Array.from(Map.groupBy(daemons, ({ host }) => host).values(), ask))
  return { offers, failures }
}

/**
 * Resolves to what `find` finds, or to the reason why no host suits. An item returns to the hosts on which it has failed
 * only if no other qualifies, and then to that of its oldest failure. A program that has started gives up `on` last.
 */
export async function preferring<Found>(
  where: Where,
  find: (where: Where) => Promise<Found>,
  onPassedOver?: (reason: string) => void,
): Promise<Found | string> {
  const { failedOn = [] } = where
  let reason = ''
  for (let allowed = 0; allowed <= failedOn.length; allowed++) {
    try {
      return await find({ ...where, failedOn: failedOn.slice(allowed) })
    } catch (error) {
      if (!isCardumenError(error, 'executable-unavailable') && !isCardumenError(error, 'name-unknown')) throw error
      reason = error.message
    }
  }
  if (where.hasStarted !== true || (where.on ?? where.awayFrom) === undefined) return reason
  onPassedOver?.(reason)
  return await preferring({ ...where, on: undefined, awayFrom: undefined }, find)
}
