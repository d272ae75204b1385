/** Splits a list into batches, for a call or a transaction that accepts only a limited number of items. */

export function chunksOf<Item>(items: readonly Item[], itemsMax: number): Item[][] {
  const chunks: Item[][] = []
  for (let at = 0; at < items.length; at += itemsMax) chunks.push(items.slice(at, at + itemsMax))
  return chunks
}

/** Like `chunksOf`, for items that arrive over time. */
export async function* chunksFrom<Item>(
  items: Iterable<Item> | AsyncIterable<Item>,
  itemsMax: number,
): AsyncGenerator<Item[]> {
  const chunk: Item[] = []
  for await (const item of items) {
    chunk.push(item)
    if (chunk.length === itemsMax) yield chunk.splice(0)
  }
  if (chunk.length > 0) yield chunk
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
