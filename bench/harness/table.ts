/**
 * Rewrites the figures of a page. Each part has a table there, under its name in bold, and a run
 * replaces only the tables that it measured.
 */
import { RELEASE } from './baselines.ts'
import { machineLine } from './machine.ts'
import { boundText, format } from './report.ts'
import { type Bounded, type Row, type Run, type Verdict, verdict } from './suite.ts'

const START = '<!-- generated: figures -->\n\n'
const END = '<!-- end -->'
const MARKS: Partial<Record<Verdict, string>> = { 'goal missed': ', *missed*', BROKEN: ', **broken**' }

/** The title of a column, and then its cell in each row. */
type Column = readonly string[]

/** `names` are all parts that belong on the page, in order; the sections of others are dropped. */
export function withFigures(document: string, run: Run, names: readonly string[]): string {
  const [before = '', rest = ''] = document.split(START)
  const end = rest.indexOf(END)
  if (end === -1) throw new Error(`The document has no tables between ${START.trim()} and ${END}.`)
  const recorded = rest.slice(0, end).split(/^(?=\*\*)/m)
  const sections = new Map(recorded.map((section) => [section.split('**')[1], section]))
  const machine = machineName(before, machineLine(run.machine))
  for (const { name, rows, skipped } of run.suites) {
    if (rows.length === 0) continue
    const heading = `**${name}** (${run.machine.date}, \`--rounds ${run.effort.rounds}\`, ${machine}, release ${RELEASE})`
    const paragraphs = [heading, tableOf(rows), ...skipped.map((reason) => `Skipped: ${reason}`)]
    sections.set(name, `${paragraphs.join('\n\n')}\n\n`)
  }
  return before + START + names.map((name) => sections.get(name) ?? '').join('') + rest.slice(end)
}

/** The name that the document gives the machine in a line "- NAME: DESCRIPTION", or else its description. */
function machineName(introduction: string, description: string): string {
  const listed = [...introduction.matchAll(/^- (.+?): (.+)$/gm)]
  return listed.find(([, , each]) => each === description)?.[1] ?? description
}

function tableOf(rows: readonly Row[]): string {
  const columns: Column[] = [
    ['measured', ...rows.map((row) => row.what)],
    ['Cardumen', ...rows.map((row) => valueText(row, row.unit))],
    ...floorColumns(rows),
    ...peerColumns(rows),
  ]
  const line = (at: number): string => `| ${columns.map((column) => column[at]).join(' | ')} |`
  return [line(0), `|${'---|'.repeat(columns.length)}`, ...rows.map((_, at) => line(at + 1))].join('\n')
}

/** At most one column. Its title names the floor, unless the rows have different ones. */
function floorColumns(rows: readonly Row[]): Column[] {
  const [name, ...others] = new Set(rows.flatMap(({ floor }) => floor?.name ?? []))
  if (name === undefined) return []
  if (others.length > 0) return [['÷ floor', ...rows.map(({ floor }) => valueText(floor, `x ${floor?.name}`))]]
  const title = name.startsWith('floor') ? name : `floor (${name})`
  return [[`÷ ${title}`, ...rows.map(({ floor }) => valueText(floor))]]
}

function peerColumns(rows: readonly Row[]): Column[] {
  const names = new Set(rows.flatMap(({ peers = [] }) => peers.map(({ name }) => name)))
  return Array.from(names, (name) => [
    `÷ ${name}`,
    ...rows.map(({ peers }) => valueText(peers?.find((peer) => peer.name === name))),
  ])
}

function valueText(figure: Bounded | undefined, unit = ''): string {
  if (figure === undefined) return ''
  const value = `${format(figure.value)}${unit.startsWith('/') ? '' : ' '}${unit}`.trimEnd()
  if (figure.bound === undefined) return value
  return `${value} [${boundText(figure)}${MARKS[verdict(figure)] ?? ''}]`
}
