/**
 * What a user process can do, and how it asks the member that runs it.
 *
 * A user process is not a member. It sends encoded requests to its member, which makes the calls and answers each once.
 *
 *     call     makes a call; of a stream, also reads the first item     result or item, end, or error
 *     next     reads the next item of a stream                          item, end, or error
 *     cancel   cancels a call, or leaves a stream                       end
 *
 * An answer is one byte of `answerKind` and its body. Both sides run the same copy of Cardumen, so there are no versions.
 */
import { CardumenError, type Executed } from '../../base/cardumen-error.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { CallOptions, Client, Operations, Service } from '../../kernel/service.ts'
import { relayedBytesMax } from '../../platform/processes.ts'
import type { CapabilitySet } from '../../core/naming/environment.ts'

/** All that a user process has of its system. */
export interface UserSystem {
  /** The capabilities that were passed to this process, by name. */
  readonly environment: CapabilitySet
  /**
   * A typed client for the object of a capability. Nothing is sent before its first call.
   * @throws CardumenError `option-invalid` for a name, a path, a missing capability, or a service of durable objects.
   */
  open<Ops extends Operations>(service: Service<Ops>, capability: Capability | undefined): Client<Ops>
}

export interface RelayedCall extends Pick<CallOptions, 'timeoutMs' | 'semantics' | 'priority'> {
  readonly kind: 'call'
  readonly id: number
  readonly capability: Capability
  readonly service: string
  readonly operation: string
  readonly isStandard: boolean
  readonly isStream: boolean
  readonly isIdempotent: boolean
  readonly body: Uint8Array
}

export type RelayRequest = RelayedCall | { readonly kind: 'next' | 'cancel'; readonly id: number }

export const answerKind = { value: 0, end: 1, error: 2 } as const

/** @throws CardumenError `too-large` */
export function checkRelayedSize(what: string, { length }: Uint8Array, executed: Executed): void {
  if (length <= relayedBytesMax) return
  const message = `${what} has ${length} bytes; the limit for a user process is ${relayedBytesMax}.`
  throw new CardumenError('too-large', message, { executed })
}
