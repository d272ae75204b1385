/** Enters what the console's users do in the audit. The handler passes every change through it, so none can be left out. */
import { reportAs } from '../base/background-errors.ts'
import { actsByAction, subjectText } from '../admin/audited-actions.ts'
import { BoundedMap } from '../base/bounded-map.ts'
import { failureOf } from '../http/http-failure.ts'
import type { AuditAct, Recorded } from '../kernel/standard/audit.ts'
import type { System } from '../system/system.ts'
import type { Visitor } from './visitor-access.ts'
import type { OnContinued } from './console-operation.ts'
import type { Outcome, Unchanged } from './work/many-changes.ts'

export type Input = Readonly<Record<string, unknown>>

/** Pages poll, so repeated views of one thing by one user get one audit entry in this time. */
const revealMs = 600_000
const revealsMax = 1_000
/** These must work while the engine takes no writes: a stopped member may be what blocks it. */
const urgentOperation = /^(signalMember$|revoke)/
const actionsByOperation: Readonly<Record<string, string>> = {
  workRunNow: 'runNow',
  workSkipCalls: 'skip',
  workStart: 'start',
  workRerun: 'rerun',
}

export class ActionLog {
  readonly #system: System
  readonly #reveals = new BoundedMap<string, { readonly atMs: number; readonly written: Promise<unknown> }>(revealsMax)

  constructor(system: System) {
    this.#system = system
  }

  /** Writes one entry before the change, however much it changes, and corrects it if the change fails. */
  async change(
    visitor: Visitor,
    operation: string,
    input: Input,
    run: (onContinued: OnContinued) => unknown,
  ): Promise<unknown> {
    const { key, path, id: _id, action, isPaused, ...details } = input
    let pausing: 'pause' | 'resume' | undefined
    if (isPaused !== undefined) pausing = isPaused === true ? 'pause' : 'resume'
    const what = actsByAction.get(action ?? pausing ?? actionsByOperation[operation])
    const name = subjectText(what === undefined ? [operation, action, key, path] : [key, path], details)
    const written = this.#record(visitor, what ?? 'requested', name)
    const onAuditError = reportAs(this.#system.internals.member, 'record an action of the console in the audit')
    const isUrgent = urgentOperation.test(operation)
    if (isUrgent) written.catch(onAuditError)
    else await written
    const fail = async (code: string): Promise<void> => {
      const corrected = written.then((entry) => entry.failed(code)).catch(onAuditError)
      if (!isUrgent) await corrected
    }
    const onResult = async (result: unknown): Promise<void> => {
      const { changed, unchanged, failed, continues, reason } = Object(result) as Outcome & Partial<Unchanged>
      if (result === false || reason !== undefined) await fail('unchanged')
      else if (failed > 0 && continues !== true) await fail(`${failed}-of-${changed + unchanged + failed}`)
    }
    const onError = (error: unknown): Promise<void> => fail(failureOf(error).code)
    const answer = Promise.try(run, (end: Promise<unknown>) => void end.then(onResult, onError))
    await answer.then(onResult, onError)
    return await answer
  }

  async reveal(visitor: Visitor, subject: string): Promise<void> {
    const key = JSON.stringify([visitor.user, subject])
    const atMs = performance.now()
    let last = this.#reveals.get(key)
    if (last === undefined || atMs - last.atMs > revealMs) {
      last = { atMs, written: this.#record(visitor, 'revealed', subjectText([subject], {})) }
      this.#reveals.set(key, last)
      last.written.catch(() => this.#reveals.delete(key))
    }
    await last.written
  }

  #record({ user }: Visitor, what: AuditAct, name: string): Promise<Recorded> {
    const { audit, address: who } = this.#system.internals.member
    return audit.record({ what, who, name, ...(user !== undefined && { user }) })
  }
}
