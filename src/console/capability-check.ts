/**
 * Notices that the console's capability has expired or was revoked. Only its server knows of a revocation.
 *
 * A server that is stopped or absent refuses nothing: that is when people need the console most.
 */
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import type { System } from '../system/system.ts'

const recheckMs = 1_000
/** Requests wait this long for the server's answer. A later refusal counts for later requests. */
const waitMsMax = 300

export class CapabilityCheck {
  readonly #ask: () => Promise<unknown>
  readonly #expiresAtMs: number
  #checking: Promise<void> | undefined
  #refusal: CardumenError | undefined

  constructor(system: System, capability: Capability) {
    const standard = system.standard(capability)
    this.#ask = () => standard.info()
    this.#expiresAtMs = capability.expiresAtMs ?? Infinity
  }

  /** @throws the CardumenError with which the capability was refused. */
  async pass(): Promise<void> {
    if (Date.now() >= this.#expiresAtMs)
      throw new CardumenError('capability-expired', "The console's capability has expired.")
    await this.begin()
    if (this.#refusal !== undefined) throw this.#refusal
  }

  /** Asks the server, unless it has just been asked. */
  begin(): Promise<void> {
    return (this.#checking ??= this.#check())
  }

  #check(): Promise<void> {
    return new Promise((resolve) => {
      setTimeout(resolve, waitMsMax).unref()
      void this.#ask()
        .catch((error: unknown) => {
          if (isCardumenError(error) && /^(?:capability-|object-unknown$)/.test(error.code)) this.#refusal = error
        })
        .then(() => {
          resolve()
          if (this.#refusal === undefined) setTimeout(() => (this.#checking = undefined), recheckMs).unref()
        })
    })
  }
}
