/**
 * Members form departments of three. A head knows the load of its own members, and the dean one number for each
 * department. A job climbs only until a free processor is known, so no member has to know of all the others.
 *
 *   home            its head        dean            other head
 *   | JOB --------->| JOB --------->|               |   the department is busy
 *   |               |               | JOB --------->|   which gives it to its least loaded member
 *   |               |               |<------- LEAST |   sent whenever that number changes
 *
 * The first member of a department that is up is its head, and the first of all is the dean.
 */
import { lowestBidder } from '../../protocols/allocation/lowest-bid.ts'
import type { LabContext } from '../protocol/algorithm.ts'
import { allocationBy, type Processor, withFourMembers } from './job-processor.ts'

/** The lowest load in the sender's department. */
type Message = { readonly kind: 'LEAST'; readonly load: number }

interface Office {
  /** What this head last reported; undefined if the dean may not know it. */
  reported: number | undefined
  /** For the dean: the last report of each head. */
  readonly reports: Map<string, number>
}

const departmentSize = 3

/** The algorithm `hierarchical`: a job climbs a tree until a free processor is known. */
export const hierarchical = allocationBy<Office, Message>({
  name: 'hierarchical',
  about: 'a job climbs a tree until a free processor is known',
  source: 'Wittie and van Tilborg, 1980',
  bugs: {
    'run-and-escalate': {
      about: 'queues a job and passes it up as well',
      breaks: 'runs-once',
      change: withFourMembers,
    },
  },
  own: () => ({ reported: 0, reports: new Map() }),

  place(processor, job, order) {
    const { context, state } = processor
    const { self, members, isUp, random, bug } = context
    if (order === undefined) return processor.hand(job, headOf(context, self), 'place')
    if (order === 'escalate') {
      const heads = members.filter(isUp).map((member) => headOf(context, member))
      const reports = new Map(heads.map((head) => [head, state.own.reports.get(head) ?? 0]))
      return processor.hand(job, lowestBidder(reports, random) ?? self, 'assign')
    }
    const loads = loadsOf(processor)
    const mustClimb = order === 'place' && Math.min(...loads.values()) > 0
    if (mustClimb) processor.hand(job, members.find(isUp) ?? self, 'escalate')
    if (!mustClimb || bug === 'run-and-escalate') processor.hand(job, lowestBidder(loads, random) ?? self)
  },

  onInput(processor, input) {
    const { state, context, effects } = processor
    const { self, members, isUp } = context
    if (input.kind === 'message' && input.message.kind === 'LEAST')
      state.own.reports.set(input.from, input.message.load)
    if (input.kind === 'down') state.own.reports.delete(input.peer)
    if (input.kind === 'down' || input.kind === 'up') state.own.reported = undefined
    const load = Math.min(...loadsOf(processor).values())
    if (headOf(context, self) !== self || load === state.own.reported) return
    state.own.reported = load
    effects.send(members.find(isUp) ?? self, { kind: 'LEAST', load })
  },
})

/** The members of this member's department that are up. */
function departmentOf({ members, isUp }: LabContext, member: string): string[] {
  const first = Math.floor(members.indexOf(member) / departmentSize) * departmentSize
  return members.slice(first, first + departmentSize).filter(isUp)
}

function headOf(context: LabContext, member: string): string {
  return departmentOf(context, member)[0] ?? member
}

/** A head knows these without asking, since all jobs of its department pass through it. */
function loadsOf({ state, context }: Processor<Office, Message>): Map<string, number> {
  const running = state.handed.filter(({ order }) => order === 'run')
  const loadOf = (member: string): number => running.filter(({ to }) => to === member).length
  return new Map(departmentOf(context, context.self).map((member) => [member, loadOf(member)]))
}
