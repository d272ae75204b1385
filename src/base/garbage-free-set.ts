/**
 * A replacement for `Set` that is easier on the garbage collector when items are added and removed all the time, such
 * as the jobs that a worker is executing. Like a `Set`, it iterates in the order of insertion, and may change
 * meanwhile.
 *
 * V8 replaces the hash table of a `Set` or `Map` after some deletions, and the former table keeps its references until
 * the next full collection. Most items of a long-lived set therefore reach the old generation, with all that they refer
 * to, and the young generation grows because so much survives. This class is a linked list instead, and removing an
 * item clears every reference to it at once.
 */
interface Cell<Item> {
  readonly number: number
  item: Item | undefined
  previous: Cell<Item> | undefined
  next: Cell<Item> | undefined
}

export class GarbageFreeSet<Item extends object> {
  #first: Cell<Item> | undefined
  #last: Cell<Item> | undefined
  #addedCount = 0
  #size = 0

  get size(): number {
    return this.#size
  }

  /** Returns a function that removes the item. An item may be added twice. */
  add(item: Item): () => void {
    const previous = this.#last
    const cell: Cell<Item> = { number: this.#addedCount++, item, previous, next: undefined }
    if (previous === undefined) this.#first = cell
    else previous.next = cell
    this.#last = cell
    this.#size++
    return () => this.#remove(cell)
  }

  #remove(cell: Cell<Item>): void {
    const { item, previous, next } = cell
    if (item === undefined) return
    if (previous === undefined) this.#first = next
    else previous.next = next
    if (next === undefined) this.#last = previous
    else next.previous = previous
    cell.item = undefined
    cell.previous = undefined
    cell.next = undefined
    this.#size--
  }

  *[Symbol.iterator](): Iterator<Item> {
    for (let cell = this.#first; cell !== undefined; cell = this.#after(cell)) yield cell.item as Item
  }

  /**
   * The next cell of an iteration. If the loop's body has removed the current cell, its links are gone, so the position
   * is found again from the start by the cell's number.
   */
  #after({ item, next, number }: Cell<Item>): Cell<Item> | undefined {
    let cell = item === undefined ? this.#first : next
    while (cell !== undefined && cell.number < number) cell = cell.next
    return cell
  }
}
