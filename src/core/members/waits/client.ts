/**
 * Lists the waits of members, and finds the cycles among them by edge chasing.
 *
 * The members decide where each probe goes, but the asker carries it there. So the asker knows when the search is over,
 * and no handler of a system that may be stuck has to wait for another.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { Member } from '../../../kernel/member.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import type { Client } from '../../../kernel/service.ts'
import { MemberService, memberServiceName } from '../status/interface.ts'
import { type Confirm, itemsMax, type ListedWait, type Probe, programTask, type WaitEdge } from '../wait-operations.ts'

export { breakCycles, type BreakOutcome } from './breaker.ts'

export interface WaitsReport {
  readonly waits: readonly (ListedWait & { readonly member: string })[]
  readonly cycles: readonly (readonly WaitEdge[])[]
  /** The members through which a cycle may have been missed, each with the reason. */
  readonly gaps: ReadonlyMap<string, string>
}

export interface WaitsOptions {
  readonly members: readonly MemberEntry[]
  /** How long each member has for each answer. */
  readonly timeoutMs: number
  /** Runs between the two laps if the first has found a cycle. Only cycles that outlast it are reported. */
  readonly pause: () => Promise<unknown>
}

const tooMany = 'it has too many waits'
/** Once probes have been too many for a member, it gets only so many at a time, and the search soon ends. */
const probesAfterCutMax = 8

export async function findWaits(asker: Member, { members, timeoutMs, pause }: WaitsOptions): Promise<WaitsReport> {
  const answering = new Map<string, MemberEntry>(members.map((entry) => [entry.address, entry]))
  const gaps = new Map<string, string>()
  const overloaded = new Set<string>()
  const cycles: (readonly WaitEdge[])[] = []
  const lists = await Promise.all(
    members.map(({ address }) => ask(address, (at) => at.waits(undefined, { timeoutMs }))),
  )
  const waits = members.flatMap(({ id }, index) => lists[index]?.waits.map((wait) => ({ ...wait, member: id })) ?? [])

  let probes = firstProbes(waits, asker.crypto.randomBytes(8).toHex())
  let confirms: Confirm[] = []
  while (probes.length > 0) {
    const next = await deliver(probes)
    probes = next.filter((message) => message.kind === 'PROBE')
    confirms = confirms.concat(next.filter((message) => message.kind === 'CONFIRM'))
  }
  confirms = distinct(confirms).filter(({ cycle }) => !isWithinOneProgram(cycle))
  if (confirms.length > 0) await pause()
  while (confirms.length > 0) confirms = (await deliver(confirms)).filter((message) => message.kind === 'CONFIRM')
  return { waits, cycles, gaps }

  /** Returns the messages that follow from these. */
  async function deliver(messages: readonly (Probe | Confirm)[]): Promise<(Probe | Confirm)[]> {
    const replies = [...Map.groupBy(messages, ({ to }) => to)].map(([to, all]) =>
      ask(to, async (at) => {
        const taken = all.slice(0, itemsMax)
        const offered = taken.filter((message) => message.kind === 'PROBE')
        const input = {
          probes: overloaded.has(to) ? mostPromising(offered) : offered,
          confirms: taken.filter((message) => message.kind === 'CONFIRM'),
        }
        const reply = await at.chase(input, { timeoutMs })
        if (reply.isCut) overloaded.add(to)
        cycles.push(...reply.cycles)
        return { next: [...reply.probes, ...reply.confirms], isCut: reply.isCut || all.length > itemsMax }
      }),
    )
    return (await Promise.all(replies)).flatMap((reply) => reply?.next ?? [])
  }

  /** A member that has failed once is not asked again. */
  async function ask<Reply extends { readonly isCut: boolean }>(
    address: string,
    call: (at: Client<typeof MemberService.operations>) => Promise<Reply>,
  ): Promise<Reply | undefined> {
    const id = answering.get(address)?.id
    if (id === undefined) return undefined
    try {
      const reply = await call(asker.open(MemberService, memberServiceName(id)))
      if (reply.isCut) gaps.set(id, tooMany)
      return reply
    } catch (error) {
      if (!isCardumenError(error)) throw error
      answering.delete(address)
      gaps.set(id, `it does not answer (${error.code})`)
      return undefined
    }
  }
}

/** Every call has a handler of its own, so calls alone form no cycle and need not start a search. */
function firstProbes(waits: readonly ListedWait[], enquiry: string): Probe[] {
  const awaited = waits.flatMap(({ kind, on }) => (kind === 'call' ? [] : on))
  const origins = new Map(awaited.map((vertex) => [`${vertex.member} ${vertex.node}`, vertex]))
  return [...origins.values()].map((origin, index) => ({
    kind: 'PROBE',
    to: origin.member,
    search: { initiator: `${enquiry}.${index}`, number: 1, origin },
    path: [],
  }))
}

function mostPromising(probes: readonly Probe[]): Probe[] {
  const isBack = ({ search, path }: Probe): boolean => path.at(-1)?.to.node === search.origin.node
  return probes.toSorted((left, right) => Number(isBack(right)) - Number(isBack(left))).slice(0, probesAfterCutMax)
}

/** Each origin on a cycle finds it, from its own starting point. */
function distinct(confirms: readonly Confirm[]): Confirm[] {
  const idsOf = ({ cycle }: Confirm): string[] => cycle.map(({ id }) => id)
  return [...new Map(confirms.map((confirm) => [idsOf(confirm).sort().join(), confirm])).values()]
}

/** Ordinary contention between the requests of one program looks like this. */
function isWithinOneProgram(cycle: readonly WaitEdge[]): boolean {
  return cycle.every(({ member, task }) => member === cycle[0]?.member && task === programTask)
}
