/**
 * Records each call of the scenario `call-forms`, over all lives: what its caller was told and what really ran.
 *
 * At-least-once calls may be sent several times by the program, so executions are counted for the call and not for each
 * attempt. A started handler disproves "it did not run"; only a finished one proves "it ran".
 */
import type { Executed } from '../../base/cardumen-error.ts'
import type { Address } from '../../base/identifiers.ts'
import type { Semantics } from '../../protocols/rpc/messages.ts'
import { checkExecutions } from '../../simulator/checkers/executions.ts'
import type { ViolationList } from '../../simulator/scenarios/machine-run.ts'

export interface Asked {
  readonly id: number
  readonly client: Address
  /** Whether the call may run twice. Other calls are sent again only if they certainly did not run. */
  readonly isIdempotent: boolean
  readonly timeoutMs: number
  /** When the program wanted to make the call. */
  readonly wishedMs: number
  readonly sentTo: Set<Address>
  attempts: number
  begun: number
  ended: number
  /** Whether an earlier attempt may have run. */
  isDoubtful: boolean
  end: { readonly atMs: number; readonly code: string; readonly executed: Executed } | undefined
}

export class FormLedger {
  readonly #violations: ViolationList
  readonly calls = new Map<number, Asked>()
  readonly #semantics: Semantics

  constructor(semantics: Semantics, violations: ViolationList) {
    this.#semantics = semantics
    this.#violations = violations
  }

  open(id: number, client: Address, timeoutMs: number): Asked {
    const asked: Asked = {
      id,
      client,
      timeoutMs,
      isIdempotent: id % 2 === 0,
      wishedMs: this.#violations.nowMs(),
      sentTo: new Set(),
      attempts: 0,
      begun: 0,
      ended: 0,
      isDoubtful: false,
      end: undefined,
    }
    this.calls.set(id, asked)
    return asked
  }

  onBegun(id: number, member: Address): void {
    const asked = this.calls.get(id)
    if (asked === undefined) return this.#violations.add('reply', `call ${id} runs but was never made`)
    asked.begun++
    if (!asked.sentTo.has(member))
      this.#violations.add('right-life', `call ${id} runs at ${member}, where it was not sent`)
    if (asked.begun === 1) return
    if (this.#semantics !== 'at-least-once')
      this.#violations.add(this.#semantics, `call ${id} runs ${asked.begun} times`)
    else if (!asked.isIdempotent)
      this.#violations.add('idempotent', `call ${id}, which must not, runs ${asked.begun} times`)
  }

  onEnded(id: number): void {
    const asked = this.calls.get(id)
    if (asked !== undefined) asked.ended++
  }

  close(asked: Asked, code: string, executed: Executed): void {
    if (asked.end !== undefined) return this.#violations.add('reply', `call ${asked.id} ends twice`)
    asked.end = { atMs: this.#violations.nowMs(), code, executed }
    if (executed === 'yes' && asked.ended === 0)
      this.#violations.add('truthful', `call ${asked.id} is said to have run (${code}) before it has`)
  }

  /** Checks the semantics of all calls after the run. */
  checkEnd(): void {
    const records = [...this.calls.values()].map(({ id, begun, ended, end }) => {
      const executed = end?.executed ?? 'unknown'
      return { call: `call ${id}`, executions: executed === 'yes' ? Math.min(begun, ended) : begun, executed }
    })
    this.#violations.check(checkExecutions(this.#semantics, records))
  }
}
