/** `lend`, whose code is loaded at the first call. */
import type { LendOptions } from './lender.ts'

/**
 * Runs daemons on this machine while its owner is away, and ends them within 5 s of the owner's return. Resolves when
 * the signal has aborted and they are gone.
 * @throws CardumenError `state-in-use` if daemons are running, `option-invalid` if the first probe fails, and the errors of `join`.
 */
export async function lend(options: LendOptions = {}): Promise<void> {
  await (await import('./lender.ts')).runLender(options)
}
