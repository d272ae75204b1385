/**
 * Selects the checker for a consistency model by its name.
 */
import { checkCausal } from './causal.ts'
import { checkDelta } from './delta.ts'
import { checkEventual } from './eventual.ts'
import { checkLinearizable, type CheckOptions } from './linearizable.ts'
import type { Model } from './models/sequential-model.ts'
import type { Operation } from './history-operation.ts'
import { checkPram } from './pram.ts'
import { checkSequential } from './sequential.ts'
import { checkEntry, checkRelease, checkWeak } from './synchronised.ts'
import type { Verdict } from './verdict.ts'

interface ConsistencyOptions extends CheckOptions {
  /** For `delta`: how stale a read may be. Default 0. */
  readonly delta?: number | undefined
}

const checkers = {
  linearizable: checkLinearizable,
  sequential: checkSequential,
  causal: checkCausal,
  pram: checkPram,
  eventual: (history: readonly Operation[], model: Model) => checkEventual(history, model),
  weak: checkWeak,
  release: checkRelease,
  entry: checkEntry,
  delta: (history: readonly Operation[], model: Model, options: CheckOptions, delta: number) =>
    checkDelta(history, model, delta, options),
}
export type ConsistencyName = keyof typeof checkers

/** Whether its histories have locks, and so must be read with a model from `withLocks`. */
export function usesLocks(name: ConsistencyName): boolean {
  return name === 'weak' || name === 'release' || name === 'entry'
}

/** @throws CardumenError `history-invalid` if this model cannot be checked on such a history. */
export function checkConsistency(
  name: ConsistencyName,
  history: readonly Operation[],
  model: Model,
  { delta = 0, ...options }: ConsistencyOptions = {},
): Verdict {
  return checkers[name](history, model, options, delta)
}
