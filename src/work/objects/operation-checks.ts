/** The operations of a service as a caller needs them: their rights, and the checks of options and results. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { decode } from '../../base/codec/codec.ts'
import { checkOptionNames, checkWait } from '../../base/option-checks.ts'
import { checked, type Refusal } from '../../base/schema-check.ts'
import { checkOptions } from '../../kernel/calls/call-binding.ts'
import { rightsOf } from '../../kernel/capabilities/rights.ts'
import { hasState, type OperationDefinition, type Service } from '../../kernel/service.ts'
import { checkText, keyCharactersMax } from '../../core/store/engine-request.ts'
import type { ResourceUse } from '../../core/naming/resources/client.ts'
import type { ObjectCallOptions } from './object-types.ts'

const callOptions = ['key', 'signal', 'timeoutMs', 'priority']

export type Call = (argument: unknown, options?: ObjectCallOptions) => Promise<unknown>

export interface ObjectOperation extends ResourceUse {
  readonly reads: boolean
  readonly output: OperationDefinition['output']
  readonly refusal: Refusal
}

export function checkHasState(service: Service): void {
  if (!hasState(service))
    throw new CardumenError(
      'option-invalid',
      `The service ${service.name} has no durable objects; define it with { state }.`,
    )
}

export function operationsOf(service: Service): ObjectOperation[] {
  return Object.entries(service.operations).map(([operation, { reads = false, right, output }]) => ({
    operation,
    reads,
    rights: rightsOf(right ?? (reads ? 'read' : 'modify')),
    output,
    refusal: { code: 'output-refused', executed: 'yes', subject: `${service.name}.${operation}` },
  }))
}

/** Returns a promise if the schema is asynchronous. @throws CardumenError `output-refused`. */
export function resultOf({ output, refusal }: ObjectOperation, bytes: Uint8Array): unknown {
  return checked(output, decode(bytes), refusal, (value) => value)
}

/** @throws CardumenError `option-invalid`, `name-invalid`. */
export function checkCallOptions(subject: string, options: ObjectCallOptions): void {
  checkOptionNames(subject, options, callOptions)
  checkOptions(options)
  checkWait(options)
  if (options.key !== undefined) checkText(`The key of ${subject}`, options.key, keyCharactersMax)
}
