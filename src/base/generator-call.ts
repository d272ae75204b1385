/**
 * Lets a program write `for await (const item of remote.fn())` for a generator function that runs on another thread.
 *
 * The caller has not loaded the module, so it cannot know which functions are generators. Every call therefore returns
 * a promise that a loop can also iterate over. For a generator function it resolves to a generator that has not started
 * yet, as a local call does.
 */
export interface GeneratorCall<Item> extends Promise<AsyncGenerator<Item, unknown, void>>, AsyncIterable<Item> {}

/**
 * `Then` if `Result` is what a generator function returns. The first two conditions exclude `any` and `never`.
 *
 * Intersect it with the type of a plain call. The compiler cannot choose between the two while `Result` is a type
 * parameter, and generic code must still see a plain call.
 */
export type IfGenerator<Result, Then> = unknown extends Result
  ? unknown
  : [Result] extends [never]
    ? unknown
    : [Result] extends [AsyncIterable<unknown> | IterableIterator<unknown>]
      ? Then
      : unknown

/** The type of the items that an iterable yields. */
export type ItemOf<Result> = Result extends AsyncIterable<infer Item> | Iterable<infer Item> ? Item : unknown

/** Also true for asynchronous and for bound generator functions. */
export function isGeneratorFunction(value: unknown): boolean {
  const tag: unknown = typeof value === 'function' && Reflect.get(value, Symbol.toStringTag)
  return tag === 'GeneratorFunction' || tag === 'AsyncGeneratorFunction'
}

/** Lets `for await` iterate over the result of the call. */
export function iterable(call: Promise<unknown> & Partial<AsyncIterable<unknown>>): Promise<unknown> {
  call[Symbol.asyncIterator] = itemsOfResult
  return call
}

async function* itemsOfResult(this: Promise<unknown>): AsyncGenerator<unknown, unknown> {
  return yield* itemsOf(await this)
}

/** @throws TypeError if a loop cannot iterate over the result of a function. */
export function itemsOf(result: unknown): AsyncIterable<unknown, unknown> | Iterable<unknown, unknown> {
  const items = Object(result) as object
  if (Symbol.asyncIterator in items || Symbol.iterator in items) return items as Iterable<unknown, unknown>
  throw new TypeError('The function is not a generator, and its result is not iterable.')
}
