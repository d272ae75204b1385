/**
 * Remembers the answers of `step.patched`, with which changed code asks whether a run should take its new path, as with
 * `patched` in Temporal. A run must get the same answer in every replay. The first answer of `step.now` is kept in the
 * same way.
 *
 * An answer has no journal entry of its own. It is a field of the next entry, so code that no longer makes the call can
 * ignore it. No step of a new path begins before that entry is committed.
 */
import type { Entry, Patch } from '../../model/journal.ts'
import type { JournalWriter } from '../journal-writer.ts'

/** The time is stored as a patch with this name, which `step.patched` refuses. */
const clockName = ''

interface Known {
  readonly patch: Patch
  readonly isRecorded: boolean
  isAsked: boolean
}

export class Patches {
  /**
   * The name of a patch that older entries were written without, from its call until the function can have its answer.
   */
  openName: string | undefined

  readonly #known = new Map<string, Known>()
  readonly #writer: JournalWriter

  constructor(writer: JournalWriter) {
    this.#writer = writer
  }

  inherit(entries: readonly Entry[]): void {
    for (const { patches = [] } of entries)
      for (const patch of patches)
        if (!this.#known.has(patch.name)) this.#known.set(patch.name, { patch, isRecorded: true, isAsked: false })
  }

  /** The first call of a name decides for all later ones. */
  answer(name: string, after: string, hasPassed: boolean): boolean {
    const known = this.#known.get(name) ?? this.#add({ name, isOn: !hasPassed, after })
    known.isAsked = true
    if (!known.patch.isOn && !known.isRecorded && this.openName === undefined) {
      this.openName = name
      void Promise.resolve().then(() => (this.openName = undefined))
    }
    return known.patch.isOn
  }

  /** The time at which the function began: the recorded one, or else this. */
  beganAtMs(nowMs: number): number {
    const known = this.#known.get(clockName) ?? this.#add({ name: clockName, isOn: false, after: '', nowMs })
    return known.patch.nowMs ?? nowMs
  }

  #add(patch: Patch): Known {
    const known = { patch, isRecorded: false, isAsked: true }
    this.#known.set(patch.name, known)
    this.#writer.patches = [...(this.#writer.patches ?? []), patch]
    return known
  }

  /** Whether the run has taken a patch after this outcome that the code has not asked about. */
  hasUnaskedAfter(after: string | undefined): boolean {
    return [...this.#known.values()].some(({ patch, isAsked }) => !isAsked && patch.isOn && patch.after === after)
  }
}
