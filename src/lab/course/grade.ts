/** Turns the verdicts on a student's file into points. A check without a verdict has failed. */
import type { Exercise, Language, Level, Words } from './exercise.ts'

export interface Flaw {
  readonly text: string
  /** What a machine has broken: a check, `LEVEL/rules`, or `file` if it does not load. */
  readonly cause?: string
  /** The text of a saved trace that shows it. */
  readonly trace?: string
  /** For a run that could not be saved: the options with which `cardumen lab FILE` repeats it. */
  readonly labOptions?: readonly string[]
}

/** The named checks have passed, or have failed for one reason. */
export interface Verdict {
  readonly checks: readonly string[]
  readonly flaw?: Flaw
}

export interface Check {
  readonly name: string
  readonly points: number
  readonly pointsMax: number
  readonly flaw: Flaw | undefined
}

export interface Grade {
  readonly points: number
  readonly pointsMax: number
  readonly checks: readonly Check[]
}

const pointsPerQuestion = 2

/** What each check is worth, by its name. */
export function pointsOf(exercise: Exercise): ReadonlyMap<string, number> {
  if (exercise.kind === 'break') return new Map(Object.entries({ violation: 7, short: 3 }))
  if (exercise.kind === 'predict')
    return new Map(Object.keys(exercise.questions).map((letter) => [letter, pointsPerQuestion]))
  const points = new Map(
    exercise.levels.flatMap((level) =>
      Object.entries(level.points).map(([claim, worth]) => [checkName(level, claim), worth]),
    ),
  )
  return exercise.budget === undefined ? points : points.set('budget', exercise.budget.points)
}

export function checkName(level: Level, claim: string): string {
  return `${level.name}/${claim}`
}

export function sumOf(numbers: Iterable<number>): number {
  return [...numbers].reduce((sum, each) => sum + each, 0)
}

/** Fails every check that has no earlier verdict. */
export function failure(exercise: Exercise, flaw: Flaw): Verdict {
  return { checks: [...pointsOf(exercise).keys()], flaw }
}

/** The first verdict on a check counts. A machine that keeps all conditions earns points up to its first failed check. */
export function gradeOf(exercise: Exercise, verdicts: readonly Verdict[], language: Language): Grade {
  const worth = pointsOf(exercise)
  const unchecked: Verdict = { checks: [], flaw: { text: { en: 'Not checked.', es: 'No se comprobó.' }[language] } }
  const flawOf = (name: string): Flaw | undefined =>
    (verdicts.find(({ checks }) => checks.includes(name)) ?? unchecked).flaw
  const names = [...worth.keys()]
  const conditions = names.filter((name) => worth.get(name) === 0)
  const checks = [...worth].map(([name, pointsMax], index): Check => {
    const needed = pointsMax === 0 || !('levels' in exercise) ? [] : [...conditions, ...names.slice(0, index)]
    const missing = needed.find((each) => flawOf(each) !== undefined)
    const blocked: Words = { en: `Earns nothing without ${missing}.`, es: `No da puntos sin ${missing}.` }
    const flaw = flawOf(name) ?? (missing === undefined ? undefined : { ...flawOf(missing), text: blocked[language] })
    return { name, points: flaw === undefined ? pointsMax : 0, pointsMax, flaw }
  })
  return { points: sumOf(checks.map(({ points }) => points)), pointsMax: sumOf(worth.values()), checks }
}

/** A trace without a header can be viewed but not repeated, so it holds no seed. */
export function eventsText(events: readonly object[]): string {
  return events.map((event) => `${JSON.stringify(event)}\n`).join('')
}
