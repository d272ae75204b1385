/** Begins, ends and recovers a mount's sets of changes, and gives each its stamp. */
import { attempt } from '../../base/thrown.ts'
import type { Crypto } from '../../platform/crypto.ts'
import { Changes, type Facts } from './unsaved-changes.ts'
import type { Journal, SpoolFolder } from './interface.ts'

export class Spool {
  readonly folder: SpoolFolder
  readonly #crypto: Crypto
  /** Names of writers are reused, because a version remembers only its last few writers. */
  readonly #idleWriters: string[] = []
  readonly #ownWriters = new Set<string>()
  readonly #explainedWriters = new Set<string>()
  #lastNumber = 0

  constructor(folder: SpoolFolder, crypto: Crypto) {
    this.folder = folder
    this.#crypto = crypto
  }

  /** @param earlier - the file's changes that are not stored yet. */
  begin(facts: Omit<Facts, 'stamp'>, earlier: Changes | undefined): Changes {
    const [writer, lastNumber] = earlier?.facts.stamp ?? [this.#idleWriters.pop() ?? this.#newWriter(), 0]
    const number = Math.max(this.#lastNumber, lastNumber) + 1
    this.#lastNumber = number
    return Changes.create(this.folder.create(writer, number), { ...facts, stamp: [writer, number] })
  }

  /** Works on a full disk too: a stored journal can be removed only when the next one has noted its new base. */
  note(changes: Changes, facts: Partial<Facts>): void {
    this.folder.withReserve(() => changes.note(facts))
  }

  /** @param isLast - true if the file has no later changes. */
  end(changes: Changes, isLast: boolean): void {
    const [writer] = changes.facts.stamp
    changes.discard()
    if (this.#explainedWriters.delete(writer)) this.folder.explain(writer, undefined)
    if (isLast && this.#ownWriters.has(writer)) this.#idleWriters.push(writer)
  }

  /** Makes the changes outlast a power cut, and shows them in `status`. */
  keep(changes: Changes, why: string): void {
    const [writer] = changes.facts.stamp
    this.#explainedWriters.add(writer)
    attempt(() => changes.sync())
    attempt(() => this.folder.explain(writer, why))
  }

  /** Returns the changes of each file in their order. A journal that cannot be read stays, and `status` names it. */
  takeOver(): Changes[][] {
    const found = this.folder.takeOver().flatMap((journal) => attempt(() => reopened(journal)) ?? [])
    found.sort((left, right) => left.facts.stamp[1] - right.facts.stamp[1])
    return [...Map.groupBy(found, ({ facts }) => facts.stamp[0]).values()]
  }

  #newWriter(): string {
    const writer = this.#crypto.randomBytes(6).toHex()
    this.#ownWriters.add(writer)
    return writer
  }
}

function reopened(journal: Journal): Changes | undefined {
  const changes = Changes.read(journal)
  if (changes === undefined) journal.unlink()
  else changes.dropTornRecord()
  return changes
}
