/**
 * One wait-for graph, made from the reports of members and of threads, and the part of it that a page shows.
 *
 * A member does not report which of its tasks holds a thing, so all its tasks are one party. The main thread of its
 * process belongs to the same party, which connects the waits of members with the waits of threads.
 */
import { type RunWait, waitsIn } from '../../admin/run-deadlocks.ts'
import type { RunCycle } from '../../work/runs/read/inspect.ts'
import { awaitedMembers } from '../../admin/member-waits.ts'
import { isSuspected } from '../../core/members/wait-operations.ts'
import type { WaitsReport } from '../../core/members/waits/client.ts'
import type { ThreadReport, ThreadsReport } from '../../threads/deadlock/threads-report.ts'
import { abridged } from '../../base/text.ts'

export interface Party {
  readonly key: string
  /** `process`: the main thread of a process that is not a member, or a thread seen from another process. */
  readonly kind: 'member' | 'process' | 'thread' | 'run'
  readonly name: string
  /** The member that it is, runs in, or was started by. Empty for a run. */
  readonly member: string
  readonly pid?: number
}

export interface Wait {
  readonly key: string
  readonly party: Party
  /** Only members have tasks. */
  readonly task?: string
  /** Completes "waits for", in English. */
  readonly waitsFor: string
  /** Empty if any of several parties could end the wait, or none is known. */
  readonly on: readonly Party[]
  /** The longest of the equal waits that this stands for. */
  readonly forMs: number | undefined
  readonly count: number
  /** Where a thread waits: the first frame of its stack. */
  readonly where?: string | undefined
  readonly deadlock?: Deadlock['certainty']
}

export interface Deadlock {
  readonly certainty: 'certain' | 'suspected'
  /** Each step waits for the party of the next, and the last for that of the first. */
  readonly cycle: readonly (Pick<Wait, 'party' | 'task' | 'waitsFor'> & { readonly holds: string | undefined })[]
}

export interface WaitGraph {
  readonly waits: readonly Wait[]
  readonly deadlocks: readonly Deadlock[]
}

export interface ShownWaits extends WaitGraph {
  /** Counts before the bounds were applied. */
  readonly waitCount: number
  readonly deadlockCount: number
  /** Waits that are too short to be shown. */
  readonly shortCount: number
}

export const waitsShownMax = 200
export const deadlocksShownMax = 10
/** A busy system has thousands of shorter waits, and they would be different ones at each poll. */
const waitShownMsMin = 1_000
const holdersShownMax = 8
const textCharactersMax = 300

export function graphOfMembers({ waits, cycles }: WaitsReport): WaitGraph {
  return {
    waits: waits.map((wait) =>
      waitOf({
        party: memberParty(wait.member),
        task: abridged(wait.task, textCharactersMax),
        waitsFor: abridged(wait.waitsFor, textCharactersMax),
        on: awaitedMembers(wait).map(memberParty),
        forMs: wait.forMs,
      }),
    ),
    deadlocks: cycles.map((cycle) => ({
      certainty: isSuspected(cycle) ? 'suspected' : 'certain',
      cycle: cycle.map(({ member, task, waitsFor, holds }) => ({
        party: memberParty(member),
        task: abridged(task, textCharactersMax),
        waitsFor: abridged(waitsFor, textCharactersMax),
        holds: holds && abridged(holds, textCharactersMax),
      })),
    })),
  }
}

/** @param member - the member that runs in this process (`isOwn`), or that started the process. */
export function graphOfThreads({ pid, threads, deadlocks }: ThreadsReport, member: string, isOwn: boolean): WaitGraph {
  const byName = new Map(threads.map((thread) => [holderName(thread), thread]))
  const byEnd = new Map(threads.map((thread) => [`the end of ${joinedName(thread)}`, holderName(thread)]))
  const partyOf = (name: string): Party => {
    const thread = byName.get(name)
    if (isOwn && thread?.kind === 'main') return memberParty(member)
    const kind = thread?.kind === 'thread' ? 'thread' : 'process'
    return {
      key: `${pid} ${abridged(name, textCharactersMax)}`,
      kind,
      name: abridged(thread?.name ?? name, textCharactersMax),
      member,
      pid: thread?.pid ?? pid,
    }
  }
  return {
    waits: threads.flatMap((thread) =>
      thread.waits.map(({ waitsFor, heldBy, lastsMs, stack }) => {
        const joined = byEnd.get(waitsFor)
        return waitOf({
          party: partyOf(holderName(thread)),
          waitsFor: abridged(waitsFor, textCharactersMax),
          on: (joined === undefined ? heldBy : [joined]).map(partyOf),
          forMs: lastsMs,
          where: locationIn(stack),
        })
      }),
    ),
    deadlocks: deadlocks.map(({ certainty, cycle }) => ({
      certainty,
      cycle: cycle.map(({ party, holds, waitsFor: name }) => {
        // A cycle has only the name of the thing; the thread's wait also says what kind of thing it is.
        const texts = byName.get(party.name)?.waits.map(({ waitsFor }) => waitsFor) ?? []
        const waitsFor = texts.find((text) => text.endsWith(` "${name}"`) || text === `the end of ${name}`) ?? name
        return {
          party: partyOf(party.name),
          waitsFor: abridged(waitsFor, textCharactersMax),
          holds: abridged(holds, textCharactersMax) || undefined,
        }
      }),
    })),
  }
}

/** Deadlocks come first, then the waits of the selected member, then those that lead somewhere; the longest first. */
export function shownWaits(graphs: readonly WaitGraph[], selected: string | undefined): ShownWaits {
  const isSelected = ({ member }: Party): boolean => member === selected
  const deadlocks = graphs
    .flatMap((graph) => graph.deadlocks)
    .map(fromFirstParty)
    .toSorted((left, right) => compare(orderOf(left), orderOf(right)))
  const all = graphs.flatMap((graph) => graph.waits)
  const marks = marksOf(deadlocks)
  const lasting = all.filter(({ key, forMs = Infinity }) => forMs >= waitShownMsMin || marks.has(key))
  const waits = Map.groupBy(lasting, ({ key }) => key)
  // A cycle may have closed after its members had listed their waits, or have been cut from a long list.
  for (const [key, wait] of marks) if (!waits.has(key)) waits.set(key, [{ ...wait, forMs: undefined }])
  const rankOf = ({ deadlock, party, on }: Wait): number => {
    if (deadlock !== undefined) return 0
    if (isSelected(party) || on.some(isSelected)) return 1
    return on.length > 0 ? 2 : 3
  }
  const ranked = [...waits]
    .map(([key, equal]) => merged(equal, marks.get(key)))
    .map((wait) => ({ wait, rank: rankOf(wait) }))
    .toSorted((left, right) => left.rank - right.rank || (right.wait.forMs ?? 0) - (left.wait.forMs ?? 0))
  return {
    waits: ranked.slice(0, waitsShownMax).map(({ wait }) => wait),
    deadlocks: deadlocks.slice(0, deadlocksShownMax),
    waitCount: ranked.length,
    deadlockCount: deadlocks.length,
    shortCount: all.length - lasting.length,
  }
}

/** The waits that form the cycles, by their keys. */
function marksOf(deadlocks: readonly Deadlock[]): Map<string, Wait> {
  const marks = new Map<string, Wait>()
  for (const { certainty, cycle } of deadlocks)
    for (const [at, { holds: _, ...step }] of cycle.entries()) {
      const next = cycle[(at + 1) % cycle.length] ?? step
      const wait = waitOf({ ...step, on: [next.party], forMs: undefined })
      const before = marks.get(wait.key)
      const on = distinct([...(before?.on ?? []), next.party])
      marks.set(wait.key, { ...wait, on, deadlock: before?.deadlock ?? certainty })
    }
  return marks
}

/** A wait in a cycle leads only to the holders that are in the cycle too. */
function merged(equal: readonly Wait[], mark: Wait | undefined): Wait {
  const longest = equal.reduce((left, right) => ((right.forMs ?? 0) > (left.forMs ?? 0) ? right : left))
  const on = distinct(mark?.on ?? equal.flatMap((wait) => wait.on)).slice(0, holdersShownMax)
  return { ...longest, on, count: equal.length, ...(mark?.deadlock !== undefined && { deadlock: mark.deadlock }) }
}

/** Rotates a cycle to a fixed start. A search may find it from any of its parties, but its text must not change. */
function fromFirstParty({ certainty, cycle }: Deadlock): Deadlock {
  const keys = cycle.map(keyOf)
  const first = keys.indexOf(keys.toSorted()[0] ?? '')
  return { certainty, cycle: [...cycle.slice(first), ...cycle.slice(0, first)] }
}

function orderOf({ certainty, cycle }: Deadlock): string {
  return certainty + cycle.map(keyOf).join()
}

function compare(left: string, right: string): number {
  return Number(left > right) - Number(left < right)
}

function distinct(parties: readonly Party[]): Party[] {
  return [...new Map(parties.map((party) => [party.key, party])).values()]
}

function waitOf(wait: Omit<Wait, 'key' | 'count' | 'deadlock'>): Wait {
  return { ...wait, key: keyOf(wait), count: 1 }
}

function keyOf({ party, task, waitsFor }: Pick<Wait, 'party' | 'task' | 'waitsFor'>): string {
  return JSON.stringify([party.key, task, waitsFor])
}

export function graphOfRuns(cycles: readonly RunCycle[]): WaitGraph {
  const edgeOf = ({ run, waitsFor }: RunWait) => ({
    party: { key: `run ${run}`, kind: 'run', name: run, member: '' } as const,
    waitsFor: abridged(waitsFor, textCharactersMax),
    holds: undefined,
  })
  return { waits: [], deadlocks: cycles.map((cycle) => ({ certainty: 'certain', cycle: waitsIn(cycle).map(edgeOf) })) }
}

function memberParty(name: string): Party {
  return { key: `member ${name}`, kind: 'member', name, member: name }
}

/** The name of a thread among the holders of a thing, and in a cycle. */
function holderName({ kind, name, pid }: ThreadReport): string {
  return kind === 'process' ? `${name} (process ${pid})` : name
}

function joinedName(thread: ThreadReport): string {
  if (thread.kind === 'main') return 'the main thread'
  return thread.kind === 'thread' ? `thread "${thread.name}"` : holderName(thread)
}

/** The first frame, without the folders of its file. */
function locationIn(stack: string): string | undefined {
  const [frame = ''] = stack.trim().split('\n')
  return abridged(frame.replace(/^at /, '').replace(/(?:file:)?\/.*\//, ''), textCharactersMax) || undefined
}
