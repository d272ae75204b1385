/** `cardumen grade`: finds the solutions, grades several at once, and saves the runs that lose points. */
import { createHmac } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import process from 'node:process'
import { systemErrorText, usageError } from '../../admin/errors.ts'
import { visible, visibleLines } from '../../base/safe-text.ts'
import type { Language, Words } from '../../lab/course/exercise.ts'
import { exerciseOfFile } from '../../lab/course/exercises.ts'
import { type Flaw, gradeOf, type Verdict } from '../../lab/course/grade.ts'
import { judge } from '../../lab/course/judge-exercise.ts'
import { type GraderTask, judgeInProcess } from '../../lab/node/grader-process.ts'
import { commandWord, shellWord } from '../../os/command-word.ts'
import { pathFromTrace } from '../../simulator/node/scenario-files.ts'
import { languageOf } from '../shell/command-language.ts'
import { exitCode } from '../shell/exit-code.ts'
import { ProgressBar } from '../shell/progress-bar.ts'
import { note, print } from '../shell/terminal.ts'
import { type GradedFile, reports, studentOf } from './grade-reports.ts'
import { type Submission, workIn } from './submissions.ts'

interface GradeOptions {
  readonly format: keyof typeof reports
  readonly secret?: string
  readonly replays: string
}

const whyLengthMax = 4_000
const atOnceMax = 4
const unreadable: Words = {
  en: 'It is not plain text in UTF-8, or is damaged, protected or over 4 MiB. Save it as UTF-8.',
  es: 'No es texto plano en UTF-8, o está dañado o protegido, o supera los 4 MiB. Guárdalo como UTF-8.',
}

export async function grade(path: string, options: GradeOptions): Promise<number> {
  const language = languageOf(process.env)
  if (options.secret === '') throw usageError({ en: '--secret is empty.', es: '--secret está vacío.' }[language])
  if (!existsSync(path)) throw usageError({ en: `${path} does not exist.`, es: `${path} no existe.` }[language])
  const students = workIn(path, options.replays)
  for (const { name, remarks } of students) for (const words of remarks) note(visible(`${name}: ${words[language]}`))
  const submissions = students.flatMap((student) => student.submissions)
  if (submissions.length === 0)
    throw usageError(
      { en: `${path} has no solution to grade.`, es: `${path} no tiene ninguna solución que calificar.` }[language],
      {
        en: 'Name a file after its exercise, as "cardumen learn start" does.',
        es: 'Nombra el archivo como su ejercicio, igual que "cardumen learn start".',
      }[language],
    )
  const files = new Map<Submission, GradedFile>()
  using bar = new ProgressBar({ en: 'grading', es: 'calificando' }[language], submissions.length)
  const queue = submissions.values()
  const work = async (): Promise<void> => {
    for (const submission of queue) {
      files.set(submission, await gradedFile(submission, options, language))
      bar.advanceTo(files.size, visible(basename(submission.path)))
    }
  }
  await Promise.all(Array.from({ length: Math.min(atOnceMax, availableParallelism()) }, work))
  bar.clear()
  const graded = students.map((each) =>
    studentOf(
      each,
      each.submissions.flatMap((own) => files.get(own) ?? []),
      language,
    ),
  )
  print(reports[options.format](graded, language))
  if (graded.some(({ points }) => points === null)) return exitCode.usage
  return files.values().every(({ points, pointsMax }) => points === pointsMax) ? exitCode.ok : exitCode.failed
}

async function gradedFile(submission: Submission, options: GradeOptions, language: Language): Promise<GradedFile> {
  const { path: file, exercise } = submission
  const replays = join(options.replays, ...submission.parts)
  const source = submission.text?.()
  // A replay imports the solution, so one that is zipped or misnamed gets a copy beside its runs.
  const needsCopy = 'levels' in exercise && (submission.kind === 'zipped' || exerciseOfFile(resolve(file)) !== exercise)
  const runnable = needsCopy ? join(replays, `${exercise.name}.ts`) : file
  const module = pathFromTrace(join(replays, 'trace'), resolve(runnable))
  const verdicts =
    source === undefined ? unreadable : await verdictsOn(submission, { source, language, module }, options)
  const { points, pointsMax, checks } = gradeOf(exercise, Array.isArray(verdicts) ? verdicts : [], language)
  if (!Array.isArray(verdicts))
    return { exercise: exercise.name, file, points: null, pointsMax, checks: [], notGraded: verdicts[language] }
  if (needsCopy && points < pointsMax) save(runnable, source ?? '')
  const commands = new Map<string, string | undefined>()
  const replayOf = (check: string, { trace, labOptions, cause = check }: Flaw): string | undefined => {
    if (trace === undefined)
      return labOptions && `${commandWord} lab ${[runnable, ...labOptions].map(shellWord).join(' ')}`
    const path = join(replays, `${cause.replace(/[^\w-]/g, '.')}.trace.jsonl`)
    // With `--step` the command shows the saved events, and runs no code of a student.
    const command = `${commandWord} simulate --replay ${shellWord(path)} --step`
    return commands.getOrInsertComputed(trace, () => (save(path, trace) ? command : undefined))
  }
  const lines = checks.map(({ flaw, ...check }) => ({
    ...check,
    cause: flaw && visible(flaw.cause ?? check.name),
    why: flaw && visibleLines(flaw.text.slice(0, whyLengthMax).toWellFormed()),
    replay: flaw && replayOf(check.name, flaw),
  }))
  return { exercise: exercise.name, file, points, pointsMax, checks: lines }
}

async function verdictsOn(
  { path, exercise }: Submission,
  task: Pick<GraderTask, 'source' | 'language' | 'module'>,
  { secret }: GradeOptions,
): Promise<Verdict[] | Words> {
  if (!('levels' in exercise))
    return Array.fromAsync(judge(exercise, task.source, task.language, { stripTypes: String }))
  // The solution's process never has the secret. The shift leaves room for the seeds after the first.
  const secretSeed =
    secret === undefined ? undefined : createHmac('sha256', secret).update(exercise.name).digest().readUInt32BE() >>> 1
  return judgeInProcess({ ...task, exercise: exercise.name, file: resolve(path), secretSeed })
}

function save(file: string, text: string): boolean {
  try {
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, text)
    return true
  } catch (error) {
    note(visible(`${systemErrorText(error, file)}.`))
    return false
  }
}
