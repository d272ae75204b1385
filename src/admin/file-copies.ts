/** Whether a file has its copies. */
import { hostRows } from '../core/node/hosts/host-rows.ts'
import { readDrainedHosts } from '../core/members/drained-hosts.ts'
import type { System } from '../system/system.ts'

export type CopiesState = 'ok' | 'short' | 'lost'

/** Counts the hosts, up or down, that could have a copy. */
export async function countHosts({ internals: { member } }: System): Promise<number> {
  const drained = await readDrainedHosts(member.engine)
  const enrolled = (await hostRows.list(member.engine)).map(({ name }) => name)
  return new Set([...enrolled, ...member.members().map(({ host }) => host)]).difference(drained).size
}

/** A file is short of copies only if the system has more hosts that could have one. */
export function copiesStateOf(found: number, wanted: number, hostCount: number): CopiesState {
  if (found === 0) return 'lost'
  return found < Math.min(wanted, hostCount) ? 'short' : 'ok'
}

/** Where a content is: in a shared store, or on these hosts. */
export interface Location<Host> {
  readonly hosts: readonly Host[]
  readonly store?: string
}

/** A file of several contents is as safe as the one with the fewest copies. */
export function weakestOf<Host>(locations: readonly Location<Host>[]): Location<Host> {
  const onDisks = locations.filter(({ store }) => store === undefined)
  return onDisks.sort((left, right) => left.hosts.length - right.hosts.length)[0] ?? locations[0] ?? { hosts: [] }
}
