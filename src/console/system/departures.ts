/**
 * The members that have died or left, and what moved because of that.
 *
 * The system's history says who ended, when and how. What a member held is known only from the last look before its end,
 * so moves are shown for the departures that happened while a page was watching.
 */
import { isDaemon } from '../../kernel/member-role.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import type { Engine } from '../../platform/engine.ts'
import type { EndMark } from '../../core/members/history-rows.ts'
import { readMarks } from '../../core/members/metrics/inspect.ts'
import { type Holding, nameOf, type Whereabouts, whereabouts } from './owned-by-members.ts'

export const departuresMax = 20
/** Holdings that are followed for one departure. */
export const movesMax = 20
/** An older look does not tell what a member held at its end. A host's members end when their leases do. */
const pollMsMax = 5_000
/** A holding that has found no new owner by then is no longer followed. */
const followMs = 120_000
/** The history learns of an end a little earlier or later than this member. */
const sameEndMs = 30_000

export interface Move extends Whereabouts {
  readonly kind: Holding['kind']
  readonly name: string
}

export interface Departure extends EndMark {
  /** Undefined if no page was watching. */
  readonly held?: number | undefined
  readonly moves: readonly Move[]
  /** Whether it held more than `movesMax`. */
  readonly isCut: boolean
}

interface Seen {
  readonly entry: MemberEntry
  readonly atMs: number
  readonly held: number | undefined
  readonly followed: Map<Holding, Move | undefined>
  /** All holdings of the followed things. A semaphore has other holders, to which nothing has moved. */
  readonly before: readonly Holding[]
}

export class Departures {
  readonly #engine: Engine
  /** Newest first. */
  readonly #seen: Seen[] = []
  /** The last two, because the newest may already lack the rows of a member whose end is not yet reported. */
  #looks: readonly { readonly atMs: number; readonly holdings: readonly Holding[] }[] = []

  constructor(engine: Engine) {
    this.#engine = engine
  }

  onLook(holdings: readonly Holding[]): void {
    this.#looks = [{ atMs: Date.now(), holdings }, ...this.#looks.slice(0, 1)]
  }

  onLeft(entry: MemberEntry): void {
    const atMs = Date.now()
    const isIts = ({ holder }: Holding): boolean => holder === entry.address
    const looks = this.#looks.filter((look) => atMs - look.atMs < pollMsMax).map(({ holdings }) => holdings)
    const all = looks.find((holdings) => holdings.some(isIts)) ?? looks[0]
    const held = all?.filter(isIts)
    // Programs come and go all the time.
    if (!isDaemon(entry) && (held?.length ?? 0) === 0) return
    const followed = new Map(held?.slice(0, movesMax).map((holding) => [holding, undefined]))
    const ids = new Set(followed.keys().map(({ id }) => id))
    const before = all?.filter(({ id }) => ids.has(id)) ?? []
    this.#seen.unshift({ entry, atMs, held: held?.length, followed, before })
    this.#seen.splice(departuresMax)
  }

  /** Newest first. */
  async list(): Promise<readonly Departure[]> {
    const [marks] = await Promise.all([readMarks(this.#engine), ...this.#seen.map((seen) => this.#follow(seen))])
    const ends = new Set(marks.filter((mark) => mark.kind !== 'deployed'))
    const seen = this.#seen.map(({ entry: { id, host }, atMs, held, followed }): Departure => {
      const distance = (mark: EndMark): number => Math.abs(mark.atMs - atMs)
      const [mark] = [...ends]
        .filter((each) => each.member === id && distance(each) < sameEndMs)
        .sort((left, right) => distance(left) - distance(right))
      if (mark !== undefined) ends.delete(mark)
      const moves = [...followed.values()].filter((move) => move !== undefined)
      return { kind: mark?.kind ?? 'gone', member: id, host, atMs, held, moves, isCut: (held ?? 0) > movesMax }
    })
    const earlier = [...ends].map((mark): Departure => ({ ...mark, moves: [], isCut: false }))
    return [...seen, ...earlier].sort((left, right) => right.atMs - left.atMs).slice(0, departuresMax)
  }

  async #follow({ atMs, followed, before }: Seen): Promise<void> {
    const old = new Set(before.map(keyOf))
    const current = this.#looks[0]?.holdings.filter((holding) => !old.has(keyOf(holding))) ?? []
    const isOver = Date.now() - atMs > followMs
    for (const [holding, known] of followed) {
      if (known !== undefined && (known.state !== 'unowned' || isOver)) continue
      const name = known?.name ?? (await nameOf(this.#engine, holding))
      const now = await whereabouts(this.#engine, holding, current)
      if (name === undefined || now === undefined) followed.delete(holding)
      else followed.set(holding, { kind: holding.kind, name, ...now })
    }
  }
}

function keyOf({ holder, id }: Holding): string {
  return `${holder} ${id}`
}
