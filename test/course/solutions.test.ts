/** The grader tells the right solution of every exercise from the wrong ones, from its skeleton and from an empty machine. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { stripTypeScriptTypes as stripTypes } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import type { Exercise } from '../../src/lab/course/exercise.ts'
import { exercises } from '../../src/lab/course/exercises.ts'
import { type Grade, gradeOf, type Verdict } from '../../src/lab/course/grade.ts'
import { judge } from '../../src/lab/course/judge.ts'
import { judgeSolution } from '../../src/lab/course/judge-solution.ts'
import { skeletonOf } from '../../src/lab/course/skeleton.ts'
import { judgeInProcess } from '../../src/lab/node/grader-process.ts'
import type { AnySolution } from '../../src/lab/problems/problem.ts'
import { kindOf } from '../../src/simulator/explorer/choices.ts'
import { decodeTrace } from '../../src/simulator/traces/saved-trace.ts'
import { slow } from '../support/effort.ts'

const scratch = mkdtempSync(join(tmpdir(), 'cardumen-course-'))
after(() => rmSync(scratch, { recursive: true }))

function written(name: string, text: string): string {
  writeFileSync(join(scratch, name), text)
  return join(scratch, name)
}

/** @param isEnough - ends the judging early; what is left then counts as passed. */
async function graded(exercise: Exercise, file: string, isEnough?: (grade: Grade) => boolean): Promise<Grade> {
  const text = readFileSync(file, 'utf8')
  const verdicts: Verdict[] = []
  const rest = { checks: gradeOf(exercise, [], 'en').checks.map(({ name }) => name) }
  for await (const verdict of judge(exercise, text, 'en', { stripTypes })) {
    verdicts.push(verdict)
    const atBest = gradeOf(exercise, [...verdicts, rest], 'en')
    if (isEnough?.(atBest) === true) return atBest
  }
  return gradeOf(exercise, verdicts, 'en')
}

it('a run that only a secret seed finds is saved without its seed', async () => {
  const exercise = exercises.find(({ name }) => name === 'write-exclusion')
  assert.ok(exercise?.kind === 'write')
  const level = { ...exercise.levels[0], statesMax: 0, seeds: 1 }
  let publicDraw: number | undefined
  // It enters without asking, and so keeps the claim of progress, but m1 does so only under the first seed.
  const solution: AnySolution = {
    initial: () => ({}),
    step(state, input, { index, random }, effects) {
      if (input.kind !== 'call' || kindOf(input.call) !== 'enter') return
      const draw = ((state as { draw?: number }).draw ??= random.next())
      if (index > 0 || draw === (publicDraw ??= draw)) effects.outcome({ kind: 'entered' })
    },
  }
  const levels = [{ ...level, points: { progress: 1 } }] as const
  const student: Parameters<typeof judgeSolution>[1] = {
    solution,
    copy: () => solution,
    invoke: (_, call) => call(),
    endSearch() {},
  }
  const firstVerdict = async (secretSeed: number | undefined): Promise<Verdict | undefined> => {
    const judging = { language: 'en', module: '', secretSeed } as const
    return (await judgeSolution({ ...exercise, levels }, student, judging).next()).value ?? undefined
  }
  assert.deepEqual(await firstVerdict(undefined), { checks: ['no-faults/progress'] })
  const verdict = await firstVerdict(987_654_321)
  assert.match(verdict?.flaw?.text ?? '', /no answer ever comes for m1/)
  assert.equal(decodeTrace(verdict?.flaw?.trace ?? '').header, undefined)
  assert.doesNotMatch(JSON.stringify(verdict), /987654321/)
})

it('a process that fails before it has read the solution gives an error, not a grade', slow, async () => {
  const task = {
    exercise: 'none',
    file: 'a.ts',
    source: '',
    language: 'en',
    module: '',
    secretSeed: undefined,
  } as const
  await assert.rejects(judgeInProcess(task), /ended before it read a\.ts/)
})

it('the course has thirty exercises', () => assert.equal(new Set(exercises.map(({ name }) => name)).size, 30))

for (const exercise of exercises) {
  const isMachine = 'levels' in exercise
  describe(exercise.name, isMachine ? slow : {}, () => {
    const folder = join(import.meta.dirname, 'solutions', exercise.name)
    const files = readdirSync(folder)

    it('has a right solution and a wrong one', () => {
      for (const start of ['right', 'wrong-']) assert.ok(files.some((file) => file.startsWith(start)))
    })

    for (const file of files) {
      const isRight = file.startsWith('right')
      it(`gives ${file} ${isRight ? 'full' : 'fewer'} points`, async () => {
        const grade = await graded(exercise, join(folder, file), ({ points, pointsMax }) => points < pointsMax)
        const lost = grade.checks.flatMap(({ name, flaw }) => (flaw ? `${name}: ${flaw.text}` : []))
        assert.equal(grade.points === grade.pointsMax, isRight, lost.join('\n'))
      })
    }

    it('gives nothing to its skeleton, and nothing to an empty solution', async () => {
      const empty = isMachine ? 'export default { initial: () => ({}), step() {} }' : ''
      for (const [name, text] of Object.entries({ skeleton: skeletonOf(exercise, 'es'), empty })) {
        const file = written(`${exercise.name}-${name}.mts`, text)
        assert.equal((await graded(exercise, file, ({ points }) => points === 0)).points, 0, name)
      }
    })
  })
}
