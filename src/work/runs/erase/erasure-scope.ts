/** What the stages of one erasure share, and which runs and calls are its subject. */
import { invalidOption } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'
import { filledPattern } from '../../model/argument-paths.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import type { Erasure, Leftover } from '../../run-types.ts'
import type { KnownDeclaration } from '../code/declarations.ts'
import type { StartParts, Starts } from '../create/run-creation.ts'
import type { FailureReports } from '../end/failure-reports.ts'
import { ErasureNotes } from './erasure-notes.ts'

/** The lists of the result and of the error have this many items at most. */
const listedMax = 1_000

export interface ScopeParts extends Pick<StartParts, 'member' | 'contents'> {
  readonly starts: Starts
  readonly reports?: FailureReports
}

/** A call that has yet to get the defaults of its function. */
export interface OpenCall {
  readonly module: string
  readonly functionName: string
  /** Undefined if the caller has given none. */
  readonly tags: readonly string[] | undefined
  args(this: void): Promise<unknown>
}

export class ErasureScope {
  readonly parts: ScopeParts
  readonly tag: string
  readonly notes: ErasureNotes
  /** Grows with every piece of work. */
  piecesDone = 0
  runCount = 0
  callCount = 0
  readonly #id: string
  readonly #waived: Erasure['waived'][number][] = []
  readonly #shared = new Set<string>()
  readonly #left = new Map<string, Leftover>()
  readonly #declarations = new Map<string, KnownDeclaration>()

  constructor(parts: ScopeParts, tag: string) {
    this.parts = parts
    this.tag = tag
    this.notes = new ErasureNotes(parts.member.engine, tag)
    this.#id = parts.member.crypto.randomBytes(8).toHex()
  }

  get result(): Erasure {
    return { id: this.#id, runs: this.runCount, calls: this.callCount, waived: this.#waived, shared: [...this.#shared] }
  }

  get left(): readonly Leftover[] {
    return [...this.#left.values()]
  }

  /** @throws CardumenError why the caller has given up. */
  onPiece(guard: WriteGuard): void {
    if (guard.signal.aborted) throw guard.signal.reason
    this.piecesDone++
  }

  addWaived(runs: Erasure['waived']): void {
    this.#waived.push(...runs.slice(0, listedMax - this.#waived.length))
  }

  addShared(key: string): void {
    if (this.#shared.size < listedMax) this.#shared.add(key)
  }

  leave(leftover: Leftover): void {
    if (this.#left.size < listedMax) this.#left.set(`${leftover.kind} ${leftover.name}`, leftover)
  }

  /** The tags and the declared key that the call's run would get. Unlike a start, it passes over a pattern that does not fit. */
  async declaredFor(call: OpenCall): Promise<{ readonly tags: readonly string[]; readonly key: string | undefined }> {
    const { module, functionName } = call
    const known = this.#declarations.get(module) ?? (await this.parts.starts.declarations.preview(module))
    this.#declarations.set(module, known)
    const { tags: declared = [], fromArguments: patterns } = known.functions.get(functionName) ?? {}
    const args = patterns === undefined ? undefined : await call.args()
    const filled = (option: 'key' | 'tags', pattern: string): string | undefined =>
      attempt(() => filledPattern(option, pattern, args, invalidOption))
    return {
      tags: [...(call.tags ?? declared), ...(patterns?.tags ?? []).flatMap((pattern) => filled('tags', pattern) ?? [])],
      key: patterns?.key && filled('key', patterns.key),
    }
  }
}
