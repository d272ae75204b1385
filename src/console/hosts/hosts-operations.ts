/** The operations of the view Hosts: the hosts with their drains, and the groups with their members. */
import { reportAs } from '../../base/background-errors.ts'
import { refusalOfDrain } from '../../admin/host-drain.ts'
import { byName, membersOf } from '../../admin/shown-members.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import { objectOf, optional, text, wholeNumber } from '../../kernel/schemas.ts'
import { ownHostOf } from '../../core/node/local/daemon-records.ts'
import { type HostReport, hostReports, unknownHost } from '../../core/node/hosts/host-rows.ts'
import { isHostFolder, isPostgresFolder } from '../../core/node/local/state-folder.ts'
import { inspectGroup } from '../../coordination/groups/inspect.ts'
import { evacuate, type Stranded } from '../../files/storage/client.ts'
import { drainedKeyOf, markDrained } from '../../core/members/drained-hosts.ts'
import type { System } from '../../system/system.ts'
import { change, type ConsoleContext, query } from '../console-operation.ts'
import { pageOf } from '../work/list-bounds.ts'
import { ResourceFinder } from '../work/resources.ts'

export interface ShownHost extends HostReport {
  /** The console runs on it. */
  readonly isOwn: boolean
  readonly members: readonly { readonly name: string; readonly state: MemberEntry['state'] }[]
  /** Another host cannot dial one of its members. */
  readonly isUnreachable: boolean
  /** The files that a drain from this console has yet to copy. */
  readonly stranded: Stranded | undefined
}

interface Evacuation {
  readonly stop: AbortController
  stranded?: Stranded
}

const hostInput = objectOf({ name: text(256) })

export function hostsOperations(context: ConsoleContext) {
  const { system } = context
  const { member } = system.internals
  const resources = new ResourceFinder(context)
  const evacuations = new Map<string, Evacuation>()

  /** Copies the host's files as its daemons do, since it may have only members that joined on their own. */
  function startEvacuation(host: string): void {
    if (evacuations.has(host)) return
    const evacuation: Evacuation = { stop: new AbortController() }
    evacuations.set(host, evacuation)
    const signal = AbortSignal.any([evacuation.stop.signal, context.signal])
    const onStranded = (stranded: Stranded): void => {
      evacuation.stranded = stranded
      // The drain may be undone elsewhere.
      const stopUnlessMarked = (mark: unknown): void => (mark === undefined ? evacuation.stop.abort() : undefined)
      member.engine.get(drainedKeyOf(host)).then(stopUnlessMarked, () => undefined)
    }
    void evacuate(system.internals, host, { onStranded, signal })
      .catch(reportAs(member, 'move the files off a drained host'))
      .finally(() => evacuations.get(host) === evacuation && evacuations.delete(host))
  }

  return {
    hosts: query(objectOf({}), async () => {
      const entries = membersOf(system)
      const hosts = (await reportsOf(system, entries)).map((report): ShownHost => {
        const own = entries.filter(({ host }) => host === report.name)
        const evacuation = report.drain && evacuations.get(report.name)
        return {
          ...report,
          ...(evacuation && { drain: 'draining' }),
          isOwn: report.name === ownHostOf(system),
          members: own.map(({ id, state }) => ({ name: id, state })),
          isUnreachable: own.some(({ isUnreachable }) => isUnreachable),
          stranded: evacuation?.stranded,
        }
      })
      return { engine: engineOf(system), hosts }
    }),

    /** Returns once the host is marked; the keeper and the host's daemons then act by themselves. */
    drainHost: change(hostInput, async ({ name }) => {
      await checkHost(system, name)
      const refusal = await refusalOfDrain(system, name)
      if (refusal !== undefined) throw refusal
      await markDrained(member.engine, name)
      startEvacuation(name)
    }),

    undrainHost: change(hostInput, async ({ name }) => {
      await checkHost(system, name)
      await member.engine.delete(drainedKeyOf(name))
      evacuations.get(name)?.stop.abort()
      evacuations.delete(name)
    }),

    /** Covers the whole system, like the lists of the view Work. Only the oldest member of each is asked for its view. */
    groups: query(objectOf({ page: optional(wholeNumber()) }), async (input) => {
      const { rows, isCut } = await resources.all()
      const page = pageOf({ rows: rows.filter(({ kind }) => kind === 'group'), isCut }, input.page)
      const groups = page.rows.map(async ({ id, path }) => ({ id, path, members: await inspectGroup(member, id, 1) }))
      return { ...page, rows: await Promise.all(groups) }
    }),

    /** Null if the console's directory has no group at this path. */
    group: query(objectOf({ path: text(4_096) }), async ({ path }) => {
      const group = await resources.at(path, ['group'])
      return group === undefined ? null : await inspectGroup(member, group.id, Infinity)
    }),
  }
}

function engineOf({ stateFolder }: System): 'sqlite' | 'postgres' | 'etcd' {
  if (!isHostFolder(stateFolder)) return 'sqlite'
  return isPostgresFolder(stateFolder) ? 'postgres' : 'etcd'
}

/** One machine has no rows of hosts. Containers that share its state folder differ in their names. */
async function reportsOf(system: System, entries: readonly MemberEntry[]): Promise<readonly HostReport[]> {
  if (isHostFolder(system.stateFolder)) return await hostReports(system.internals.member.engine, entries)
  const names = new Set([ownHostOf(system) ?? [], entries.map(({ host }) => host)].flat())
  return [...names]
    .map((name) => ({ name, address: '-', state: 'up', hasAgent: false, isUnenrolled: true }) as const)
    .toSorted(byName)
}

async function checkHost(system: System, host: string): Promise<void> {
  if (!isHostFolder(system.stateFolder))
    throw new CardumenError('drain-refused', 'A system on one machine has no other host that could take its work.')
  if (!(await hostReports(system.internals.member.engine)).some(({ name }) => name === host)) throw unknownHost(host)
}
