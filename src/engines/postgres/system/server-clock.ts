/** Reads the server's clock, which is the system's. The renewals of leases read it too. */
import { type ClockStep, SystemTime, systemTimeFields } from '../../../platform/system-time.ts'
import { machineClocks, monotonicMs } from '../../monotonic.ts'
import type { Database, QueryOptions } from '../connection/database.ts'

/**
 * The time of each system, by its id. A process that rejoins keeps the same object, because its job threads share that
 * memory.
 */
const times = new Map<string, SystemTime>()

export function timeOfSystem(systemId: string): SystemTime {
  return times.getOrInsertComputed(systemId, newTime)
}

export function newTime(): SystemTime {
  const memory = new SharedArrayBuffer(systemTimeFields * Float64Array.BYTES_PER_ELEMENT)
  return new SystemTime(machineClocks, new Float64Array(memory))
}

export async function measureTime(
  database: Database,
  time: SystemTime,
  options: QueryOptions = {},
): Promise<ClockStep | undefined> {
  let sentMs = 0
  const onAttempt = (): [] => {
    sentMs = monotonicMs()
    return []
  }
  const sql = 'select (extract(epoch from clock_timestamp()) * 1000)::float8 ms'
  const { rows } = await database.query<{ ms: number }>(sql, onAttempt, { ...options, isRead: true })
  return time.add({ sentMs, engineMs: Number(rows[0]?.ms), receivedMs: monotonicMs() })
}
