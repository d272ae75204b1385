/** The machine's monotonic clock, which all processes share; `performance.now()` starts at zero in each. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint() / 1_000n) / 1_000
}
