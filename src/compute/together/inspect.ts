/**
 * What tools may read of co-scheduling: the calls of `runTogether` that wait for members.
 *
 *     together-wait/<address of the caller>/<id>   under the caller's lease
 */
import { attempt } from '../../base/thrown.ts'
import type { Engine } from '../../platform/engine.ts'
import { decodeRow } from '../../core/store/row-formats.ts'

export const waitPrefix = 'together-wait/'
const waitsMax = 1_000

export interface WaitingPrograms {
  readonly member: string
  readonly count: number
  readonly sinceMs: number
  readonly why: string
}

export async function waitingPrograms(engine: Engine): Promise<WaitingPrograms[]> {
  const { entries } = await engine.list(waitPrefix, { entriesMax: waitsMax })
  return entries.flatMap((entry) => attempt(() => decodeRow(entry) as WaitingPrograms) ?? [])
}
