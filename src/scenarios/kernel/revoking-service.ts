/**
 * The service of the scenario `revoking`, and a run's memory outside all members: every capability that was handed out,
 * what it allows, what it was derived from, and what was revoked.
 *
 * What a capability allows is calculated here independently, from its restrictions, and the handlers compare that with
 * what the kernel let through. The checks therefore do not rely on the kernel.
 */
import type { Address } from '../../base/identifiers.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import { text } from '../../kernel/schemas.ts'
import { type CallContext, defineService, type Handlers } from '../../kernel/service.ts'
import type { System } from '../../system/system.ts'

const charactersMax = 200

export const Vault = defineService('vault', {
  /** Returns the address of the member that ran it. */
  look: { output: text(charactersMax), right: 'read' },
  put: { output: text(charactersMax), right: 'modify' },
})

export type VaultOperation = keyof (typeof Vault)['operations']

export const vaultOperations = ['look', 'put'] as const
const neededFor: Readonly<Record<VaultOperation, number>> = { look: rights.read, put: rights.modify }

/** A capability that was handed out. */
export interface Given {
  readonly capability: Capability
  readonly object: number
  /** The object's generation when the first capability of this line was created. */
  readonly generation: number
  /** The capability from which it was derived. */
  readonly parent: Given | undefined
  readonly rights: number
  readonly operations: readonly VaultOperation[]
  /** By the server's wall clock; Infinity if it never expires. */
  readonly expiresAtMs: number
  readonly holder: Address | undefined
  /** `asked`: a revocation was requested, and it is unknown whether it has taken effect. */
  revoked: 'no' | 'asked' | 'acknowledged'
}

export class VaultMemory {
  readonly #onBroken: (claim: string, text: string) => void
  readonly #given = new Map<string, Given>()
  /** For each object, the generation below which all capabilities are known to be revoked. */
  readonly generations = new Map<number, number>()
  accepted = 0

  constructor(onBroken: (claim: string, text: string) => void) {
    this.#onBroken = onBroken
  }

  add(given: Given): Given {
    this.#given.set(given.capability.branch, given)
    return given
  }

  handlersAt(system: System): Handlers<(typeof Vault)['operations']> {
    const act = (operation: VaultOperation, context: CallContext): string => {
      this.#accept(operation, context, system)
      return system.internals.member.address
    }
    return { look: (_, context) => act('look', context), put: (_, context) => act('put', context) }
  }

  /** Whether the capability, or one that it was derived from, was revoked or may have been. */
  isRevoked(given: Given): Given['revoked'] {
    if (given.generation < (this.generations.get(given.object) ?? 0)) return 'acknowledged'
    const line = lineOf(given).map(({ revoked }) => revoked)
    if (line.includes('acknowledged')) return 'acknowledged'
    return line.includes('asked') ? 'asked' : 'no'
  }

  #accept(operation: VaultOperation, { capability, caller, object }: CallContext, system: System): void {
    this.accepted++
    const { address } = system.internals.member
    const given = this.#given.get(capability.branch)
    const what = `${address} accepted ${operation} by ${caller} with ${String(capability)}`
    if (given === undefined) return this.#onBroken('genuine', `${what}, which was never handed out`)
    if (given.object !== object) this.#onBroken('object', `${what} for object ${object}`)
    if (this.isRevoked(given) === 'acknowledged') this.#onBroken('revoked', `${what} after its revocation`)
    if (!allows(given, operation)) this.#onBroken('allowed', `${what}, which does not allow it`)
    const lateMs = system.clock.wallMs() - given.expiresAtMs
    if (lateMs >= 0) this.#onBroken('expired', `${what} ${lateMs} ms after its end`)
    if (given.holder !== undefined && given.holder !== caller)
      this.#onBroken('holder', `${what}, which is for ${given.holder} alone`)
  }
}

/** Whether its rights and operations allow this; revocation, expiry and holder are not considered. */
export function allows(given: Given, operation: VaultOperation): boolean {
  return given.operations.includes(operation) && (given.rights & neededFor[operation]) !== 0
}

/** Returns the capability and all that it was derived from. */
export function lineOf(given: Given): readonly Given[] {
  return given.parent === undefined ? [given] : [given, ...lineOf(given.parent)]
}
