/** Types for programs that use a directory: changes, events, and the results of look-ups and listings. */
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Rights } from '../../../kernel/capabilities/rights.ts'
import type { Signal } from '../../../base/signal.ts'

export const changeKinds = ['entered', 'replaced', 'removed', 'masks'] as const

/** One capability, or a set of replicas: a client that opens the name uses one that answers. */
export type Capabilities = Capability | readonly Capability[]

/** For each column (owner, group, other, fourth), the most rights that its holders get, as bits. */
export type Masks = readonly number[]

/** Masks as programs write them, such as `['all', ['read', 'group']]`. A column that is left out gets no rights. */
export type GivenMasks = readonly Rights[]

/** A change for `install`, which executes several together. */
export type DirectoryChange = (
  | { readonly kind: 'enter'; readonly path: string; readonly capability: Capabilities; readonly masks?: GivenMasks }
  | {
      readonly kind: 'replace'
      readonly path: string
      readonly capability: Capabilities
      readonly expected: number
      /** The row keeps only those of its rights that these give too. */
      readonly masks?: GivenMasks
    }
  | { readonly kind: 'remove'; readonly path: string; readonly expected?: number }
  | { readonly kind: 'masks'; readonly path: string; readonly masks: GivenMasks; readonly expected?: number }
  /** Changes nothing. The row must have the version `expected`; without one, it must not exist. */
  | { readonly kind: 'check'; readonly path: string; readonly expected?: number | undefined }
) & {
  /**
   * The number of an object that the existing row must name. Rows that were written together have the same version, so
   * the version alone does not show that the path now leads through another directory.
   */
  readonly expectedObject?: number | undefined
}

/** What a name led to at the moment of the look-up. */
export interface Found {
  readonly name: string
  /** The first of `capabilities`. */
  readonly capability: Capability
  /** All capabilities of the row, with no more rights than the caller's columns give. */
  readonly capabilities: readonly Capability[]
  /** Version of the row, to pass as `expected`. It grows with every change of the row. */
  readonly version: number
}

/** A row in a listing. */
export interface Row {
  readonly name: string
  readonly version: number
  /** The most rights that a look-up would give. */
  readonly rights: number
  readonly count: number
  readonly isDirectory: boolean
  /**
   * Equal for rows that lead to the same directory. Undefined for other objects, and for directories of other servers.
   */
  readonly directory: number | undefined
  /** When the row was entered, in milliseconds since 1970 by the server's clock, and the member that asked for it. */
  readonly enteredMs: number
  readonly enteredBy: string
  /** Only with the option `columns`. */
  readonly masks: Masks | undefined
  /** Only with the option `capabilities`. */
  readonly capabilities: readonly Capability[] | undefined
}

/** The options of `Directory.lookup` and `Directory.open`. */
export interface LookupOptions {
  /** Accept a cached answer up to this age. Default 0: the server is asked. */
  readonly maxAgeMs?: number
  readonly signal?: Signal
  readonly timeoutMs?: number
}

/** The options of `Directory.list`. */
export interface ListOptions {
  /** List only names that begin with this. */
  readonly prefix?: string
  /** List only names that come after this one. */
  readonly after?: string
  /** Include the masks of each row. */
  readonly columns?: boolean
  /** Include the capabilities that a look-up would give. */
  readonly capabilities?: boolean
  readonly signal?: Signal
}

/** The options of `Directory.watch`. */
export interface WatchOptions {
  /** Changes after this sequence number. Default: those after the call. */
  readonly from?: number
  readonly signal?: Signal
}

/** What one transaction changed. */
export interface DirectoryEvent {
  /** Pass it as `from` to continue after this event. */
  readonly sequence: number
  readonly changes: readonly RowChange[]
}

/** A change of one name, as `Directory.watch` reports it. */
export interface RowChange {
  readonly kind: (typeof changeKinds)[number]
  readonly name: string
  /** The row's new version; for `removed`, the version of the removal. */
  readonly version: number
}
