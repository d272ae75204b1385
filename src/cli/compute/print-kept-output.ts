/** `cardumen logs --raw` for a detached program: the bytes that it has printed, each on the stream that it has used. */
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { hiddenInLogOf } from '../../admin/program-variables.ts'
import { sleep } from '../../kernel/sleep.ts'
import {
  bytesOf,
  type OutputRow,
  outputRowsOf,
  type PrintedStart,
  printedStartsOf,
  type StreamName,
} from '../../compute/node/detached/kept-output.ts'
import { type Detached, findDetached } from '../../compute/detached/inspect.ts'
import { personOf } from '../../compute/detached/interface.ts'
import type { System } from '../../system/system.ts'
import type { LogOptions } from '../shell/log-printer.ts'
import { note } from '../shell/terminal.ts'
import { isColleague } from './program-owners.ts'

const lookAgainMs = 500
const streamNames: readonly StreamName[] = ['stdout', 'stderr']
const lineFeed = 10

type Reader = (segment: NonNullable<OutputRow[StreamName]>) => Promise<Uint8Array>

interface Options extends LogOptions {
  readonly rank?: number
  readonly start?: number
  readonly step?: string
}

/** Resolves to false, without printing, if only the run's log can answer. */
export async function printKeptOutput(system: System, key: string, options: Options): Promise<boolean> {
  const detached = options.raw ? await findDetached(system, key) : undefined
  if (detached === undefined || !isAnswerable(detached, options)) {
    if ((options.rank ?? options.start) === undefined) return false
    throw usageError('--rank and --start need --raw, and a detached program whose output is kept.')
  }
  const { engine, clock } = system.internals.member
  const run = { key, startedAtMs: detached.startedMs }
  const read = await readerFor(system, detached)
  const lastKeys = new Map<string, string>()
  async function* newRows(starts: readonly PrintedStart[]): AsyncGenerator<OutputRow> {
    for (const start of starts)
      for await (const row of outputRowsOf(engine, start, lastKeys.get(start.prefix))) {
        lastKeys.set(start.prefix, row.key)
        yield row
      }
  }
  let { tail = Infinity } = options
  let isLast = detached.hasEnded || options.follow !== true
  for (;;) {
    const starts = chosenStarts(await printedStartsOf(engine, run), options)
    if (tail !== Infinity) await printLastLines(read, await Array.fromAsync(newRows(starts)), tail)
    else for await (const row of newRows(starts)) await printRow(read, row)
    tail = Infinity
    if (isLast) {
      noteStarts(starts, options)
      return true
    }
    await sleep(clock, lookAgainMs, undefined)
    const now = await findDetached(system, key)
    isLast = now?.hasEnded !== false || now.startedMs !== run.startedAtMs
  }
}

function isAnswerable({ name, program, sweep }: Detached, { since, step, redact, reveal }: Options): boolean {
  if (program.keepsOutput !== true || sweep !== undefined || (since ?? step ?? redact) !== undefined) return false
  if (reveal || !isColleague(personOf(program))) return true
  note(`This is the log of ${name}, which hides a colleague's secrets. For its whole output, add --reveal.`)
  return false
}

/** A colleague does not get the variables that the program has printed. */
async function readerFor(system: System, { program }: Detached): Promise<Reader> {
  if (!isColleague(personOf(program)))
    return (segment) => bytesOf(system.internals.member.engine, system.files, segment)
  const hidden = await hiddenInLogOf(system, program)
  return async (segment) => {
    const bytes = await bytesOf(system.internals.member.engine, system.files, segment)
    const text = new TextDecoder().decode(bytes)
    const shown = hidden.inText(text)
    return shown === text ? bytes : Buffer.from(shown)
  }
}

function chosenStarts(all: readonly PrintedStart[], { rank, start }: Options): PrintedStart[] {
  const wanted = all.filter((each) => each.rank === (rank ?? each.rank))
  if (start === undefined) return wanted
  return [...Map.groupBy(wanted, (each) => each.rank).values()].flatMap((starts) => starts[start - 1] ?? [])
}

function noteStarts(starts: readonly PrintedStart[], { start }: Options): void {
  const count = Math.max(0, ...Array.from(Map.groupBy(starts, ({ rank }) => rank).values(), ({ length }) => length))
  if (count > 1) note(`This is the output of ${count} starts. For only the last of them, add --start ${count}.`)
  if (count === 0 && start !== undefined) note(`Fewer than ${start} starts have printed anything.`)
}

async function printRow(read: Reader, row: OutputRow): Promise<void> {
  for (const name of streamNames) {
    const segment = row[name]
    if (segment !== undefined) await write(name, await read(segment))
  }
}

/** Counts the lines of each stream by itself, and reads only the rows that it needs. */
async function printLastLines(read: Reader, rows: readonly OutputRow[], count: number): Promise<void> {
  for (const name of streamNames) {
    const pieces: Uint8Array[] = []
    let missing = count
    for (const segment of rows.flatMap((row) => row[name] ?? []).toReversed()) {
      if (missing === 0) break
      const bytes = await read(segment)
      // The last byte belongs to the last line, whatever it is.
      let from = pieces.length === 0 ? bytes.length - 1 : bytes.length
      for (; from > 0; from--) if (bytes[from - 1] === lineFeed && --missing === 0) break
      pieces.push(bytes.subarray(from))
    }
    for (const piece of pieces.toReversed()) await write(name, piece)
  }
}

/** An error of the stream ends the command (`command-line.ts`). */
function write(name: StreamName, bytes: Uint8Array): Promise<unknown> {
  return new Promise((resolve) => process[name].write(bytes, resolve))
}
