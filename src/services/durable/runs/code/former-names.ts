/** The former names under which this member also takes runs (`module-moves.ts`). */
import { follow, type Following } from '../../../../kernel/follow.ts'
import type { Member } from '../../../../kernel/member.ts'
import { laterNamesOf, movedPrefix, type Moves, movesFeature, readMoves, recordMove } from './module-moves.ts'
import type { LiveCode } from './routing.ts'
import type { Versions } from './versions.ts'

/** Puts every version of a later name above those of an earlier one. */
const rankPerMove = 2 ** 24

export class FormerNames {
  readonly #member: Member
  readonly #versions: Versions
  readonly #onChanged: () => void
  #isInUse = false
  #following: Following | undefined
  /** By former name, the module or work that this member has. */
  #current: ReadonlyMap<string, string> = new Map()
  /** By module, how many modules this member had imported when it last looked for a successor. */
  readonly #examined = new Map<string, number>()

  constructor(member: Member, versions: Versions, onChanged: () => void) {
    this.#member = member
    this.#versions = versions
    this.#onChanged = onChanged
    member.onceInUse(movesFeature, () => {
      this.#isInUse = true
      onChanged()
    })
  }

  currentOf(module: string): string {
    return this.#current.get(module) ?? module
  }

  async moves(): Promise<Moves> {
    if (!this.#isInUse) return new Map()
    this.#following ??= await follow(this.#member, movedPrefix, {
      onListing: this.#onChanged,
      onChange: this.#onChanged,
    })
    return await readMoves(this.#member.engine)
  }

  /** Moves each module that an earlier release has stored under another identifier than it has now. */
  async takeOver(modules: readonly string[], importedUrls: readonly string[]): Promise<void> {
    const { engine } = this.#member
    for (const module of modules) {
      if (this.#examined.get(module) === importedUrls.length) continue
      const successor = await this.#versions.successorOf(module, importedUrls)
      const moves = successor === undefined ? undefined : await readMoves(engine)
      if (successor !== undefined && moves?.has(module) === false && !laterNamesOf(moves, successor).includes(module))
        await recordMove(engine, module, successor)
      this.#examined.set(module, importedUrls.length)
    }
  }

  /** Adds the former names to the code that this member has. */
  addTo(code: Map<string, LiveCode>, moves: Moves): void {
    const own = new Map(code)
    const current = new Map<string, string>()
    for (const former of moves.keys())
      for (const [index, name] of laterNamesOf(moves, former).entries()) {
        const live = own.get(name)
        if (live === undefined) continue
        code.set(former, { ...live, imported: undefined, movedTo: name, rank: live.rank + (index + 1) * rankPerMove })
        current.set(former, name)
      }
    this.#current = current
  }

  async close(): Promise<void> {
    await this.#following?.close()
  }
}
