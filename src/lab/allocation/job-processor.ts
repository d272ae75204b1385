/**
 * What all policies share: a processor that runs one job at a time, and can hand a job to another.
 *
 *   home            other
 *   | JOB --------->|   the policy has chosen `other`, which may hand the job on
 *   |<-------- DONE |   the result returns along the same path
 *
 * The papers assume that nothing crashes. Here a member remembers what it has handed on, and places it again if the
 * receiver crashes. So a job runs at least once while its home lives, and twice only after a crash.
 */
import type { Algorithm, LabContext, LabEffects, LabInput } from '../protocol/algorithm.ts'
import { dataText } from '../protocol/data-text.ts'
import { type Call, claims, type Outcome, submissions } from './problem.ts'

export interface Job {
  readonly id: string
  readonly home: string
  readonly slices: number
  readonly sliceMs: number
  /** The state that the job saves after each slice: how many it has done, and their sum. */
  readonly done: number
  readonly sum: number
  /** The member that awaits the result; undefined for a job that was submitted here. */
  readonly from?: string
}

/** What the receiver of a job must do: run it, or decide again. The last two go up and down a hierarchy. */
type Order = 'run' | 'place' | 'escalate' | 'assign'
type Transfer =
  | { readonly kind: 'JOB'; readonly job: Job; readonly order: Order }
  | { readonly kind: 'DONE'; readonly id: string; readonly sum: number }
type Kinded = { readonly kind: string }

export interface State<Own> {
  /** The first job is running. */
  queue: Job[]
  handed: { readonly job: Job; readonly to: string; readonly order: Order }[]
  readonly own: Own
}

export type Allocation<Own, Message, Settings = object> = Algorithm<
  State<Own>,
  Message | Transfer,
  'slice',
  Call,
  Outcome,
  never,
  Settings
>
export type PolicyInput<Message> = LabInput<Message | Transfer, 'slice', Call>

interface Policy<Own, Message extends Kinded, Settings>
  extends Omit<Allocation<Own, Message, Settings>, 'initial' | 'step'> {
  readonly own: () => Own
  /** Decides where a job goes. `order` is undefined for a new job, and for one whose processor has crashed. */
  readonly place: (processor: Processor<Own, Message, Settings>, job: Job, order?: Order) => void
  /** Receives every input, after the processor has dealt with it. */
  readonly onInput?: (processor: Processor<Own, Message, Settings>, input: PolicyInput<Message>) => void
}

const exploration = { crashesMax: 1, restarts: false, draws: 'each', timerFiringsMax: Infinity } as const

/** The change for a planted bug that needs more jobs than three members submit. */
export const withFourMembers = { exploration: { ...exploration, members: 4 } }

/** Makes an algorithm of a policy and the processor. */
export function allocationBy<Own, Message extends Kinded = never, Settings extends object = object>({
  own,
  place,
  onInput,
  ...described
}: Policy<Own, Message, Settings>): Allocation<Own, Message, Settings> {
  return {
    links: 'fifo',
    detector: true,
    exploration,
    client: submissions,
    claims,
    describe: (message) => (isTransfer(message) ? transferText(message) : dataText(message)),
    ...described,
    initial: () => ({ queue: [], handed: [], own: own() }),
    step(state, input, context, effects) {
      const processor = new Processor(state, context, effects)
      processor.take(input, (job, order) => place(processor, job, order))
      onInput?.(processor, input)
    },
  }
}

/** A member's state, context and effects during one step. */
export class Processor<Own, Message extends Kinded = never, Settings = object> {
  readonly state: State<Own>
  readonly context: LabContext<Settings>
  readonly effects: LabEffects<Message | Transfer, 'slice', Outcome>

  constructor(
    state: State<Own>,
    context: LabContext<Settings>,
    effects: LabEffects<Message | Transfer, 'slice', Outcome>,
  ) {
    this.state = state
    this.context = context
    this.effects = effects
  }

  run(job: Job): void {
    if (this.state.queue.push(job) === 1) this.beginSlice()
  }

  /** Runs the job here if the other member is down. */
  hand(job: Job, to: string, order: Order = 'run'): void {
    if (!this.context.isUp(to)) return this.run(job)
    if (to !== this.context.self) this.effects.reached('job moved')
    this.state.handed.push({ job, to, order })
    this.effects.send(to, { kind: 'JOB', job, order })
  }

  /** Draws up to `count` different members that are up. */
  draw(among: readonly string[], count: number): string[] {
    const { isUp, random } = this.context
    const left = among.filter(isUp)
    return Array.from({ length: Math.min(count, left.length) }, () => left.splice(random.below(left.length), 1)).flat()
  }

  beginSlice(): void {
    this.effects.setTimer('slice', this.state.queue[0]?.sliceMs ?? Number.POSITIVE_INFINITY)
  }

  take(input: PolicyInput<Message>, place: (job: Job, order?: Order) => void): void {
    if (input.kind === 'timer') return this.#endSlice()
    if (input.kind === 'call' && input.call.kind === 'submit') {
      const { id, slices, sliceMs } = input.call
      return place({ id, slices, sliceMs, home: this.context.self, done: 0, sum: 0 })
    }
    if (input.kind === 'down') return this.#takeBack(input.peer).forEach((job) => place(job))
    if (input.kind !== 'message' || !isTransfer(input.message)) return
    const { from, message } = input
    if (message.kind === 'DONE') this.#onDone(from, message.id, message.sum)
    else if (message.order === 'run') this.run({ ...message.job, from })
    else place({ ...message.job, from }, message.order)
  }

  #endSlice(): void {
    const job = this.state.queue.shift()
    if (job === undefined) return
    const saved = { ...job, done: job.done + 1, sum: job.sum + job.done + 1 }
    if (saved.done < job.slices) this.state.queue.unshift(saved)
    else {
      this.effects.outcome({ kind: 'ran', id: job.id })
      this.#report(job, saved.sum)
    }
    this.beginSlice()
  }

  #onDone(from: string, id: string, sum: number): void {
    const { handed } = this.state
    const index = handed.findLastIndex(({ job, to }) => job.id === id && to === from)
    if (index >= 0) for (const { job } of handed.splice(index, 1)) this.#report(job, sum)
  }

  #report({ id, from }: Job, sum: number): void {
    if (from === undefined) this.effects.outcome({ kind: 'result', id, sum })
    else this.effects.send(from, { kind: 'DONE', id, sum })
  }

  #takeBack(crashed: string): Job[] {
    const lost = this.state.handed.filter(({ to }) => to === crashed)
    this.state.handed = this.state.handed.filter(({ to }) => to !== crashed)
    if (lost.length > 0) this.effects.reached('job placed again')
    return lost.map(({ job }) => job)
  }
}

function isTransfer(message: Kinded): message is Transfer {
  return message.kind === 'JOB' || message.kind === 'DONE'
}

function transferText(transfer: Transfer): string {
  if (transfer.kind === 'DONE') return `DONE ${transfer.id}`
  const { job, order } = transfer
  return `JOB ${job.id}, ${order} it${job.done === 0 ? '' : ` from slice ${job.done + 1}`}`
}
