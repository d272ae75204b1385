/**
 * What tools may read of offered networks: the destinations to which the last connection could not be made.
 *
 *     network-failure/<port of the network>/<destination>   under the lease of the member that offers it
 */
import { attempt } from '../../base/thrown.ts'
import type { Engine } from '../../platform/engine.ts'
import { decodeRow } from '../../core/store/row-formats.ts'

export const failurePrefix = 'network-failure/'
const failuresMax = 1_000

export interface DestinationFailure {
  readonly path: string
  readonly destination: string
  readonly sinceMs: number
  readonly why: string
}

export async function failingDestinations(engine: Engine): Promise<DestinationFailure[]> {
  const { entries } = await engine.list(failurePrefix, { entriesMax: failuresMax })
  return entries.flatMap((entry) => attempt(() => decodeRow(entry) as DestinationFailure) ?? [])
}
