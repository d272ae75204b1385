/**
 * Makes a mount's membership a condition of its changes. Its file locks end with the same lease, so a change that was
 * already on its way cannot be committed once another mount can have the lock.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import type { Address } from '../../../base/identifiers.ts'
import type { Member } from '../../../kernel/member.ts'
import { whileMember } from '../../../kernel/membership.ts'
import type { Condition } from '../../../platform/engine.ts'

const mountsRememberedMax = 1_024

/** Gives the conditions for the next attempt of one change. @throws CardumenError `lease-lost` */
export type CallerFence = () => Promise<readonly Condition[]>

export class MountFences {
  readonly #member: Member
  readonly #known = new BoundedMap<Address, Condition>(mountsRememberedMax)

  constructor(member: Member) {
    this.#member = member
  }

  /** Undefined for a caller that is known not to be a mount. */
  of(caller: Address): CallerFence | undefined {
    const role = this.#member.roleOf(caller)
    if (role !== undefined && role !== 'mount') return undefined
    let remembered = this.#known.get(caller)
    return async () => {
      const condition = remembered ?? (await whileMember(this.#member.engine, caller))
      remembered = undefined
      this.#known.set(caller, condition)
      return [condition]
    }
  }
}
