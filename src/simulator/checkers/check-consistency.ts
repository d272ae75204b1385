/**
 * Selects the checker for a consistency model by its name.
 */
import { checkCausal } from './causal.ts'
import { checkEventual } from './eventual.ts'
import { checkLinearizable, type CheckOptions } from './linearizable.ts'
import type { Model } from './models/model.ts'
import type { Operation } from './operation.ts'
import { checkPram } from './pram.ts'
import { checkSequential } from './sequential.ts'
import type { Verdict } from './verdict.ts'

const checkers = {
  linearizable: checkLinearizable,
  sequential: checkSequential,
  causal: checkCausal,
  pram: checkPram,
  eventual: (history: readonly Operation[], model: Model) => checkEventual(history, model),
}
export type ConsistencyName = keyof typeof checkers

/** @throws CardumenError `history-invalid` if this model cannot be checked on such a history. */
export function checkConsistency(
  name: ConsistencyName,
  history: readonly Operation[],
  model: Model,
  options: CheckOptions = {},
): Verdict {
  return checkers[name](history, model, options)
}
