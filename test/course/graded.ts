/** Grades a text in this process, only as far as a test needs. */
import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes as stripTypes } from 'node:module'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import type { Exercise } from '../../src/lab/course/exercise.ts'
import { type Grade, gradeOf, pointsOf, type Verdict } from '../../src/lab/course/grade.ts'
import { judge } from '../../src/lab/course/judge.ts'

export function solutionText(exercise: string, file = 'right.ts'): string {
  return readFileSync(join(import.meta.dirname, 'solutions', exercise, file), 'utf8')
}

/** The grade if all other checks pass. */
export function atBest(exercise: Exercise, verdicts: readonly Verdict[]): Grade {
  return gradeOf(exercise, [...verdicts, { checks: [...pointsOf(exercise).keys()] }], 'en')
}

/** @param isEnough - ends the judging early. */
export async function graded(
  exercise: Exercise,
  text: string,
  isEnough = ({ points }: Grade) => points === 0,
): Promise<Grade> {
  // The judge never waits, so without this the reporter would print nothing until the last test.
  await setImmediate()
  const verdicts: Verdict[] = []
  for await (const verdict of judge(exercise, text, 'en', { stripTypes })) {
    verdicts.push(verdict)
    const grade = atBest(exercise, verdicts)
    if (isEnough(grade)) return grade
  }
  return gradeOf(exercise, verdicts, 'en')
}

export function hasLost({ points, pointsMax }: Grade): boolean {
  return points < pointsMax
}

export function flawsOf({ checks }: Grade): string {
  return checks.flatMap(({ name, flaw }) => (flaw ? `${name}: ${flaw.text}` : [])).join('\n')
}
