/**
 * Detects deadlock at a coordinator, the first member, which joins the members' reports into one wait-for graph.
 *
 *   m2                m1                m3
 *   | REPORT -------->|<-------- REPORT |   the reports form a cycle
 *   |<--------- QUERY | QUERY --------->|
 *   | ANSWER -------->|<-------- ANSWER |   both waits still have the same timestamps
 *   |                 | ABORT --------->|   the youngest is the victim
 *
 * Reports are of different ages, so their cycle may never have existed: a false deadlock. The query cures that. A wait
 * that was reported before it and again in an answer existed when the query left, and so did a cycle of such waits. Each
 * member stamps its waits with its own count of changes, since no two members' stamps are ever compared.
 */
import type { Algorithm, LabContext, LabEffects } from '../protocol/algorithm.ts'
import { clientsFinish } from '../protocol/algorithm-claim.ts'
import { dataText } from '../protocol/data-text.ts'
import {
  type Attempt,
  byAge,
  initialLocking,
  type Locking,
  type LockMessage,
  stepLocking,
} from './transaction-locking.ts'
import { type Call, cycleThrough, deadlockProblem, noFalseDeadlock, type Outcome, type Wait } from './problem.ts'

interface Report extends Wait, Attempt {
  readonly stamp: number
}

type Message =
  LockMessage | { readonly kind: 'REPORT' | 'ANSWER'; readonly wait: Report | undefined } | { readonly kind: 'QUERY' }
type Timer = 'retry' | 'report' | 'poll'
type Sink = LabEffects<Message, Timer, Outcome>

interface State extends Locking {
  stamp: number
  isReportDue: boolean
  /** At the coordinator: the latest report of each member that waits. */
  readonly graph: Map<string, Report>
  /** The members that have not answered the query, and those whose report has not changed since it left. */
  unanswered: Set<string>
  unchanged: Set<string>
}

export const reportings = ['each-change', 'periodic', 'on-demand'] as const

interface Settings {
  readonly reporting: (typeof reportings)[number]
}

const periodMs = 100

/** The algorithm `central-detector`: a coordinator looks for cycles in all reports. */
export const centralDetector: Algorithm<State, Message, Timer, Call, Outcome, never, Settings> = {
  name: 'central-detector',
  about: 'a coordinator looks for cycles in all reports',
  source: 'Ho and Ramamoorthy, 1982',
  ...deadlockProblem,
  settings: { reporting: reportings },
  claims: [noFalseDeadlock, clientsFinish],
  exploration: { members: 2, timerFiringsMax: 5 },
  bugs: {
    'no-query': {
      about: 'believes a cycle of reports that are of different ages',
      breaks: 'no-false-deadlock',
      change: { exploration: { members: 3, timerFiringsMax: 0 } },
    },
  },

  initial: (setup) => ({
    ...initialLocking(setup),
    stamp: 0,
    isReportDue: false,
    graph: new Map(),
    unanswered: new Set(),
    unchanged: new Set(),
  }),

  start(_state, { index, settings }, effects) {
    if (index === 0 && settings.reporting === 'on-demand') effects.setTimer('poll', periodMs)
  },

  step(state, input, context, effects) {
    const { awaits } = state
    stepLocking(state, input, context, effects)
    const isCoordinatorNew = input.kind === 'up' && input.peer === context.members[0]
    if (state.awaits !== awaits || isCoordinatorNew) onChange(state, context, effects)
    if (input.kind === 'down') onReport(state, input.peer, undefined, true, context, effects)
    else if (input.kind === 'timer' && input.timer === 'report') report(state, 'REPORT', context, effects)
    else if (input.kind === 'timer' && input.timer === 'poll') {
      if (state.unanswered.size === 0) query(state, context, effects)
      effects.setTimer('poll', periodMs)
    } else if (input.kind === 'message') {
      const { from, message } = input
      if (message.kind === 'QUERY') report(state, 'ANSWER', context, effects)
      else if (message.kind === 'REPORT' || message.kind === 'ANSWER')
        onReport(state, from, message.wait, message.kind === 'ANSWER', context, effects)
    }
  },

  describe(message) {
    if (message.kind !== 'REPORT' && message.kind !== 'ANSWER') return dataText(message)
    const { kind, wait } = message
    return wait ? dataText({ kind, holds: wait.holds, awaits: wait.awaits, stamp: wait.stamp }) : `${kind} no wait`
  },
}

function onChange(state: State, context: LabContext<Settings>, effects: Sink): void {
  const { reporting } = context.settings
  state.stamp++
  if (reporting === 'each-change') report(state, 'REPORT', context, effects)
  else if (reporting === 'periodic' && !state.isReportDue) {
    state.isReportDue = true
    effects.setTimer('report', periodMs)
  }
}

function report(state: State, kind: 'REPORT' | 'ANSWER', { members }: LabContext, effects: Sink): void {
  const { attempt, holds, awaits, stamp } = state
  if (kind === 'REPORT') state.isReportDue = false
  const wait = awaits === undefined ? undefined : { ...attempt, holds, awaits, stamp }
  effects.send(members.slice(0, 1), { kind, wait })
}

function onReport(
  state: State,
  from: string,
  wait: Report | undefined,
  isAnswer: boolean,
  context: LabContext,
  effects: Sink,
): void {
  const { graph, unanswered, unchanged } = state
  if (wait?.stamp !== graph.get(from)?.stamp) unchanged.delete(from)
  if (wait === undefined) graph.delete(from)
  else graph.set(from, wait)
  if (isAnswer) unanswered.delete(from)
  if (unanswered.size > 0) return
  const believed = [...graph.values()].filter(({ member }) => unchanged.has(member) || context.bug === 'no-query')
  for (const { member, id, awaits } of victimsAmong(believed)) {
    graph.delete(member)
    effects.send(member, { kind: 'ABORT', id, awaits })
  }
  unchanged.clear()
  if (victimsAmong([...graph.values()]).length > 0) query(state, context, effects)
}

function query(state: State, { members, isUp }: LabContext, effects: Sink): void {
  state.unchanged = new Set(state.graph.keys())
  state.unanswered = new Set(members.filter(isUp))
  effects.send(state.unanswered, { kind: 'QUERY' })
}

/** The youngest of each cycle. */
function victimsAmong(waits: readonly Report[]): Report[] {
  return waits.toSorted(byAge).filter((wait, index, sorted) => cycleThrough(wait, sorted.slice(0, index)).length > 0)
}
