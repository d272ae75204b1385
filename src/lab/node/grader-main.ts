/** The process in which one solution is judged. It reads its task from stdin, and writes a line of JSON for each verdict. */
import assert from 'node:assert/strict'
import { writeSync } from 'node:fs'
import process from 'node:process'
import { json } from 'node:stream/consumers'
import { exercises } from '../course/exercises.ts'
import type { Verdict } from '../course/grade.ts'
import { judge } from '../course/judge-exercise.ts'
import type { GraderTask } from './grader-process.ts'
import { stripTypes } from './solution-file.ts'

/** A solution may print to stdout and stderr, which lead nowhere. */
const verdictsDescriptor = 3

const task = (await json(process.stdin)) as GraderTask
const exercise = exercises.find(({ name }) => name === task.exercise)
assert.ok(exercise !== undefined && 'levels' in exercise)
// Shows that the grader itself works.
tell({ checks: [] })
const host = { ...task, stripTypes }
for await (const verdict of judge(exercise, task.source, task.language, host)) tell(verdict)
process.exit(0)

function tell(verdict: Verdict): void {
  const bytes = Buffer.from(`${JSON.stringify(verdict)}\n`)
  for (let written = 0; written < bytes.length;) written += writeSync(verdictsDescriptor, bytes, written)
}
