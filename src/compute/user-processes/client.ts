/** The side of a user process: typed clients whose calls its member makes. */
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import { unlessPrinted } from '../../base/logged.ts'
import { checkOptionNames, checkWait } from '../../base/option-checks.ts'
import { checked, type Refusal } from '../../base/schema-check.ts'
import { checkOptions, decodeOutput, encodeInput } from '../../kernel/calls/call-binding.ts'
import { decodeError } from '../../kernel/calls/errors-on-the-wire.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { type CallOptions, clientOf, hasState, type Service } from '../../kernel/service.ts'
import type { Relay } from '../../platform/processes.ts'
import { capabilitiesVariable, parseCapabilities } from '../../core/naming/environment.ts'
import { answerKind, checkRelayedSize, type RelayRequest, type UserSystem } from './interface.ts'

/** @param variables - of the process. */
export function userSystemOf(relay: Relay, variables: Readonly<Record<string, string | undefined>>): UserSystem {
  let lastId = 0
  const ask = (request: RelayRequest): Promise<Uint8Array> => relay(encode(request))

  /** Yields the items of a stream, or the one result of any other call. */
  async function* results(
    service: Service,
    operation: string,
    capability: Capability,
    input: unknown,
    options: CallOptions = {},
  ): AsyncGenerator<unknown, void> {
    const subject = `${service.name}.${operation}`
    const definition = service.operations[operation] ?? {}
    const refusal: Refusal = { code: 'output-refused', executed: 'yes', subject }
    checkOptionNames(subject, options, ['signal', 'timeoutMs', 'semantics', 'priority'])
    checkWait(options)
    checkOptions(options)
    const body = encodeInput({ subject, definition }, input)
    checkRelayedSize(`The argument of ${subject}`, body, 'no')
    const { signal, ...terms } = options
    if (signal?.aborted === true)
      throw new CardumenError('cancelled', `${subject} was cancelled.`, { cause: signal.reason })
    const id = ++lastId
    const isStream = definition.stream === true
    const flags = { isStream, isStandard: service.prefix !== undefined, isIdempotent: definition.idempotent === true }
    // If the member is gone, so is the call.
    const cancel = (): void => void ask({ kind: 'cancel', id }).catch(() => undefined)
    signal?.addEventListener('abort', cancel)
    let isOpen = false
    try {
      let answer = await ask({
        kind: 'call',
        id,
        capability,
        service: service.name,
        operation,
        body,
        ...flags,
        ...terms,
      })
      for (;;) {
        isOpen = isStream && answer[0] === answerKind.value
        if (answer[0] === answerKind.end) return
        if (answer[0] === answerKind.error) throw decodeError(answer.subarray(1))
        const value = decodeOutput({ definition, refusal }, answer.subarray(1))
        yield await checked(definition.raw === true ? undefined : definition.output, value, refusal, (each) => each)
        answer = await ask({ kind: 'next', id })
      }
    } finally {
      signal?.removeEventListener('abort', cancel)
      if (isOpen) cancel()
    }
  }

  return {
    environment: parseCapabilities(variables[capabilitiesVariable] ?? ''),
    open(service, capability) {
      if (!(capability instanceof Capability))
        throw invalidOption('The target of open', typeof capability, 'a capability in a user process')
      if (hasState(service))
        throw invalidOption('The service to open', service.name, 'one without durable objects in a user process')
      const functions = Object.entries(service.operations).map(([operation, { stream }]) => {
        const all = (input: unknown, options?: CallOptions): AsyncGenerator<unknown, void> =>
          results(service, operation, capability, input, options)
        const first = async (input: unknown, options?: CallOptions): Promise<unknown> => {
          for await (const result of all(input, options)) return result
          return undefined
        }
        return [operation, stream === true ? all : unlessPrinted(operation, first)] as const
      })
      return clientOf(service, functions)
    },
  }
}
