/**
 * Goes through the waiting jobs of one queue in the order in which a claim must consider them (`queue-choice.ts`). The
 * jobs are stored in *lines*, each with one group and priority, and the lines are grouped into *lanes* (`lines.ts`).
 * This is a lazy merge of those lines, so a claim reads little of a long queue.
 *
 * Groups are served fairly: when a group gets a run, it has had its *turn*, and its lines move to the back. A line's
 * stored position may not reflect the latest turn, but it is the earliest that the line can have. So only the first
 * line of each lane has to be read. When a line comes up whose group has had a turn meanwhile, it is moved back.
 */
import { firstNotBefore } from '../../base/binary-search.ts'
import { ageOf, type Candidate, compareLines, type Lane, type Line, lineIdOf, type Turn } from './lines.ts'
import type { QueueSource } from './source.ts'

/** A claim's position in one line. It is past the runs that the claim has already dealt with. */
export interface Cursor<Run> {
  line: Line
  /** `head` and `behind` are unset until the head is read. */
  head?: Run | undefined
  behind?: Iterator<Run, void>
  /** The later lines of its lane, until the next of them is added. */
  later: Iterator<Line, void> | undefined
}

export class LineOrder<Run extends Candidate> {
  readonly #queue: QueueSource<Run>
  readonly #isServed: (lane: Lane) => boolean
  readonly #isWanted: (lane: Lane) => boolean
  /** The cursors in reverse order, so that the first can be popped. */
  readonly #cursors: Cursor<Run>[] = []
  readonly #addedLines = new Set<string>()
  readonly #addedGroups = new Set<string>()
  readonly #turns = new Map<string, Turn>()

  /**
   * @param isServed - whether the lane's runs count for this claim, because this worker or another takes them.
   * @param isWanted - whether to keep reading the lane. Other served lanes give only the lines that `addGroup` adds.
   */
  constructor(queue: QueueSource<Run>, isServed: (lane: Lane) => boolean, isWanted: (lane: Lane) => boolean) {
    this.#queue = queue
    this.#isServed = isServed
    this.#isWanted = isWanted
    for (const lines of queue.lines(isWanted)) this.#addNext(lines)
  }

  /** Takes the first line out of the order. */
  take(): Cursor<Run> | undefined {
    for (;;) {
      const cursor = this.#cursors.pop()
      if (cursor === undefined) return undefined
      if (cursor.later !== undefined && this.#isWanted(cursor.line)) this.#addNext(cursor.later)
      cursor.later = undefined
      if (this.#turnOf(cursor.line) === cursor.line.turn) return cursor
      this.putBack(cursor)
    }
  }

  putBack(cursor: Cursor<Run>): void {
    cursor.line = { ...cursor.line, turn: this.#turnOf(cursor.line) }
    this.#insert(cursor)
  }

  headOf(cursor: Cursor<Run>): Run | undefined {
    cursor.behind ??= this.#queue.runsOf(cursor.line)
    cursor.head ??= cursor.behind.next().value ?? undefined
    return cursor.head
  }

  /** Puts the line back without its head. */
  advance(cursor: Cursor<Run>): void {
    cursor.head = undefined
    const head = this.headOf(cursor)
    if (head === undefined) return
    cursor.line = { ...cursor.line, head: ageOf(head) }
    this.putBack(cursor)
  }

  /** Adds the group's lines from all served lanes. Returns false if that was done before. */
  addGroup(group: string): boolean {
    if (this.#addedGroups.has(group)) return false
    this.#addedGroups.add(group)
    for (const line of this.#queue.linesOf(group)) if (this.#isServed(line)) this.#add(line, undefined)
    return true
  }

  setTurn(line: Line, turn: Turn): void {
    this.#turns.set(turnIdOf(line), turn)
    if (line.turn === undefined || line.turn.atMs <= turn.atMs) return
    // The previous turn is from a clock that was ahead, so the group's other lines move forward.
    this.addGroup(line.group)
    for (const cursor of this.#cursors.splice(0)) {
      if (turnIdOf(cursor.line) === turnIdOf(line)) this.putBack(cursor)
      else this.#insert(cursor)
    }
  }

  #turnOf(line: Line): Turn | undefined {
    return this.#turns.get(turnIdOf(line)) ?? line.turn
  }

  #addNext(lines: Iterator<Line, void>): void {
    for (;;) {
      const next = lines.next()
      if (next.done === true || this.#add(next.value, lines)) return
    }
  }

  #add(line: Line, later: Iterator<Line, void> | undefined): boolean {
    const id = lineIdOf(line)
    if (this.#addedLines.has(id)) return false
    this.#addedLines.add(id)
    this.#insert({ line, later })
    return true
  }

  #insert(cursor: Cursor<Run>): void {
    const index = firstNotBefore(this.#cursors, ({ line }) => compareLines(line, cursor.line) > 0)
    this.#cursors.splice(index, 0, cursor)
  }
}

function turnIdOf({ priority, group }: Line): string {
  return `${priority}/${group}`
}
