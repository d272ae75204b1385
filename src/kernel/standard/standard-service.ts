/**
 * The operations that every object answers, whatever its service.
 *
 * They are Amoeba's standard operations, with the rights that it required, and two more for revoking. Their names begin
 * with `std.`, so that none clashes with a service's own operations. This file is the contract, which also gives the
 * client (`open(Standard, capability)`); `standard-operations.ts` implements them for all services.
 */
import { allRights } from '../capabilities/rights.ts'
import {
  anyCapability,
  checked,
  listOf,
  objectOf,
  oneOf,
  optional,
  recordOf,
  type Schema,
  text,
  truth,
  wholeNumber,
} from '../schemas.ts'
import { type Client, defineService } from '../service.ts'
import type { ParameterValue } from './standard-objects.ts'

export const infoCharactersMax = 1_024
/**
 * Objects that one message can touch. The server may have to verify each of them, all in one turn of the event loop.
 */
export const touchObjectsMax = 128
export const parametersMax = 256
export const passCharactersMax = 64
const valueCharactersMax = 65_536

const capability = anyCapability()
const branch: Schema<string> = checked(
  'the branch of a capability: 32 hexadecimal digits',
  (value): value is string => typeof value === 'string' && /^[0-9a-f]{32}$/.test(value),
)
const pass = text(passCharactersMax)
const parameterValue: Schema<ParameterValue> = checked(
  'a string, a number or a boolean',
  (value): value is ParameterValue =>
    typeof value === 'string'
      ? value.length <= valueCharactersMax
      : typeof value === 'boolean' || Number.isFinite(value),
)

const touchInput = objectOf({
  objects: optional(listOf(capability, touchObjectsMax)),
  pass: optional(pass),
  isLast: optional(truth()),
})

const parameter = objectOf({
  type: oneOf('text', 'number', 'truth'),
  description: text(infoCharactersMax),
  value: parameterValue,
  isReadOnly: truth(),
})

/** The operations that every object answers, whatever its service. `system.standard` opens them. */
export const Standard = {
  ...defineService('standard', {
    /** A short line for people. */
    info: { right: 'read', output: text(infoCharactersMax), idempotent: true },
    /** A capability with only these rights, made by the server. A holder can also make it without the server. */
    restrict: { input: objectOf({ rights: wholeNumber(allRights) }), output: capability, idempotent: true },
    /** Statistics of the server, and of the object if it has any. */
    status: { right: 'read', output: recordOf(parameterValue, parametersMax), idempotent: true },
    /**
     * Keeps the object, and others of the same server, from being collected. `pass` names the round of touches that the
     * message belongs to; the message with `isLast` ends the round.
     */
    touch: {
      input: touchInput,
      /** `refused` counts capabilities that this server does not accept. */
      output: objectOf({ touched: wholeNumber(), refused: wholeNumber() }),
      idempotent: true,
    },
    /**
     * Runs one cycle of collection. Call it on the service itself, object 0. `abandon` names rounds of touches that
     * will never be finished because the member that began them is gone.
     */
    age: {
      right: 'all',
      input: objectOf({ abandon: optional(listOf(pass, touchObjectsMax)) }),
      output: objectOf({ objects: wholeNumber(), destroyed: wholeNumber(), failed: wholeNumber() }),
    },
    /** Creates a new object with the contents of another. Call it on the service itself, object 0. */
    copy: { right: ['create', 'read'], input: objectOf({ original: capability }), output: capability },
    destroy: { right: 'destroy' },
    /** Each service decides which rights `getparams` and `setparams` need. */
    getparams: { output: recordOf(parameter, parametersMax), idempotent: true },
    setparams: { input: recordOf(parameterValue, parametersMax) },
    /**
     * Revokes capabilities of the object. Without input: all of them, except for the new one that is returned (right
     * `admin`). With `capability`: that one, which must have been narrowed from the one presented, and all narrowed
     * from it. With `branch`: the same, by its identifier (right `admin`).
     */
    revoke: {
      input: objectOf({ capability: optional(capability), branch: optional(branch) }),
      output: optional(capability),
    },
  }),
  prefix: 'std.',
} as const

type WireClient = Client<(typeof Standard)['operations']>

/** The client of `system.standard`. On the wire, and so in restrictions, the names of operations are in lower case. */
export interface StandardClient extends Omit<WireClient, 'getparams' | 'setparams'> {
  readonly getParams: WireClient['getparams']
  readonly setParams: WireClient['setparams']
}
