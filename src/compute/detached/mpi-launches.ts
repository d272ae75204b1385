/** What the ranks of an MPI gang know of each other. None of it is stored. */
import type { Address } from '../../base/identifiers.ts'
import { checked, listOf, objectOf, type Schema, text, wholeNumber } from '../../kernel/schemas.ts'

const exitsMax = 4_096

export interface MpiHost {
  readonly name: string
  readonly networkAddress: string
  /** The rank that runs all of this host's processes. */
  readonly rank: number
  /** How many processes have room here. */
  readonly ranks: number
}

export type MpiRole =
  | { readonly kind: 'launcher'; readonly hosts: readonly MpiHost[] }
  | {
      readonly kind: 'shell'
      readonly rank: number
      readonly launcher: { readonly address: Address; readonly attempt: string }
    }

/** Something that `mpiexec` wants to run on a host. */
export interface Launch {
  readonly id: string
  readonly script: string
}

export interface LaunchExit {
  readonly id: string
  readonly code: number
}

export interface Launches {
  readonly open: readonly Launch[]
  /** Whether rank 0 has ended. */
  readonly isOver: boolean
}

const launchesRequest = objectOf({
  attempt: text(64),
  rank: wholeNumber(),
  exits: listOf(objectOf({ id: text(64), code: wholeNumber() }), exitsMax),
})
export type LaunchesRequest = typeof launchesRequest extends Schema<infer Value> ? Value : never

export const launchesOperation = {
  right: 'create',
  input: launchesRequest,
  output: checked('launches', (value): value is Launches => 'open' in Object(value)),
} as const
