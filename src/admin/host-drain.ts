/** What runs on a host, and whether other hosts could take it. */
import { CardumenError } from '../base/cardumen-error.ts'
import { isDaemon } from '../kernel/member-role.ts'
import type { MemberEntry } from '../kernel/membership.ts'
import type { ServiceDescription } from '../compute/keeper/interface.ts'
import { readDrainedHosts } from '../core/members/drained-hosts.ts'
import type { System } from '../system/system.ts'
import { membersOf } from './shown-members.ts'

export function daemonsOn(system: System, host: string): MemberEntry[] {
  return membersOf(system).filter((entry) => isDaemon(entry) && entry.host === host)
}

/** Undefined if other hosts can take all of its work. */
export async function refusalOfDrain(system: System, host: string): Promise<CardumenError | undefined> {
  if (daemonsOn(system, host).length === 0) return undefined
  const excluded = (await readDrainedHosts(system.internals.member.engine)).add(host)
  const isOpen = (other: string): boolean => !excluded.has(other) && daemonsOn(system, other).length > 0
  if (!system.members().some((entry) => isOpen(entry.host)))
    return new CardumenError('drain-refused', `No other host has members that could take the work of "${host}".`, {
      hint: 'Start another host, or end its drain with --undo. To stop the work instead, run "cardumen down" there.',
    })
  const bound = (await servicesOn(system, host)).filter(({ hosts }) => hosts?.some(isOpen) === false)
  if (bound.length === 0) return undefined
  return new CardumenError(
    'drain-refused',
    `No other host that is up may run ${bound.map(({ path }) => path).join(', ')}.`,
    {
      hint: 'Allow another host with "cardumen service add --host", or remove the service.',
    },
  )
}

export async function servicesOn(system: System, host: string): Promise<ServiceDescription[]> {
  return (await system.services.list()).filter(({ copies }) => copies.some((copy) => copy.host === host))
}
