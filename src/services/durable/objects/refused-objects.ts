/** While two releases serve, an object that one of them cannot open goes to a member that can. */
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import type { ObjectOwners, ObjectRef } from './interface.ts'

const answerMsMax = 5_000

export class RefusedObjects {
  readonly #owners: ObjectOwners
  readonly #version: number
  /** The refusals of the objects that this member is offering to others, by their ids. */
  readonly #passing = new Map<string, CardumenError>()

  constructor(owners: ObjectOwners, version: number) {
    this.#owners = owners
    this.#version = version
  }

  /** @throws CardumenError `lease-lost` if the caller should look for the owner again; otherwise the given error. */
  async passOn(ref: ObjectRef, error: unknown): Promise<never> {
    if (ref.isPassedOn === true || !isCardumenError(error)) throw error
    const isServed =
      error.code === 'state-newer'
        ? await this.#owners.hasVersionAbove(this.#version)
        : error.code === 'state-refused' && (await this.#wakeElsewhere(ref, error))
    throw isServed ? new CardumenError('lease-lost', error.message) : error
  }

  /** Two members that offer each other the same object would otherwise wait for each other. */
  checkMayWake({ id, isPassedOn }: ObjectRef): void {
    const refusal = isPassedOn === true ? this.#passing.get(id) : undefined
    if (refusal !== undefined) throw refusal
  }

  /** Asks one member at a time, because each holds the claim while it tries. */
  async #wakeElsewhere(ref: ObjectRef, refusal: CardumenError): Promise<boolean> {
    const { member } = this.#owners
    this.#passing.set(ref.id, refusal)
    try {
      for (const { address, version, isOverloaded, isUnreachable = false, client } of this.#owners.offers()) {
        const takesObjects = version >= this.#version && !isOverloaded && !isUnreachable && !member.isSilent(address)
        if (address === member.address || !takesObjects) continue
        const isTaken = await client.wake({ ...ref, isPassedOn: true }, { timeoutMs: answerMsMax }).then(
          () => true,
          (error: unknown) => isCardumenError(error, 'lease-lost'),
        )
        if (isTaken) return true
      }
      return false
    } finally {
      this.#passing.delete(ref.id)
    }
  }
}
