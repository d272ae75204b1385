/**
 * Rate-monotonic scheduling: the shorter a task's period, the higher its fixed priority.
 *
 *   A, 2 in 4    |AA..|AA..|AA..|
 *   B, 5 in 10   |..BB ..BB ..|B      the processor could do it all, yet B is late; so B is not admitted
 *
 * A job is slowest when all more urgent tasks release a job with it. Even then, k tasks are on time if they use at most
 * k(2^(1/k) - 1) of the processor. That bound refuses some sets that would work; computing each task's response time in
 * that worst case (Joseph and Pandya, 1986) is exact. `periodic-processor.ts` has the messages.
 */
import type { Algorithm } from '../protocol/algorithm.ts'
import { type Call, type Outcome, realTimeProblem, type Task } from './problem.ts'
import { initialProcessor, type Message, type Processor, stepProcessor, utilisationOf } from './periodic-processor.ts'

interface Settings {
  readonly admission: 'bound' | 'response-time'
}

/** The algorithm `rate-monotonic`: the task with the shortest period runs first. */
export const rateMonotonic: Algorithm<Processor, Message, 'tick', Call, Outcome, never, Settings> = {
  name: 'rate-monotonic',
  about: 'the task with the shortest period runs first',
  source: 'Liu and Layland, 1973',
  ...realTimeProblem,
  settings: { admission: ['bound', 'response-time'] },
  bugs: {
    'fill-up': { about: 'admits tasks until the processor is fully used', breaks: 'deadlines' },
    'admit-all': { about: 'has no admission test', breaks: 'deadlines' },
  },

  initial: initialProcessor,

  step(state, input, context, effects) {
    stepProcessor(state, input, context, effects, {
      rank: ({ period }) => period,
      fits(tasks) {
        if (context.bug === 'admit-all') return true
        if (context.bug === 'fill-up') return utilisationOf(tasks) <= 1
        if (context.settings.admission === 'bound')
          return utilisationOf(tasks) <= tasks.length * (2 ** (1 / tasks.length) - 1)
        const ranked = tasks.toSorted((left, right) => left.period - right.period)
        return ranked.every((task, index) => respondsInTime(task, ranked.slice(0, index)))
      },
    })
  },
}

/** Looks for a time by which the job, and all more urgent jobs released before that time, are done. */
function respondsInTime({ cost, period }: Task, moreUrgent: readonly Task[]): boolean {
  for (let time = cost; time <= period;) {
    let work = cost
    for (const other of moreUrgent) work += Math.ceil(time / other.period) * other.cost
    if (work === time) return true
    time = work
  }
  return false
}
