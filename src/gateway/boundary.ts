/** What must not cross between two systems: their own capabilities, and errors that describe the inside. */
import { CardumenError, type Executed, isCardumenError } from '../base/cardumen-error.ts'
import { decodeCopy, encode } from '../base/codec/codec.ts'
import { type ErrorCode, errorCodes } from '../base/error-codes.ts'
import { attempt, fieldOf, isError } from '../base/thrown.ts'
import { Capability } from '../kernel/capabilities/capability.ts'

/** The first byte of the only form in which the codec writes capabilities. */
const taggedForm = 0xc1
/** How `[7, 1, bytes]` begins, which is a capability in that form (`base/codec/tagged.ts`). */
const capabilityStart = Buffer.of(0x93, 7, 1)
/** The size of the length that follows each of MessagePack's markers for bytes. */
const lengthBytesOf: Readonly<Record<number, number>> = { 0xc4: 1, 0xc5: 2 }

/** The most capabilities in one argument or result. A gateway encrypts or checks each of them. */
export const capabilitiesPerBodyMax = 1_024

/** Gives what stands for a capability on the other side, or undefined if it must not cross. */
type Translate = (capability: Capability) => Capability | undefined | Promise<Capability | undefined>

/**
 * Replaces the capabilities in an encoded value. A body without any stays as it is, and is not decoded.
 * @throws CardumenError `cannot-travel`, `too-large`; `unreachable` if a capability cannot be checked now.
 */
export async function translated(
  what: string,
  body: Uint8Array,
  executed: Executed,
  translate: Translate,
): Promise<Uint8Array> {
  const refusal = (): CardumenError =>
    new CardumenError(
      'cannot-travel',
      `The ${what} contains a capability that cannot pass between systems: only a grant with "objects" lets a service hand out its objects, and get them back.`,
      { executed },
    )
  const replacements = new Map<string, Capability>()
  let count = 0
  for (const capability of capabilitiesIn(body)) {
    if (++count > capabilitiesPerBodyMax)
      throw new CardumenError('too-large', `The ${what} has over ${capabilitiesPerBodyMax} capabilities.`, { executed })
    const replacement = await Promise.try(translate, capability).catch((error: unknown) => {
      // The error may describe the inside, and does not know whether the call has run.
      if (isCardumenError(error, 'too-large'))
        throw new CardumenError('too-large', `A capability in the ${what} has too many restrictions.`, { executed })
      throw new CardumenError('unreachable', `The gateway cannot check a capability in the ${what} at the moment.`, {
        executed,
      })
    })
    if (replacement === undefined) throw refusal()
    replacements.set(Capability.toText(capability), replacement)
  }
  if (count === 0) return body
  const result = attempt(() => encode(replaced(decodeCopy(body), replacements)))
  if (result === undefined) throw refusal()
  // One that stands in bytes or in an error was not replaced.
  const allowed = new Set(Array.from(replacements.values(), (each) => Capability.toText(each)))
  for (const capability of capabilitiesIn(result)) if (!allowed.has(Capability.toText(capability))) throw refusal()
  return result
}

function replaced(value: unknown, replacements: ReadonlyMap<string, Capability>): unknown {
  const within = (item: unknown): unknown => replaced(item, replacements)
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Capability) return replacements.get(Capability.toText(value)) ?? value
  if (Array.isArray(value)) return value.map(within)
  if (value instanceof Set) return new Set(Array.from(value, within))
  if (value instanceof Map) return new Map(Array.from(value, ([key, item]) => [within(key), within(item)]))
  if (Object.getPrototypeOf(value) !== Object.prototype) return value
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, within(item)]))
}

/**
 * Searches the bytes instead of decoding them. A gateway cannot tell a raw body from an encoded one, so it would have to
 * let pass what fails to decode, and a result with a capability could be made to fail.
 */
export function* capabilitiesIn(body: Uint8Array): Generator<Capability> {
  if (body[0] !== taggedForm) return
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length)
  for (let at = bytes.indexOf(capabilityStart); at >= 0; at = bytes.indexOf(capabilityStart, at + 1)) {
    const lengthAt = at + capabilityStart.length + 1
    const lengthBytes = lengthBytesOf[bytes[lengthAt - 1] ?? 0]
    if (lengthBytes === undefined || lengthAt + lengthBytes > bytes.length) continue
    const start = lengthAt + lengthBytes
    const capability = Capability.fromBytes(body.subarray(start, start + bytes.readUIntBE(lengthAt, lengthBytes)))
    if (capability !== undefined) yield capability
  }
}

/** Codes that are about the partner's own call. They pass, but their messages may name members or other operations. */
const codesPassed: ReadonlySet<ErrorCode> = new Set([
  ...(['timed-out', 'cancelled', 'try-again', 'reply-lost', 'too-large', 'cannot-travel'] as const),
  ...(['operation-unknown', 'right-missing', 'object-unknown', 'output-refused'] as const),
])

/** The error of a call inside this system, as a partner may see it. `executed` is never changed. */
export function forPartner(error: unknown): CardumenError {
  if (!isCardumenError(error)) return new CardumenError('unreachable', 'The gateway failed.', { executed: 'unknown' })
  const { code, message, executed, cause } = error
  if (code === 'input-refused') return new CardumenError(code, message, { executed })
  if (codesPassed.has(code)) return new CardumenError(code, errorCodes[code], { executed })
  if (code === 'handler-failed' && isOwnWords(cause)) return new CardumenError(code, message, { executed, cause })
  if (code === 'handler-failed') return new CardumenError(code, 'The handler failed.', { executed })
  if (code.startsWith('capability-'))
    return new CardumenError('capability-refused', 'The service refuses the capability behind the grant.', { executed })
  return new CardumenError('unreachable', 'The service behind the gateway is not available.', { executed })
}

/** Errors of Cardumen name members, and those of Node name files and addresses. */
function isOwnWords(thrown: unknown): boolean {
  if (!isError(thrown) || isCardumenError(thrown) || fieldOf(thrown, 'syscall') !== undefined) return false
  const code = fieldOf(thrown, 'code')
  return typeof code !== 'string' || !code.startsWith('ERR_')
}
