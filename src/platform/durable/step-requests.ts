/**
 * Checks the calls of `step` and turns them into requests to the replayer.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { bytesToHex } from '@noble/hashes/utils.js'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { toUtf8 } from '../../base/text.ts'
import { textOf } from '../../base/thrown.ts'
import type { StepIdentity } from './journal.ts'
import type { ReceiveOptions, Step, StepContext, StepOptions } from './step.ts'

const nameLengthMax = 256
/** The usual limit for idempotency keys. */
const keyLengthMax = 255
/** A hundred years. */
const durationMsMax = 3_155_760_000_000

export interface BodyRequest {
  readonly type: 'step'
  readonly body: (context: StepContext) => unknown
  readonly attempts: number
  readonly timeoutMs: number | undefined
  readonly once: boolean
  pauseMsAfter(attempt: number): number
}

export interface ReceiveRequest {
  readonly type: 'receive'
  readonly schema: StandardSchemaV1
  readonly timeoutMs: number | undefined
}

export interface ChildRequest {
  readonly type: 'call' | 'start'
  readonly functionName: string
  readonly value: Uint8Array
}

export type StepRequest =
  | BodyRequest
  | ReceiveRequest
  | ChildRequest
  | { readonly type: 'sleep'; readonly durationMs: number }

export interface StepTaker {
  ask(name: string, request: StepRequest): Promise<unknown>
  exportNameOf(target: unknown): string | undefined
  encode(value: unknown, subject: string): Uint8Array
}

export function stepOver(taker: StepTaker): Step {
  const ask = (name: string, request: () => StepRequest): Promise<never> => {
    try {
      checkName(name)
      return taker.ask(name, request()) as Promise<never>
    } catch (error) {
      return Promise.reject(error as Error)
    }
  }
  const step: Step = (name, body, options) => ask(name, () => bodyRequest(name, body, options ?? {}))
  step.sleep = (name, durationMs) => ask(name, () => sleepRequest(name, durationMs))
  step.receive = (name, schema, options) => ask(name, () => receiveRequest(name, schema, options ?? {}))
  step.call = (name, target, ...args) => ask(name, () => childRequest('call', name, target, args, taker))
  step.start = (name, target, ...args) => ask(name, () => childRequest('start', name, target, args, taker))
  return step
}

/** The key of a step, and of the run that it starts. Other systems store these keys, so the form must never change. */
export function stepKey(runKey: string, { name, occurrence }: StepIdentity): string {
  const key = `${encodeURI(runKey.toWellFormed())}/${encodeURIComponent(name)}${occurrence === 0 ? '' : `#${occurrence + 1}`}`
  if (key.length <= keyLengthMax) return key
  const digest = bytesToHex(sha256(toUtf8(key)))
  return `${key.slice(0, keyLengthMax - digest.length - 1)}#${digest}`
}

/** Names a step in a message. */
export function labelOf({ type, name, occurrence }: StepIdentity): string {
  return `${type === 'step' ? type : `step.${type}`} "${name}"${occurrence === 0 ? '' : ` (number ${occurrence + 1})`}`
}

function checkName(name: unknown): void {
  if (typeof name === 'string' && name !== '' && name.length <= nameLengthMax && name.isWellFormed()) return
  throw new CardumenError(
    'name-invalid',
    `The step name "${textOf(name).slice(0, 40)}" is not valid: use a text of 1 to ${nameLengthMax} characters.`,
  )
}

function bodyRequest(name: string, body: BodyRequest['body'], options: StepOptions): BodyRequest {
  if (typeof body !== 'function') throw invalid(name, 'The body', `of type ${typeof body}`, 'a function')
  checkOptions(name, options, ['attempts', 'backoff', 'timeoutMs', 'once'])
  const { attempts = 1, backoff = {}, once = false } = options
  if (!(Number.isInteger(attempts) || attempts === Infinity) || attempts < 1)
    throw invalid(name, 'attempts', attempts, 'a whole number from 1, or Infinity')
  if (typeof once !== 'boolean') throw invalid(name, 'once', once, 'true or false')
  if (once && attempts > 1) throw invalid(name, 'attempts', attempts, '1 for a step that runs once')
  if (typeof backoff !== 'object' || backoff === null)
    throw invalid(name, 'backoff', backoff, 'an object with initialMs, factor or maxMs')
  checkOptions(name, backoff, ['initialMs', 'factor', 'maxMs'])
  const { initialMs = 100, factor = 2, maxMs = Math.max(initialMs, 60_000) } = backoff
  checkDuration(name, 'backoff.initialMs', initialMs)
  checkDuration(name, 'backoff.maxMs', maxMs)
  if (!Number.isFinite(factor) || factor < 1) throw invalid(name, 'backoff.factor', factor, 'at least 1')
  const pauseMsAfter = (attempt: number): number =>
    initialMs === 0 ? 0 : Math.min(maxMs, initialMs * factor ** (attempt - 1))
  return { type: 'step', body, attempts, once, timeoutMs: timeoutOf(name, options.timeoutMs), pauseMsAfter }
}

/** A negative duration is a time that has passed. */
function sleepRequest(name: string, durationMs: number): StepRequest {
  if (!(durationMs < 0)) checkDuration(name, 'The duration', durationMs)
  return { type: 'sleep', durationMs: Math.max(0, durationMs) }
}

function receiveRequest(name: string, schema: StandardSchemaV1 | undefined, options: ReceiveOptions): ReceiveRequest {
  if (typeof schema?.['~standard']?.validate !== 'function')
    throw invalid(name, 'The schema', schema, 'a Standard Schema, such as one of zod')
  checkOptions(name, options, ['timeoutMs'])
  return { type: 'receive', schema, timeoutMs: timeoutOf(name, options.timeoutMs) }
}

function childRequest(
  type: ChildRequest['type'],
  name: string,
  target: unknown,
  args: readonly unknown[],
  taker: StepTaker,
): ChildRequest {
  const functionName = taker.exportNameOf(target)
  if (functionName === undefined)
    throw new CardumenError(
      'function-unknown',
      `The function of step.${type} "${name}" is not an export of the run's module: export or re-export it there.`,
    )
  return { type, functionName, value: taker.encode(args, `The arguments of step.${type} "${name}"`) }
}

/** Node runs TypeScript unchecked, and a misspelt option would show only when the step first fails. */
function checkOptions(name: string, options: object, known: readonly string[]): void {
  if (typeof options !== 'object') throw invalid(name, 'The last argument', options, 'an object of options')
  const unknown = Object.keys(options).find((option) => !known.includes(option))
  if (unknown !== undefined) throw invalid(name, 'An option', `"${unknown}"`, `one of: ${known.join(', ')}`)
}

function timeoutOf(name: string, timeoutMs: number | undefined): number | undefined {
  if (timeoutMs === undefined || timeoutMs === Infinity) return undefined
  checkDuration(name, 'timeoutMs', timeoutMs)
  return timeoutMs
}

function checkDuration(name: string, option: string, valueMs: number): void {
  if (!Number.isFinite(valueMs) || valueMs < 0 || valueMs > durationMsMax)
    throw invalid(name, option, valueMs, 'a number of milliseconds, from 0 to a hundred years')
}

function invalid(name: string, option: string, value: unknown, expected: string): CardumenError {
  return invalidOption(`${option} of step "${name}"`, textOf(value), expected)
}
