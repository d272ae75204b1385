/**
 * The answers of a thread to its jobs, on a real thread and on a virtual one.
 *
 * Every job gets an answer, whatever it returned or threw, and the answer always says correctly whether the function ran.
 */
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import { asError, messageOf } from '../base/thrown.ts'
import { isErrorCode } from '../base/error-codes.ts'
import { encodeOwn } from '../base/codec/codec.ts'
import { messageBytesMax } from '../base/frames/cells.ts'
import type { FoundCode } from './project.ts'
import type { RunningJob } from './running-job.ts'
import type { JobFailure, JobReply } from './workers.ts'

/** An encoded `JobReply` with its status. */
export interface Answer {
  readonly status: 'ok' | 'failed'
  readonly reply: Uint8Array
}

export function okAnswer(value: unknown, found?: FoundCode): Answer {
  try {
    const reply: JobReply = found === undefined ? [0, value] : [0, value, found]
    return { status: 'ok', reply: encodeOwn(reply, messageBytesMax) }
  } catch (error) {
    const message = isCardumenError(error) ? `The result: ${error.message.replace('$[1]', '$')}` : messageOf(error)
    return failed({
      code: isCardumenError(error, 'too-large') ? 'too-large' : 'cannot-travel',
      executed: 'yes',
      message,
    })
  }
}

export function generatorAnswer(): Answer {
  return { status: 'ok', reply: encodeOwn([2] satisfies JobReply) }
}

export function unexpectedAnswer(found: FoundCode): Answer {
  return { status: 'failed', reply: encodeOwn([3, undefined, found] satisfies JobReply) }
}

export function thrownAnswer(thrown: unknown, job: RunningJob, found?: FoundCode): Answer {
  if (job.hasUnsendableItem)
    return failed({ code: 'cannot-travel', executed: 'yes', message: `An item: ${messageOf(thrown)}` })
  return failed({ code: 'handler-failed', executed: 'yes', message: messageOf(thrown), error: asError(thrown) }, found)
}

export function malformedAnswer(error: unknown): Answer {
  return failed({
    code: 'input-refused',
    executed: 'no',
    message: 'The job request is malformed.',
    error: asError(error),
  })
}

/** The function did not run, because its module could not be loaded or does not export it. */
export function refusedAnswer({ code, message, cause }: CardumenError): Answer {
  return failed({ code, executed: 'no', message, ...(cause === undefined ? {} : { error: cause }) })
}

/** The job's code has thrown or exited outside of its call. */
export function faultAnswer({ code, executed, message, cause }: CardumenError): Answer {
  return failed({ code, executed, message, ...(cause === undefined ? {} : { error: cause }) })
}

function failed(failure: JobFailure, found?: FoundCode): Answer {
  return { status: 'failed', reply: encodeFailure(failure, found) }
}

export function encodeFailure(failure: JobFailure, found?: FoundCode): Uint8Array {
  return encodeOwn((found === undefined ? [1, failure] : [1, failure, found]) satisfies JobReply)
}

/** The error for the job's caller. The failure comes from another member, so its fields are checked. */
export function errorOfFailure(failure: JobFailure, subject: string, ranAt: string): CardumenError {
  const code = isErrorCode(failure.code) ? failure.code : 'handler-failed'
  const executed = failure.executed === 'no' || failure.executed === 'yes' ? failure.executed : 'unknown'
  const details = failure.error instanceof Error ? { cause: failure.error } : {}
  return new CardumenError(code, `${subject} at ${ranAt}: ${String(failure.message)}`, { executed, ...details })
}
