/**
 * How much faster the members are than one process, on this machine and on this work.
 *
 * The two are measured alternately, several times if they are short, and the result is the median ratio. No member is killed
 * meanwhile, and both have run before: files are in memory and code is compiled on either side.
 */
export interface SpeedUp {
  readonly factor: number
  readonly aloneMs: number
  readonly togetherMs: number
  readonly rounds: number
}

export interface Measured {
  /** Both resolve to the elapsed milliseconds. */
  readonly alone: () => Promise<number>
  readonly together: () => Promise<number>
}

/** With less work, only the start-up would be measured. */
const aloneMsMin = 200
/** Longer work is measured once, and the time of the earlier single-process run is reused. */
const aloneMsRepeated = 2_500
const roundsOfShortWork = 5

/** The number of rounds, given the time of the first single-process run; 0 if there is too little work. */
function roundsFor(firstAloneMs: number): number {
  if (firstAloneMs < aloneMsMin) return 0
  return firstAloneMs < aloneMsRepeated ? roundsOfShortWork : 1
}

/** Runs of either kind that `measureSpeedUp` will make. */
export function runsFor(firstAloneMs: number): number {
  const rounds = roundsFor(firstAloneMs)
  return rounds > 1 ? 2 * rounds + 1 : rounds
}

/** Returns undefined if there is too little work. */
export async function measureSpeedUp(
  firstAloneMs: number,
  { alone, together }: Measured,
): Promise<SpeedUp | undefined> {
  const count = roundsFor(firstAloneMs)
  const rounds: SpeedUp[] = []
  // A restarted member has compiled nothing yet.
  if (count > 1) await together()
  while (rounds.length < count) {
    const togetherMs = await together()
    const aloneMs = count === 1 ? firstAloneMs : await alone()
    rounds.push({ factor: aloneMs / togetherMs, aloneMs, togetherMs, rounds: count })
  }
  return rounds.sort((a, b) => a.factor - b.factor)[Math.floor(count / 2)]
}
