/**
 * Decides which consecutive transactions of one engine object may share a revision: those that do not touch a key which
 * an earlier one may write. So each sees the state before that revision, and no key is written twice in it.
 */
import type { Operation, Transaction } from './engine.ts'

export class SharedRevision {
  readonly #written = new Set<string>()
  readonly #isWritten = ({ key }: { readonly key: string }): boolean => this.#written.has(key)
  readonly #note = ({ kind, key }: Operation): void => void (kind !== 'get' && this.#written.add(key))

  get mayWrite(): boolean {
    return this.#written.size > 0
  }

  /** Adds the transaction; false if it needs a later revision. */
  admit({ conditions, then, otherwise }: Transaction): boolean {
    if (conditions?.some(this.#isWritten) || then.some(this.#isWritten) || otherwise?.some(this.#isWritten))
      return false
    then.forEach(this.#note)
    otherwise?.forEach(this.#note)
    return true
  }
}
