/**
 * The types of the identifiers that all layers share. Each is a string or a number with a *brand*, a tag that exists
 * only for the compiler, so that one kind cannot be passed in place of another.
 *
 * A *member* is a process that has joined a system, such as a worker. It can keep its name across restarts. An
 * *incarnation* is one life of a member, from joining until it leaves or dies. Its number is a revision of the engine
 * (the database that members share), so a later life always has a greater number. An *address* combines the name and
 * that number, and so identifies exactly one incarnation.
 */
declare const brand: unique symbol
/** A type that the compiler tells apart from its base. */
export type Branded<Base, Name extends string> = Base & { readonly [brand]: Name }

/** A member's name, unique among the live members of a system (`name.ts` has the rule). */
export type MemberId = Branded<string, 'MemberId'>
/** One life of a member; grows with every restart. */
export type Incarnation = Branded<number, 'Incarnation'>
/** `member#incarnation`. Messages to an address never reach a later life of the same member. */
export type Address = Branded<string, 'Address'>
/** The destination of requests: 128 unguessable bits as 32 hexadecimal digits. */
export type Port = Branded<string, 'Port'>
/** The engine's counter of committed transactions; it only grows, and serves as a fencing token. */
export type Revision = Branded<number, 'Revision'>
/** Milliseconds of a monotonic clock, with fractions; the origin is arbitrary. */
export type Instant = Branded<number, 'Instant'>

/** Marks a text as the name of a member. */
export function memberId(text: string): MemberId {
  return text as MemberId
}

/** Marks a number as that of a member's life. */
export function incarnation(value: number): Incarnation {
  return value as Incarnation
}

export function revision(value: number): Revision {
  return value as Revision
}

export function instant(valueMs: number): Instant {
  return valueMs as Instant
}

export function port(hex: string): Port {
  return hex as Port
}

/** The address of one life of a member. */
export function address(member: MemberId, life: Incarnation): Address {
  return `${member}#${life}` as Address
}

/** The name of the member in an address. */
export function memberOf(of: Address): MemberId {
  return of.slice(0, of.lastIndexOf('#')) as MemberId
}

export function incarnationOf(of: Address): Incarnation {
  return Number(of.slice(of.lastIndexOf('#') + 1)) as Incarnation
}
