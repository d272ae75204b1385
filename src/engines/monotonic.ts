/**
 * Reads the monotonic clock that all processes of a machine share until it reboots (CLOCK_MONOTONIC). The expiry of a
 * *lease*, a process's proof of life in the database, is a time of this clock, and other threads and processes compare
 * it with their own reading. `performance.now()` would not do, since it counts from the start of each process.
 */
import { readFileSync } from 'node:fs'
import { uptime } from 'node:os'
import { attempt } from '../base/thrown.ts'
import type { MachineClocks } from '../platform/system-time.ts'
import { realDateMs } from '../os/own-reading.ts'

/**
 * On Bun and Deno, `hrtime` counts from the start of the thread or process, so the machine's uptime is added. Otherwise
 * other processes would take this one's leases for expired.
 */
const originMs = 'bun' in process.versions || 'deno' in process.versions ? uptimeMs() - hrtimeMs() : 0

export const machineClocks: MachineClocks = { monotonicMs, dateMs: realDateMs }

export function monotonicMs(): number {
  return originMs + hrtimeMs()
}

function hrtimeMs(): number {
  // Destructuring the array would allocate an iterator.
  const time = process.hrtime()
  return time[0] * 1_000 + time[1] / 1_000_000
}

/**
 * The time since boot. `/proc/uptime` is exact to 10 ms, whereas `uptime()` gives whole seconds on Bun and Deno. Unlike
 * `hrtime`, it includes the time for which the machine was suspended.
 */
function uptimeMs(): number {
  return 1_000 * (attempt(() => Number.parseFloat(readFileSync('/proc/uptime', 'latin1'))) ?? uptime())
}
