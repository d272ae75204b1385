/** The bounds of the lists of the view Work: a scan that stops, a page, and an answer that is kept for a while. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { pagesOf } from '../../kernel/engine-rows.ts'
import type { Engine, Listing } from '../../platform/engine.ts'
import type { RowTable } from '../../core/store/row-formats.ts'

export const rowsPerPage = 50
const scannedRowsMax = 20_000
const cheapRowsMax = 1_000
const keptMsPerRow = 0.5

export interface Scanned<Row> {
  readonly rows: readonly Row[]
  /** The scan stopped at its bound, so there may be more. */
  readonly isCut: boolean
}

export interface Page<Row> extends Scanned<Row> {
  /** The page's number, from 1. */
  readonly number: number
  readonly pages: number
  /** The number of rows before this page, and of all pages together. */
  readonly start: number
  readonly total: number
}

/** SQLite answers synchronously, so this lets the event loop run between two pages. */
async function* pagesYielding(engine: Engine, prefix: string): AsyncGenerator<Listing> {
  for await (const page of pagesOf(engine, prefix)) {
    yield page
    if (page.more) await nextTurn()
  }
}

export async function scan<Row>(engine: Engine, table: RowTable<Row>, rowsMax = scannedRowsMax): Promise<Scanned<Row>> {
  const rows: Row[] = []
  for await (const { entries, more } of pagesYielding(engine, table.prefix)) {
    rows.push(...entries.map((entry) => table.read(entry)))
    if (more && rows.length >= rowsMax) return { rows, isCut: true }
  }
  return { rows, isCut: false }
}

/** @param wanted - from 1; beyond the end, it means the last page. */
export function pageOf<Row>({ rows, isCut }: Scanned<Row>, wanted = 1): Page<Row> {
  const pages = Math.ceil(rows.length / rowsPerPage)
  const number = Math.max(1, Math.min(wanted, pages))
  const start = (number - 1) * rowsPerPage
  return { rows: rows.slice(start, start + rowsPerPage), number, pages, start, total: rows.length, isCut }
}

/**
 * Replaces the rows of a page by their descriptions, with those that have a problem first. A row without one is left
 * out.
 */
export async function described<Row, Description>(
  page: Page<Row>,
  describe: (row: Row) => Promise<Description | undefined>,
  hasProblem: (description: Description) => boolean,
): Promise<Page<Description>> {
  const rows = (await Promise.all(page.rows.map(describe))).filter((row) => row !== undefined)
  return { ...page, rows: rows.sort((left, right) => Number(hasProblem(right)) - Number(hasProblem(left))) }
}

/** Keeps the last answer that took many rows to read, so that polls read at most 2,000 rows a second for it. */
export class CostlyAnswer<Answer> {
  #kept: { readonly question: string; readonly answer: Answer } | undefined

  async to(question: string, read: () => Promise<Answer>, rowsOf: (answer: Answer) => number): Promise<Answer> {
    if (this.#kept?.question === question) return this.#kept.answer
    const answer = await read()
    const rows = rowsOf(answer)
    if (rows <= cheapRowsMax) return answer
    const kept = (this.#kept = { question, answer })
    setTimeout(() => this.#kept === kept && this.forget(), rows * keptMsPerRow).unref()
    return answer
  }

  forget(): void {
    this.#kept = undefined
  }
}
