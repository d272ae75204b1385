/** Cuts a list into parts for a call or a transaction that takes only so many items. */

export function chunksOf<Item>(items: readonly Item[], itemsMax: number): Item[][] {
  const chunks: Item[][] = []
  for (let at = 0; at < items.length; at += itemsMax) chunks.push(items.slice(at, at + itemsMax))
  return chunks
}

/** Begins a new part when the last has reached `sizeMax`, so a part may exceed it by one item. */
export function chunksBySize<Item>(items: Iterable<Item>, sizeOf: (item: Item) => number, sizeMax: number): Item[][] {
  const chunks: Item[][] = []
  let size = Infinity
  for (const item of items) {
    if (size >= sizeMax) {
      chunks.push([])
      size = 0
    }
    chunks.at(-1)?.push(item)
    size += sizeOf(item)
  }
  return chunks
}
