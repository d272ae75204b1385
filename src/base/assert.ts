/**
 * Broken invariants. They are bugs of Cardumen, never of a caller or a peer, so they stop the member; in simulation
 * they fail the seed. Bad input from outside is refused with an error code instead (see `cardumen-error.ts`).
 */
export class BrokenInvariant extends Error {
  override readonly name = 'BrokenInvariant'
}

export function assert(condition: boolean, invariant: string): asserts condition {
  if (!condition) throw new BrokenInvariant(invariant)
}

/** Absent in a browser. */
declare const process: { emitWarning?(text: string, options: object): void } | undefined

const warnedOf = new Set<string>()
let areWarningsFatal = false

/**
 * Reports a broken invariant after which it is safer to go on than to stop the member. It warns once of each text, so the
 * text must not contain keys or other values without a bound.
 */
export function warnOfBrokenInvariant(invariant: string): void {
  if (areWarningsFatal) throw new BrokenInvariant(invariant)
  if (warnedOf.has(invariant) || typeof process === 'undefined') return
  warnedOf.add(invariant)
  process.emitWarning?.(`Cardumen has a bug, please report it: ${invariant}.`, { type: 'CardumenWarning' })
}

/** From now on `warnOfBrokenInvariant` throws, in this whole thread. The simulator calls this, so that the seed fails. */
export function makeInvariantWarningsFatal(): void {
  areWarningsFatal = true
}

/** For the default branch of an exhaustive switch. */
export function unreachable(value: never): never {
  throw new BrokenInvariant(`unreachable: ${JSON.stringify(value)}`)
}
