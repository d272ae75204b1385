/**
 * The capabilities that a process starts with, passed in an environment variable.
 *
 *     CARDUMEN_CAPABILITIES=root=cap:… mailbox=cap:…
 *
 * A process that was started by the system always has the variable; if it is empty, the process starts without
 * capabilities. Only the user that runs a process can read its environment, so the capabilities are as safe there as in
 * the engine's file. Errors contain the name of the variable or of a capability, never its text.
 */
import { Capability } from '../../kernel/capabilities/capability.ts'
import { CardumenError } from '../../base/cardumen-error.ts'

export const capabilitiesVariable = 'CARDUMEN_CAPABILITIES'
export const capabilitiesMax = 64
/**
 * Length limit of the variable, which every operating system accepts. There is room for 64 capabilities without long
 * lists of operations.
 */
export const capabilitiesTextMax = 32_000
/** Name of the root directory's capability. */
export const rootName = 'root'

/** Capabilities by name. The object has no other properties, not even inherited ones. */
export type CapabilitySet = Readonly<Record<string, Capability>>

/**
 * Returns a frozen copy.
 * @throws CardumenError `name-invalid`, `option-invalid` (a value is not a capability), `too-large` over 64.
 */
export function capabilitySet(given: Readonly<Record<string, Capability>>): CapabilitySet {
  checkIsSet(given)
  const entries = Object.entries(given)
  if (entries.length > capabilitiesMax)
    throw new CardumenError('too-large', `A process can start with at most ${capabilitiesMax} capabilities.`)
  const set = Object.create(null) as Record<string, Capability>
  for (const [name, capability] of entries) {
    checkName(name)
    if (!(capability instanceof Capability))
      throw new CardumenError('option-invalid', `The value for "${name}" is not a capability.`)
    set[name] = capability
  }
  return Object.freeze(set)
}

/**
 * The text of the variable. A secret, like the capabilities in it.
 * @throws CardumenError `too-large` over `capabilitiesTextMax`.
 */
export function capabilitiesText(set: CapabilitySet): string {
  const text = Object.entries(set)
    .map(([name, capability]) => `${name}=${Capability.toText(capability)}`)
    .join(' ')
  if (text.length <= capabilitiesTextMax) return text
  throw new CardumenError(
    'too-large',
    `The capabilities of a process take ${text.length} characters; the limit is ${capabilitiesTextMax}.`,
  )
}

/** @throws CardumenError `capability-invalid`: the variable is malformed. */
export function parseCapabilities(text: string): CapabilitySet {
  const set: Record<string, Capability> = {}
  for (const [index, word] of text.split(' ').filter(Boolean).entries()) {
    const at = word.indexOf('=')
    const name = word.slice(0, Math.max(0, at))
    if (!isName(name) || Object.hasOwn(set, name))
      throw unreadable(`entry ${index + 1} has no name, or one that was already used`)
    try {
      set[name] = Capability.parse(word.slice(at + 1))
    } catch (cause) {
      throw unreadable(`"${name}" is not a capability, or is incomplete`, cause)
    }
  }
  return capabilitySet(set)
}

/** Refuses values that are not an object: treating them as "not given" would pass on all capabilities. */
function checkIsSet(given: unknown): void {
  if (typeof given === 'object' && given !== null && !Array.isArray(given)) return
  throw new CardumenError('option-invalid', 'capabilities must be an object with a capability for each name.')
}

function checkName(name: string): void {
  if (isName(name)) return
  throw new CardumenError(
    'name-invalid',
    'The name of a capability must begin with a letter and have 1 to 64 of A-Z a-z 0-9 _ -',
  )
}

function isName(name: string): boolean {
  return /^[A-Za-z][A-Za-z0-9_-]{0,63}$/.test(name)
}

function unreadable(why: string, cause?: unknown): CardumenError {
  return new CardumenError('capability-invalid', `The variable ${capabilitiesVariable} cannot be read: ${why}.`, {
    cause,
  })
}
