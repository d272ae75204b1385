/**
 * A coordinator keeps the only queue, and gives a job to a processor only when that is free.
 *
 *   home            coordinator     free
 *   | JOB --------->| JOB --------->|
 *   |<-------- DONE |<-------- DONE |   the coordinator hands out the next job
 *
 * No job waits while a processor is idle, which makes this the M/M/n queue. The coordinator is the first member that is
 * up. Two may act for a while after a restart; jobs then queue at processors, which costs only time.
 */
import { allocationBy, type Job, withFourMembers } from './job-processor.ts'

/** The algorithm `central-queue`: one queue, from which free processors get jobs. */
export const centralQueue = allocationBy<Job[]>({
  name: 'central-queue',
  about: 'one queue, from which free processors get jobs',
  source: 'Erlang, 1917',
  bugs: {
    'no-wake-up': { about: 'looks at the queue only when a job arrives', breaks: 'results', change: withFourMembers },
  },
  own: () => [],

  place(processor, job, order) {
    const { self, members, isUp } = processor.context
    if (order === 'place') processor.state.own.push(job)
    else processor.hand(job, members.find(isUp) ?? self, 'place')
  },

  onInput(processor, input) {
    const { members, isUp, bug } = processor.context
    const { own: waiting, handed } = processor.state
    if (bug === 'no-wake-up' && input.kind === 'message' && input.message.kind === 'DONE') return
    for (const member of members.filter(isUp)) {
      const isBusy = handed.some(({ to, order }) => to === member && order === 'run')
      const job = isBusy ? undefined : waiting.shift()
      if (job !== undefined) processor.hand(job, member)
    }
  },
})
