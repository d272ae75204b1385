/**
 * The clock of the rates, which a step of the wall clock does not move. The file has its latest reading. From there it
 * advances with the monotonic clock that all processes share, or with the wall clock if the machine has restarted since.
 */
import { ownIdentity } from '../../../os/process-life.ts'
import { monotonicMs } from '../../monotonic.ts'
import type { Queries } from './run-queries.ts'
import { realDateMs } from '../../../os/own-reading.ts'

const sql = {
  read: 'SELECT clock_ms, monotonic_ms, wall_ms, boot_id FROM run_clock',
  write: 'REPLACE INTO run_clock VALUES (1, ?, ?, ?, ?)',
}

let ownBootId: string | undefined

export interface ClockReading {
  readonly clockMs: number
  readonly monotonicMs: number
  readonly wallMs: number
  readonly bootId: string
  /** The stored reading is from another boot, so a writer should replace it. */
  readonly isAfterRestart: boolean
}

export function readRateClock(queries: Queries): ClockReading {
  ownBootId ??= ownIdentity().bootId
  const row = queries.row<[number, number, number, string]>(sql.read)
  const now = { monotonicMs: Math.floor(monotonicMs()), wallMs: realDateMs(), bootId: ownBootId }
  if (row === undefined) return { ...now, clockMs: now.wallMs, isAfterRestart: false }
  const [clockMs, lastMonotonicMs, lastWallMs, bootId] = row
  // Only Linux names its boots. Elsewhere, a restart that goes unnoticed can delay a start, but not hasten it.
  const isAfterRestart = bootId !== now.bootId || now.monotonicMs < lastMonotonicMs
  const passedMs = isAfterRestart ? Math.max(0, now.wallMs - lastWallMs) : now.monotonicMs - lastMonotonicMs
  return { ...now, clockMs: clockMs + passedMs, isAfterRestart }
}

/** Call it in each commit that stores starts. */
export function storeRateClock(queries: Queries, reading: ClockReading): void {
  queries.run(sql.write, reading.clockMs, reading.monotonicMs, reading.wallMs, reading.bootId)
}
