/** Reserved cores and GPUs, multiplied by the time for which they were held. Runs store these sums. */
export interface ReservedTime {
  readonly coreMs: number
  readonly gpuMs: number
}

interface Reserver {
  readonly needs?: Readonly<Record<string, number>> | undefined
  readonly gang?: { readonly parts: readonly { readonly ranks: number }[] } | undefined
}

/** Adds one start of a program, with all its ranks. */
export function withStart(
  before: ReservedTime | undefined,
  { needs, gang }: Reserver,
  durationMs = 0,
): ReservedTime | undefined {
  if (needs === undefined || durationMs <= 0) return before
  const { cores = 0, gpu = 0 } = needs
  const ranks = gang?.parts.reduce((sum, part) => sum + part.ranks, 0) ?? 1
  return totalTime([before, { coreMs: cores * ranks * durationMs, gpuMs: gpu * ranks * durationMs }])
}

export function totalTime(times: readonly (ReservedTime | undefined)[]): ReservedTime {
  return {
    coreMs: times.reduce((sum, time) => sum + (time?.coreMs ?? 0), 0),
    gpuMs: times.reduce((sum, time) => sum + (time?.gpuMs ?? 0), 0),
  }
}
