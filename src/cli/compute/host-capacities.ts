/** `cardumen ps --hosts`: what each host offers to queued programs, and how much of it is not reserved. */
import { isDaemon } from '../../kernel/member-role.ts'
import { awaitSupervisors } from '../../compute/detached/client.ts'
import { readDeadHosts } from '../../core/members/metrics/inspect.ts'
import { type Amounts, amountsText, freeOn, offersOf, readLedger } from '../../compute/pool/client.ts'
import type { System } from '../../system/system.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print, styled, styledError } from '../shell/terminal.ts'

const nothing: Amounts = { cores: 0, memory: 0 }

interface HostCapacity {
  readonly host: string
  readonly free: Amounts
  readonly offered: Amounts
  /** Its daemons have died. */
  readonly isDown?: true
}

const columns: readonly Column<HostCapacity>[] = [
  { title: 'HOST', cell: ({ host }) => host },
  { title: 'FREE', cell: ({ free, isDown }) => (isDown ? styled('red', 'down') : amountsText(free)) },
  { title: 'OFFERED', cell: ({ offered, isDown }) => (isDown ? '-' : amountsText(offered)) },
]

export async function printCapacities(system: System, asJson: boolean): Promise<void> {
  // A script takes each host in the JSON for one that can run its programs.
  const down = asJson ? [] : await readDeadHosts(system.internals.member.engine)
  if (down.length > 0 && !system.members().some(isDaemon)) print(tableOf(columns, down.toSorted().map(deadHost)))
  await awaitSupervisors(system)
  const { offers, failures } = await offersOf(system, system.members())
  const { reservations } = await readLedger(system.internals.member.engine)
  const capacities = new Map([...offers].map(([host, { capacity }]) => [host, capacity]))
  const dead = down.filter((host) => !capacities.has(host))
  const hosts: HostCapacity[] = [
    ...[...capacities].map(([host, offered]) => ({
      host,
      offered,
      free: freeOn(host, { capacities, reservations, ahead: [] }),
    })),
    ...dead.map(deadHost),
  ].toSorted((left, right) => left.host.localeCompare(right.host))
  print(asJson ? JSON.stringify(hosts) : tableOf(columns, hosts))
  for (const failure of failures) note(styledError('yellow', `${failure}.`))
}

function deadHost(host: string): HostCapacity {
  return { host, offered: nothing, free: nothing, isDown: true }
}
