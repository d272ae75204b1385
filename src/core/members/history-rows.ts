/**
 * What every member needs to know of the system's history: the marks, and the rows from which deaths are told.
 *
 * The end of a lease looks the same after a death and after an orderly leave. So a member whose end deserves a mark
 * writes a presence row without a lease, and deletes it when it leaves. A presence row without its member is a death.
 */
import { decode, encode } from '../../base/codec/codec.ts'
import type { Address } from '../../base/identifiers.ts'
import { sortableNumber } from '../../base/sortable-number.ts'
import type { Engine, Operation } from '../../platform/engine.ts'

export const markPrefix = 'metrics/mark/'
/** Followed by the member's address. */
export const presencePrefix = 'metrics/present/'
const recentMarksMax = 256

export interface PresenceRow {
  readonly host: string
  readonly sinceMs: number
  /** Unset in older rows. */
  readonly isDaemon?: boolean | undefined
  /** The account that runs a daemon. Unset in older rows. */
  readonly user?: string | undefined
}

export interface EndMark {
  /** `gone`: an older row, which does not say whether the member died or left. Only daemons get `left`. */
  readonly kind: 'died' | 'left' | 'gone'
  /** Milliseconds since 1970. */
  readonly atMs: number
  readonly member: string
  readonly host: string
  /** No sampler saw the end. `atMs` is then the last time at which the member is known to have run. */
  readonly isUnwitnessed?: boolean | undefined
  /** Set for a daemon that died. */
  readonly isDaemon?: boolean | undefined
  /** The account that ran a daemon that died, if its release has recorded that. */
  readonly user?: string | undefined
}

export interface DeploymentMark {
  readonly kind: 'deployed'
  readonly atMs: number
  /** The path of a durable module in its project; undefined for Cardumen itself. */
  readonly module?: string | undefined
  /** The module's digest, or Cardumen's version. */
  readonly version: string
  /** The first member that was seen with this version of Cardumen. */
  readonly member?: string | undefined
  readonly host?: string | undefined
}

export type Mark = EndMark | DeploymentMark

/** Keys sort from the newest mark to the oldest. `subject` keeps marks of one moment apart. */
export function putMark(mark: Mark, subject: string): Operation {
  const key = `${markPrefix}${sortableNumber(Number.MAX_SAFE_INTEGER - mark.atMs)}/${subject}`
  return { kind: 'put', key, value: encode(mark) }
}

/** Whether a daemon that is gone has died lately, as opposed to having left. */
export async function hasDied(engine: Engine, daemon: Address): Promise<boolean> {
  // A sampler replaces the row by its mark, so the row is read first.
  if ((await engine.get(presencePrefix + daemon)) !== undefined) return true
  const { entries } = await engine.list(markPrefix, { entriesMax: recentMarksMax })
  return entries.some(({ key, value }) => key.endsWith(`/${daemon}`) && (decode(value) as Mark).kind === 'died')
}
