/**
 * The result of `ResourceManager.claim`: one client of a bank, owned by one thread.
 *
 * It keeps its own account of what it holds, as a bank of which it is the only client. An invalid release is therefore
 * refused immediately, and the real bank only has to be notified.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { type Amounts, type Bank, claim, openBank, release, request } from '../../protocols/deadlock/banker.ts'
import { type AsyncWaitOptions, checkWaitOptions, type WaitOptions } from '../waiting/wait-options.ts'
import { accepted } from './resource-bank.ts'

interface BankConnection {
  /** `onGranted` enters the units in the client's account, or throws. */
  request(amounts: Amounts, options: WaitOptions | undefined, onGranted: () => void): void
  requestAsync(amounts: Amounts, options: AsyncWaitOptions | undefined, onGranted: () => void): Promise<void>
  release(amounts: Amounts): void
  leave(held: Amounts): void
}

/** Number of the only client in the account. */
const own = 1

/** For `using client = resources.claim(…)`: leaves at the end of the block. */
export class ResourceClient implements Disposable {
  readonly #account: Bank
  readonly #bank: BankConnection

  constructor(units: Amounts, most: Amounts, bank: BankConnection) {
    this.#account = accepted(openBank(units))
    accepted(claim(this.#account, own, 'The client', most))
    this.#bank = bank
  }

  /**
   * Blocks until this client has all the requested units together.
   * @throws CardumenError `would-block`, `claim-exceeded`, `timed-out`, `interrupted`, `deadlock`, `capacity-reached`,
   * `option-invalid`; `closed` if the manager is closed meanwhile
   */
  request(amounts: Amounts, options?: WaitOptions): void {
    checkWaitOptions(options)
    this.#bank.request(amounts, options, () => this.#onGranted(amounts))
  }

  /** Like `request`, but awaitable. @throws CardumenError also `cancelled`; `closed` if the client leaves meanwhile */
  async requestAsync(amounts: Amounts, options?: AsyncWaitOptions): Promise<void> {
    checkWaitOptions(options)
    await this.#bank.requestAsync(amounts, options, () => this.#onGranted(amounts))
  }

  /** Returns some or all of the units. @throws CardumenError `not-held`, `option-invalid`, `closed` */
  release(amounts: Amounts): void {
    accepted(release(this.#account, own, amounts))
    this.#bank.release(amounts)
  }

  /** Returns all units and makes the client's waits fail. Calling it again does nothing. */
  leave(): void {
    const client = this.#account.clients.get(own)
    if (client === undefined) return
    const held = Object.fromEntries(this.#account.kinds.map((kind, at) => [kind, client.held[at] ?? 0]))
    this.#account.clients.delete(own)
    this.#bank.leave(held)
  }

  #onGranted(amounts: Amounts): void {
    if (!this.#account.clients.has(own)) throw new CardumenError('closed', 'The client left while it waited.')
    accepted(request(this.#account, 0, own, amounts))
  }

  [Symbol.dispose](): void {
    this.leave()
  }
}
