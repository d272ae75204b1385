/** The reports of `cardumen grade`. Students choose the names of files and parts of the reasons, so each format escapes them. */
import { basename } from 'node:path'
import { visible } from '../../base/safe-text.ts'
import type { Language } from '../../lab/course/exercise.ts'
import { sumOf } from '../../lab/course/grade.ts'
import { escaped, plainText } from '../../simulator/traces/plain-text.ts'
import { styled } from '../shell/terminal.ts'
import type { StudentWork } from './submissions.ts'

interface Points {
  /** Null for what could not be graded. */
  readonly points: number | null
  readonly pointsMax: number
}

export interface GradedFile extends Points {
  readonly exercise: string
  readonly file: string
  /** Why it has no points. */
  readonly notGraded?: string
  readonly checks: readonly (Points & {
    readonly name: string
    readonly cause: string | undefined
    readonly why: string | undefined
    readonly replay: string | undefined
  })[]
}

interface Student extends Points {
  readonly name: string
  readonly files: readonly GradedFile[]
  readonly remarks: readonly string[]
}

export const reports = { text, json, junit, csv }

const noGrade = { en: 'not graded', es: 'sin calificar' }

/** A total that may lack some of the student's work is not given. */
export function studentOf(work: StudentWork, files: readonly GradedFile[], language: Language): Student {
  const best = [...bestOf(files).values()]
  const isKnown = !work.isIncomplete && best.every(({ points }) => points !== null)
  const troubles = files.flatMap(({ file, notGraded, checks }) => {
    const why = notGraded ?? checks.find(({ cause }) => cause === 'file')?.why
    return why === undefined ? [] : [`${basename(file)}: ${why.split('\n')[0]}`]
  })
  const absent = files.length === 0 && isKnown ? [{ en: 'Nothing handed in.', es: 'No entregó nada.' }] : []
  return {
    name: work.name,
    files,
    points: isKnown ? sumOf(best.map(({ points }) => points ?? 0)) : null,
    pointsMax: sumOf(best.map(({ pointsMax }) => pointsMax)),
    remarks: [...[...absent, ...work.remarks].map((words) => words[language]), ...troubles],
  }
}

function text(students: readonly Student[], language: Language): string {
  const score = ({ points, pointsMax }: Points, isWhole = points === pointsMax): string =>
    points === null
      ? styled('yellow', noGrade[language])
      : styled(isWhole ? 'green' : 'red', `${points}/${pointsMax}`.padStart(5))
  const blocks = students.flatMap(({ files }) =>
    files.map((graded) => {
      const { checks, notGraded } = graded
      const lines = checks.flatMap((check, index) => {
        const { name, cause = name, why, replay } = check
        // A condition has 0/0 points whether it holds or not, and colours are lost in a file.
        const mark = why === undefined ? styled('green', '✔') : styled('red', '✖')
        const line = `${mark} ${score(check, why === undefined)}  ${name}`
        const details = [...(why?.split('\n') ?? []), ...(replay === undefined ? [] : [visible(replay)])].map(
          (each) => `         ${each}`,
        )
        const before = checks[index - 1]
        if (cause === name) return why === before?.why && replay === before?.replay ? [line] : [line, ...details]
        // A cause that is not a check has a heading of its own, above the first check that it broke.
        const isToldHere = !checks.some((each) => each.name === cause) && check === firstBrokenBy(cause, checks)
        const blocked = `${line}  (${{ en: 'see', es: 'ver' }[language]} ${causeText(cause, language)})`
        return isToldHere
          ? [`      ${styled('red', '!')}  ${causeText(cause, language)}`, ...details, blocked]
          : [blocked]
      })
      const reason = notGraded === undefined ? [] : [`  ${notGraded}`]
      return [`${styled('bold', visible(graded.file))}  ${score(graded)}`, ...reason, ...lines].join('\n')
    }),
  )
  const totals = students.map(
    (each) => `${score(each, each.pointsMax > 0 && each.points === each.pointsMax)}  ${visible(each.name)}`,
  )
  const title = { en: 'Points, of the exercises handed in:', es: 'Puntos, de los ejercicios entregados:' }[language]
  return [...blocks, ...(blocks.length + students.length > 2 ? [[title, ...totals].join('\n')] : [])].join('\n\n')
}

/** Checks of earlier levels lose their points to a broken rule too, but their reason only refers to it. */
function firstBrokenBy(cause: string, checks: GradedFile['checks']): unknown {
  const caused = checks.filter((check) => check.cause === cause)
  return caused.find(({ why = '' }) => !checks.some(({ name }) => why.endsWith(` ${name}.`))) ?? caused[0]
}

function causeText(cause: string, language: Language): string {
  return language === 'es' ? cause.replace(/^file$/, 'archivo').replace(/\/rules$/, '/reglas') : cause
}

function json(students: readonly Student[]): string {
  return JSON.stringify({ students })
}

function junit(students: readonly Student[]): string {
  const quoted = (value: string): string => `"${escaped(plainText(value.replaceAll(/\s+/g, ' '), 10_000))}"`
  const suites = students.flatMap(({ name: student, files }) =>
    files.flatMap(({ exercise, file, checks, notGraded }) => {
      if (notGraded !== undefined)
        return [
          `  <testsuite name=${quoted(file)} tests="1" failures="0" errors="1">`,
          `    <testcase classname=${quoted(`${student}.${exercise}`)} name="file"><error message=${quoted(notGraded)}/></testcase>`,
          '  </testsuite>',
        ]
      const failures = checks.filter(({ why }) => why !== undefined).length
      const cases = checks.map(({ name, points, pointsMax, why, replay = '' }) => {
        const score = `<properties><property name="points" value="${points}/${pointsMax}"/></properties>`
        const failed =
          why === undefined ? '' : `<failure message=${quoted(why)}>${escaped(plainText(replay, 10_000))}</failure>`
        return `    <testcase classname=${quoted(`${student}.${exercise}`)} name=${quoted(name)}>${score}${failed}</testcase>`
      })
      return [
        `  <testsuite name=${quoted(file)} tests="${checks.length}" failures="${failures}">`,
        ...cases,
        '  </testsuite>',
      ]
    }),
  )
  return ['<?xml version="1.0" encoding="UTF-8"?>', '<testsuites>', ...suites, '</testsuites>'].join('\n')
}

/** A row for each student, and a column for each exercise that any has handed in. */
function csv(students: readonly Student[], language: Language): string {
  const worth = new Map(students.flatMap(({ files }) => files.map(({ exercise, pointsMax }) => [exercise, pointsMax])))
  const exercises = [...worth.keys()].sort()
  const rows = students.map((student) => {
    const best = bestOf(student.files)
    const scores = [student, ...exercises.map((exercise) => best.get(exercise))]
    const points = scores.map((each) => (each === undefined ? '' : (each.points ?? noGrade[language])))
    return [textCell(student.name), ...points, sumOf(worth.values()), textCell(student.remarks.join(' '))]
  })
  const table = [['student', 'total', ...exercises, 'maximum', 'remark'], ...rows].map((row) => row.join()).join('\n')
  // Excel reads a file as UTF-8 only if it begins with a byte order mark.
  return /\P{ASCII}/u.test(table) ? `\uFEFF${table}` : table
}

/** A spreadsheet takes a cell that begins with one of these signs for a formula, even in quotes. Some begin a cell at `;`. */
function textCell(value: string): string {
  return `"${visible(value)
    .replace(/(?<=^|;)(?=[\s"]*[=+@-])/g, "'")
    .replaceAll('"', '""')}"`
}

/** Of several files for one exercise, the best counts. One without a grade may be better than any that lost points. */
function bestOf(files: readonly GradedFile[]): ReadonlyMap<string, Points> {
  const rankOf = ({ points, pointsMax }: Points): number => points ?? pointsMax - 0.5
  return new Map(files.toSorted((left, right) => rankOf(left) - rankOf(right)).map((each) => [each.exercise, each]))
}
