/** The execution of a job that began before its run was claimed. It keeps its output and its end until an owner takes it over. */
import type { OutputItem } from '../../../../platform/run-output.ts'
import type {
  Entry,
  Execute,
  Execution,
  ExecutionEnd,
  ExecutionEvents,
  ExecutionRequest,
  Outcome,
} from '../../../../platform/journal.ts'
import { inlineBytesMax } from '../../../contents/interface.ts'
import { PendingOutput } from './pending-output.ts'

export class EarlyExecution implements ExecutionEvents {
  /** Undefined if the member had no room. */
  readonly execution: Execution | undefined
  readonly beganAtMs: number
  /** Undefined if the function has sent no output. */
  output: PendingOutput | undefined
  #end: ExecutionEnd | undefined
  #owner: ExecutionEvents | undefined
  #hasReachedStep = false
  readonly #onEvent: (end?: ExecutionEnd) => void

  /** @param onEvent - called when the function reaches its first step, and with its end. */
  constructor(execute: Execute, request: ExecutionRequest, nowMs: number, onEvent: (end?: ExecutionEnd) => void) {
    this.beganAtMs = nowMs
    this.#onEvent = onEvent
    this.execution = execute(request, this)
  }

  /** The end of the function, if one small commit can store it without an owner. */
  get outcome(): Outcome | undefined {
    const end = this.#end
    if ((end?.kind !== 'done' && end?.kind !== 'failed') || end.entries.length > 0 || end.unfinished) return undefined
    return end.value.length <= inlineBytesMax && (this.output?.parts().length ?? 0) <= 1 ? end : undefined
  }

  onClaimNeeded(): void {
    this.#hasReachedStep = true
    if (this.#owner === undefined) this.#onEvent()
    else this.#owner.onClaimNeeded?.()
  }

  onProblem(problem: string | undefined): void {
    this.#owner?.onProblem?.(problem)
  }

  onEntries(entries: readonly Entry[]): void {
    this.#owner?.onEntries(entries)
  }

  onOutput(item: OutputItem): void {
    if (this.#owner === undefined) (this.output ??= new PendingOutput()).add(item)
    else this.#owner.onOutput?.(item)
  }

  onEnd(end: ExecutionEnd): void {
    this.#end = end
    if (this.#owner === undefined) this.#onEvent(end)
    else this.#owner.onEnd(end)
  }

  /** Aborts the function unless it has an owner. If it gets one later, that one makes the job ready again. */
  interrupt(): void {
    if (this.#owner !== undefined) return
    this.execution?.abandon()
    this.#end ??= { kind: 'suspended', entries: [], wakeAtMs: 0, messages: [], children: [] }
  }

  handTo(owner: ExecutionEvents): Execution | undefined {
    this.#owner = owner
    for (const item of this.output?.parts().flat() ?? []) owner.onOutput?.(item)
    this.output = undefined
    if (this.#end !== undefined) owner.onEnd(this.#end)
    else if (this.#hasReachedStep) owner.onClaimNeeded?.()
    return this.execution
  }
}
