/** What the services report when they discard their unfinished work (`../../system/discard.ts`). */

/** `undos` and `handlers` are runs that have ended, but owe undos or are due a failure handler. */
export const discardedKinds = [
  'runs',
  'programs',
  'undos',
  'handlers',
  'staged',
  'schedules',
  'alarms',
  'messages',
] as const
export type DiscardedKind = (typeof discardedKinds)[number]

export interface Discarded {
  readonly kind: DiscardedKind
  readonly name: string
  /** Default 1. */
  readonly count?: number
}

/** Yields each page after it has discarded it, or in a dry run instead of that. A page may be empty. */
export type Discarding = AsyncGenerator<readonly Discarded[], void>
