/** What a row of `plantings.ts` is, and what it needs of a site. */
import type pg from 'pg'
import type { System } from '../../src/cardumen.ts'
import type { ThinSystem } from '../../src/client.ts'

/** `postgres`: the system is in the application's database. */
export type Feature = 'postgres' | 'daemon'

/** What plantings use of a running system. */
export interface Access {
  /** A member. It owns the objects. */
  readonly system: System
  /** Starts runs, sends and publishes. It is the member, or a thin client. */
  readonly caller: Pick<ThinSystem, 'open' | 'runs' | 'publish'>
  /** The application's database. */
  readonly pool: () => pg.Pool
  /** Runs a command that must succeed, and resolves to its output. */
  command(...words: readonly string[]): Promise<string>
  /** The output of `work staged --json`. Callers at the same time share one command. */
  refusedCalls(): Promise<string>
}

/** One planting of one customer, in one size. */
export interface Seed {
  /** Names its runs, objects and other resources. It does not contain the text. */
  readonly key: string
  /** The text, or a large value that contains it. */
  readonly value: string
  /** The options of a start: the key, and the customer's tag. */
  readonly options: { readonly key: string; readonly tags: string[] }
}

export type Bed = Access & Seed

export interface Planting {
  /** Puts the value into this place and no other, and resolves when it is stored. */
  readonly plant: (bed: Bed) => Promise<unknown>
  /** Resolves to something that contains the value, and finishes a run that waits. It is called once. Unset if nothing reads it. */
  readonly read?: (bed: Bed) => Promise<unknown>
  /** The function of its run. */
  readonly body?: (bed: Bed) => unknown
  /** Default: only the text itself. */
  readonly sizes?: readonly ('small' | 'large')[]
  readonly needs?: Feature
  /** The upkeep may remove it at any time, so the control cannot require it. */
  readonly isTemporary?: true
  /** It belongs to no customer's tag. */
  readonly outlivesErasure?: true
  /** Encryption leaves it in clear by design. */
  readonly staysReadable?: true
  /** By design, `cardumen encrypt` leaves in clear what was stored here before. */
  readonly escapesConversion?: true
}
