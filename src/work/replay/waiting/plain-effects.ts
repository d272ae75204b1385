/**
 * Refuses writes and locks that a durable function makes through Cardumen outside of its steps, such as starting
 * another job.
 *
 * A job without steps may do both. But a function with steps is replayed, and each replay would repeat the write, or
 * wait for the lock that an earlier execution took. It is not always known beforehand whether a function has steps. So
 * whichever comes second is refused: the write or lock, or the step.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { NonRetryableError } from '../values/retry-errors.ts'

/** A lock that the function has asked for outside of a step, whether or not it has been granted. */
export interface PlainHold {
  /** Such as `the lock /locks/invoices`. */
  readonly label: string
  /** Set once it is granted. */
  grant?: { readonly isReleased: boolean; release(): void }
  /** Set if the request has failed, or the hold has ended without a `grant`. */
  isOver?: boolean
}

const holdHint =
  'Take it in the body of a step. To keep runs apart across steps, use a queue with a limit of 1 and keepSlot.'

export class PlainEffects {
  #firstWrite: string | undefined
  #holds: PlainHold[] = []
  #hasRefusedStep = false

  addWrite(name: string): void {
    this.#firstWrite ??= name
  }

  addHold(hold: PlainHold): void {
    this.#holds = [...this.#holds.filter(isHeld), hold]
  }

  /** @throws CardumenError `not-durable` */
  checkStep(name: string): void {
    const hold = this.#holds.find(isHeld)
    if (hold === undefined && this.#firstWrite === undefined) return
    this.#hasRefusedStep = true
    const subject = `The step "${name}" was refused, since`
    if (hold !== undefined)
      throw refusal(`${subject} its function holds or awaits ${hold.label}, which cannot outlast a wait.`, holdHint)
    const write = this.#firstWrite as string
    throw refusal(
      `${subject} its function has called ${write} before it, which each replay would repeat.`,
      hintOf(write),
    )
  }

  /**
   * Releases the locks of a function that has ended. A refusal may have made it skip that, and a later replay would
   * then block.
   */
  onEnded(hasSteps: boolean): void {
    if (hasSteps || this.#hasRefusedStep) for (const { grant } of this.#holds) grant?.release()
  }
}

export function refusalOfWrite(name: string): CardumenError {
  return refusal(`The call of ${name} outside of a step was refused, since each replay would repeat it.`, hintOf(name))
}

export function refusalOfHold({ label }: PlainHold, stepLabel: string): CardumenError {
  return refusal(`The function cannot take ${label} outside of a step while its ${stepLabel} is pending.`, holdHint)
}

function hintOf(write: string): string {
  return write.endsWith('.start') ? 'Use step.start or step.call.' : 'Move that call into the body of a step.'
}

function refusal(message: string, hint: string): CardumenError {
  const cause = new NonRetryableError('Another attempt would be refused too.')
  // The failure of a run quotes only the message.
  return new CardumenError('not-durable', `${message} ${hint}`, { cause })
}

function isHeld({ grant, isOver }: PlainHold): boolean {
  return isOver !== true && grant?.isReleased !== true
}
