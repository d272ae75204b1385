/** Runs one batch at a time for each key. What arrives meanwhile forms the next batch, so nothing waits for a timer. */

/** @param gather - returns the batch, with what has arrived by then. Call it once, and answer in the same order. */
export type RunBatch<Item, Result> = (
  first: Item,
  gather: () => readonly Item[],
) => Promise<readonly (Result | Promise<Result>)[]>

interface Waiting<Item, Result> {
  readonly item: Item
  readonly done: PromiseWithResolvers<Result>
}

export class Batches<Item, Result> {
  readonly #itemsMax: number
  readonly #run: RunBatch<Item, Result>
  readonly #waiting = new Map<string, Waiting<Item, Result>[]>()

  constructor(itemsMax: number, run: RunBatch<Item, Result>) {
    this.#itemsMax = itemsMax
    this.#run = run
  }

  add(key: string, item: Item): Promise<Result> {
    const added = { item, done: Promise.withResolvers<Result>() }
    const waiting = this.#waiting.get(key)
    if (waiting === undefined) void this.#runAll(key, [added])
    else waiting.push(added)
    return added.done.promise
  }

  async #runAll(key: string, waiting: Waiting<Item, Result>[]): Promise<void> {
    this.#waiting.set(key, waiting)
    for (let first = waiting.shift(); first !== undefined; first = waiting.shift()) {
      const batch = [first]
      try {
        const results = await this.#run(first.item, () => {
          batch.push(...waiting.splice(0, this.#itemsMax - 1))
          return batch.map(({ item }) => item)
        })
        for (const [at, result] of results.entries()) batch[at]?.done.resolve(result)
        await Promise.allSettled(results.map(async (result) => await result))
      } catch (error) {
        for (const { done } of batch) done.reject(error)
      }
    }
    this.#waiting.delete(key)
  }
}
