/** Joins transactions that do not depend on each other into one, which succeeds only if each of them would. */
import { SharedRevision } from '../../platform/apply-transaction.ts'
import { type Condition, type Operation, operationsPerTransactionMax, type Transaction } from '../../platform/engine.ts'
import { operationsOf, type RunWrite } from '../../platform/run-store.ts'

export class MergedTransaction {
  readonly transaction: { conditions: Condition[]; then: Operation[]; runs: RunWrite[] }
  readonly #keys = new SharedRevision()
  #operationCount = 0

  constructor(condition: Condition) {
    this.transaction = { conditions: [condition], then: [], runs: [] }
  }

  /** False if the transaction does not fit, reads a key, or concerns something that an earlier one writes. */
  admit(given: Omit<Transaction, 'otherwise'> | undefined): boolean {
    if (given === undefined) return false
    const { conditions = [], then, runs = [] } = given
    const all = this.transaction
    const operationCount = runs.reduce((sum, write) => sum + operationsOf(write), this.#operationCount + then.length)
    const conditionCount = all.conditions.length + conditions.length
    if (Math.max(operationCount, conditionCount) > operationsPerTransactionMax) return false
    if (then.some(({ kind }) => kind === 'get')) return false
    if (runs.some(({ key }) => all.runs.some((write) => write.key === key)) || !this.#keys.admit(given)) return false
    this.#operationCount = operationCount
    all.conditions.push(...conditions)
    all.then.push(...then)
    all.runs.push(...runs)
    return true
  }
}
