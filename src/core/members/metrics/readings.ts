/** Asks the members for their measurements, for the sampler and for `/metrics`. Commands are not measured. */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { isCommand } from '../../../kernel/member-role.ts'
import type { Member } from '../../../kernel/member.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import type { Address } from '../../../base/identifiers.ts'
import type { Client } from '../../../kernel/service.ts'
import { type Measurements, MemberService, memberServiceName } from '../status/interface.ts'

export const measureTimeoutMs = 3_000

export interface Reading {
  readonly entry: MemberEntry
  /** Undefined if the member did not answer. */
  readonly values: Measurements | undefined
}

export function isMeasured(entry: MemberEntry): boolean {
  return !isCommand(entry)
}

export class Readings {
  readonly #member: Member
  readonly #isRecorded: boolean
  readonly #peers = new Map<Address, Client<typeof MemberService.operations>>()

  /** @param isRecorded - asks the members to write their presence rows. */
  constructor(member: Member, { isRecorded }: { readonly isRecorded: boolean }) {
    this.#member = member
    this.#isRecorded = isRecorded
  }

  /** Resolves within `measureTimeoutMs`. */
  all(): Promise<readonly Reading[]> {
    const entries = this.#member.members().filter(isMeasured)
    const live = new Set(entries.map(({ address }) => address))
    for (const address of this.#peers.keys()) if (!live.has(address)) this.#peers.delete(address)
    return Promise.all(entries.map((entry) => this.of(entry)))
  }

  async of(entry: MemberEntry): Promise<Reading> {
    const peer = this.#peers.getOrInsertComputed(entry.address, () =>
      this.#member.open(MemberService, memberServiceName(entry.id)),
    )
    // At most once: a repeated call could reach a later member of the same name.
    const options = { timeoutMs: measureTimeoutMs, semantics: 'at-most-once' } as const
    try {
      return { entry, values: await peer.measure({ isRecorded: this.#isRecorded }, options) }
    } catch (error) {
      if (!isCardumenError(error)) throw error
      return { entry, values: undefined }
    }
  }
}
