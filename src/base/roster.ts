/**
 * A collection for items that come and go all the time, such as the jobs under way. It iterates as a `Set` does.
 *
 * V8 replaces the table of a `Set` or `Map` after some deletions, and the former table keeps its references until the next
 * full collection. Most items of a long-lived set therefore reach the old generation, with all that they refer to, and
 * the young generation grows because so much survives. Here the table refers only to cells, and removing an item
 * empties its cell.
 */
export class Roster<Item extends object> {
  readonly #cells = new Set<{ item: Item | undefined }>()

  get size(): number {
    return this.#cells.size
  }

  /** Returns a function that removes the item. An item may be added twice. */
  add(item: Item): () => void {
    const cell: { item: Item | undefined } = { item }
    this.#cells.add(cell)
    return () => {
      cell.item = undefined
      this.#cells.delete(cell)
    }
  }

  *[Symbol.iterator](): Iterator<Item> {
    for (const { item } of this.#cells) yield item as Item
  }
}
