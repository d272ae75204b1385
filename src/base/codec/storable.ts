/**
 * Finds, in a type, what the codec would refuse: functions, and so promises and instances with methods, and symbols.
 *
 * A type may promise more than its value has, as when parsed JSON is cast to a class, and such a program works. So the
 * finding only selects an overload that editors strike through and linters report. It never fails a compilation.
 */

/** Types that travel although they have methods. A URL, a capability and Temporal's types are recognised by their shape. */
export type WholeValue =
  | string
  | number
  | bigint
  | boolean
  | Date
  | RegExp
  | Error
  | ArrayBufferLike
  | ArrayBufferView
  | { readonly [Symbol.toStringTag]: `Temporal.${string}` }
  | { readonly href: string; readonly searchParams: unknown }
  | { readonly restrict: unknown; readonly equals: unknown }

/** `true`, or `never` if nothing is found in the first five levels. The limit ends recursive types. */
export type Unstorable<Value, Levels extends readonly 0[] = [], Accepted = never> = 0 extends 1 & Value
  ? never
  : Levels['length'] extends 5
    ? never
    : Value extends WholeValue | Accepted | null | undefined
      ? never
      : Value extends symbol | ((...args: never) => unknown)
        ? true
        : Unstorable<PartOf<Value>, [...Levels, 0], Accepted>

/** The keys, items or fields of a value. */
export type PartOf<Value> =
  Value extends ReadonlyMap<infer Key, infer Item>
    ? Key | Item
    : Value extends readonly (infer Item)[] | ReadonlySet<infer Item>
      ? Item
      : { [Name in keyof Value & string]: unknown extends Value[Name] ? never : Value[Name] }[keyof Value & string]

/** With its defaults, as the type of `this`, it lets an overload match only if `Value` cannot be stored. */
export type IfUnstorable<Value, Then = unknown, Else = never> = [Unstorable<Value>] extends [never] ? Else : Then

/** Like `IfUnstorable`, for the result of a step. A class with `toJSON` passes, since its work may list it. */
export type IfUnstorableResult<Value, Then = unknown, Else = never> = [
  Unstorable<Value, [], { toJSON(): unknown }>,
] extends [never]
  ? Else
  : Then

/**
 * The default for a result in such an overload. The compiler first tries an overload without reading a callback that has
 * untyped parameters, and would drop it for a result of `unknown`. This type accepts the same values.
 */
export type NotInferred = symbol | {} | null | undefined

/** Accepts what `Callback` does, but infers a result of `any`, instead of the default, from a callback of type `any`. */
export type OrUntyped<Callback, Result> = Callback | (0 extends 1 & Result ? Result & Callback : never)
