/** Binary search. The lists must be sorted; this is not checked. */

/** Returns the index of the first item that is not before the one sought, or the length if there is none. */
export function firstNotBefore<Item>(sorted: ArrayLike<Item>, isBefore: (item: Item) => boolean): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (isBefore(sorted[middle] as Item)) low = middle + 1
    else high = middle
  }
  return low
}

export function countBelow(sorted: ArrayLike<number>, limit: number): number {
  return firstNotBefore(sorted, (each) => each < limit)
}
