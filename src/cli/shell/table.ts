/**
 * Prints a table in plain columns: a heading, then the rows; each column is as wide as its widest cell.
 *
 * Piped output is never shortened, so that `grep` and `awk` find all words. On a terminal, the table fits the width:
 * sentences wrap, and the middle of long texts is replaced by "…". If that is not enough, each row is printed as a few lines
 * of titles and values.
 */
import { stripVTControlCharacters } from 'node:util'
import { hiddenFields } from '../../admin/hiding.ts'
import { oneLine, redacted } from '../../base/safe-text.ts'
import { styled, terminalText, terminalWidth, widthOf } from './terminal.ts'

export interface Column<Row> {
  /** If all titles are empty, the table has no heading. */
  readonly title: string
  readonly align?: 'left' | 'right'
  /** The cells are sentences, which wrap instead of being shortened; only for the last column. */
  readonly isProse?: boolean
  /** The cells are never shortened, because a part of them, as of a number, is useless. Implied by `align: 'right'`. */
  readonly isWhole?: boolean
  cell(row: Row): string
}

interface TableOptions {
  readonly width?: number
  /** False for all pages of a table but the first. */
  readonly hasHeading?: boolean
}

const gap = '  '
/** Cells are not shortened below this width, so that they remain distinguishable. */
const cutWidthMin = 10
const proseWidthMin = 24

export function tableOf<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  { width = terminalWidth(), hasHeading = columns.some(({ title }) => title !== '') }: TableOptions = {},
): string {
  const cells = rows.map((row) => columns.map((column) => terminalText(oneLine(textOf(column, row)))))
  const natural = columns.map(({ title }, at) =>
    cells.reduce((most, line) => Math.max(most, widthOf(line[at] ?? '')), widthOf(title)),
  )
  const widths = fitting(columns, natural, width)
  if (widths === undefined) return cells.map((line) => recordOf(columns, line, width)).join('\n')
  const lineOf = (line: readonly string[]): string => lineIn(columns, line, widths)
  const heading = hasHeading ? [styled('bold', lineOf(columns.map(({ title }) => title)))] : []
  return [...heading, ...cells.map(lineOf)].join('\n')
}

/** A whole cell is a name, which the user may have to pass to the next command. */
function textOf<Row>(column: Column<Row>, row: Row): string {
  return column.isWhole === true ? column.cell(row) : hiddenFields().inText(redacted(column.cell(row)))
}

/** Shrinks the widest columns until the table fits. Undefined if it cannot fit. */
function fitting<Row>(
  columns: readonly Column<Row>[],
  natural: readonly number[],
  width: number,
): readonly number[] | undefined {
  const widths = natural.map((each) => Math.min(each, width))
  const least = columns.map(({ align, isWhole, isProse }, at) => {
    if (align === 'right' || isWhole === true) return natural[at] ?? 0
    return isProse === true ? proseWidthMin : cutWidthMin
  })
  let excess = widths.reduce((sum, each) => sum + each + gap.length, -gap.length) - width
  for (; excess > 0; excess--) {
    const most = Math.max(...widths.filter((each, at) => each > (least[at] ?? 0)))
    const at = widths.findIndex((each, index) => each === most && each > (least[index] ?? 0))
    if (at === -1) return undefined
    widths[at] = most - 1
  }
  return widths
}

function lineIn<Row>(columns: readonly Column<Row>[], line: readonly string[], widths: readonly number[]): string {
  let start = 0
  const cells = columns.map(({ align, isProse }, at) => {
    const width = widths[at] ?? 0
    const text = isProse === true ? wrapped(line[at] ?? '', width, ' '.repeat(start)) : cut(line[at] ?? '', width)
    start += width + gap.length
    const blanks = ' '.repeat(Math.max(0, width - widthOf(text)))
    return align === 'right' ? blanks + text : text + blanks
  })
  return cells.join(gap).trimEnd()
}

/** Prints titles and values one after the other, on as many lines as they need. Empty values are omitted. */
function recordOf<Row>(columns: readonly Column<Row>[], line: readonly string[], width: number): string {
  const room = width - gap.length
  const lines = ['']
  for (const [at, { title, isProse }] of columns.entries()) {
    const value = line[at] ?? ''
    if (value === '' || value === '-') continue
    const pair = title === '' ? value : `${styled('dim', title)} ${value}`
    const text = isProse === true ? wrapped(pair, room, gap) : cut(pair, room)
    const joined = lines.at(-1) === '' ? text : `${lines.at(-1)}${gap}${text}`
    if (widthOf(joined) > room) lines.push(text)
    else lines[lines.length - 1] = joined
  }
  return lines.filter((each) => each !== '').join(`\n${gap}`)
}

/** Keeps both ends: the file of a path, the program of a command. Removes colours. */
function cut(text: string, width: number): string {
  if (widthOf(text) <= width) return text
  const letters = Array.from(stripVTControlCharacters(text))
  const end = letters.slice(-Math.floor(width / 3)).join('')
  const start = letters.slice(0, width)
  while (widthOf(start.join('')) + 1 + widthOf(end) > width) start.pop()
  return `${start.join('')}…${end}`
}

/** Wraps between words; a word that is longer than a line is not split. */
export function wrapped(text: string, width: number, indentation: string): string {
  const lines = ['']
  for (const word of text.split(' ')) {
    const line = lines.at(-1) ?? ''
    if (line !== '' && widthOf(line) + 1 + widthOf(word) > width) lines.push(word)
    else lines[lines.length - 1] = line === '' ? word : `${line} ${word}`
  }
  return lines.join(`\n${indentation}`)
}

/** For a list of built-in scenarios or models. */
export const catalogueColumns: readonly Column<{ readonly name: string; readonly about: string }>[] = [
  { title: '', isWhole: true, cell: ({ name }) => styled('bold', name) },
  { title: '', isProse: true, cell: ({ about }) => about },
]
