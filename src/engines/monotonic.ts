/**
 * The monotonic clock that all processes of one boot share (CLOCK_MONOTONIC). `performance.now()` differs: its origin is
 * the start of the process.
 */
import { readFileSync } from 'node:fs'
import { uptime } from 'node:os'
import { attempt } from '../base/thrown.ts'
import type { MachineClocks } from '../platform/system-time.ts'
import { realDateMs } from '../os/own-reading.ts'

/** On Bun and Deno, `hrtime` also counts from the start of the thread or process, so other members would end its leases. */
const originMs = 'bun' in process.versions || 'deno' in process.versions ? uptimeMs() - hrtimeMs() : 0

export const machineClocks: MachineClocks = { monotonicMs, dateMs: realDateMs }

export function monotonicMs(): number {
  return originMs + hrtimeMs()
}

function hrtimeMs(): number {
  // A pattern would create an iterator.
  const time = process.hrtime()
  return time[0] * 1_000 + time[1] / 1_000_000
}

/** Linux has it to 10 ms, where those runtimes give whole seconds. Unlike `hrtime`, it includes the time of a suspend. */
function uptimeMs(): number {
  return 1_000 * (attempt(() => Number.parseFloat(readFileSync('/proc/uptime', 'latin1'))) ?? uptime())
}
