/**
 * Takes what one copy prints, and appends it to its service's log at a bounded rate.
 *
 * The copy never waits for the engine. When it prints more than its share, the oldest of the waiting lines are dropped
 * and counted. So the lines before a crash are kept, even at the end of a flood.
 */
import { concatBytes } from '../../base/bytes.ts'
import { withColours } from '../../base/colours.ts'
import { signalSource } from '../../base/signal.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { fromUtf8Lenient, toUtf8 } from '../../base/text.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Engine } from '../../platform/engine.ts'
import { Append, type Chunk, type LogId, type StoredLine } from './log-rows.ts'

/** The copies of a service share these two. */
export const logBytesPerSecondMax = 32_768
export const burstBytesMax = 262_144
/** This much of the end of a copy's output is stored, whatever it has printed before. */
const lastBytes = 16_384
/** A longer line continues in the next. */
const lineBytesMax = 16_384
/** About what a line takes besides its text. */
const lineBytes = 20
/** A line waits this long for others to share its commit. */
const holdMs = 50
const pauseMsMin = 500
/** Many copies write less often, so a service makes at most ten commits a second. */
const pauseMsPerCopy = 100
const retryDelayMs = 500
const lineFeed = 0x0a

type Stream = 'stdout' | 'stderr'

export interface LogOwner extends Omit<Chunk, 'lines'> {
  readonly engine: Engine
  readonly clock: Clock
  readonly log: LogId
  /** How many copies the service wants; undefined when it was removed, or the daemon has ended. */
  copies(): number | undefined
}

export class CopyLog {
  readonly #owner: LogOwner
  readonly #ending = signalSource()
  readonly #unfinished: Record<Stream, Uint8Array> = { stdout: new Uint8Array(0), stderr: new Uint8Array(0) }
  #waiting: StoredLine[] = []
  /** Never more than their size in a row, since it counts characters. */
  #waitingBytes = 0
  #dropped = 0
  /** What it may still write. One line may overdraw it. */
  #budget = { sizeBytes: Infinity, atMs: 0 }
  #writing: Promise<void> | undefined

  constructor(owner: LogOwner) {
    this.#owner = owner
  }

  onOutput(stream: Stream, chunk: Uint8Array): void {
    const bytes = concatBytes([this.#unfinished[stream], chunk])
    const atMs = this.#owner.clock.wallMs()
    let start = 0
    for (;;) {
      const feed = bytes.indexOf(lineFeed, start)
      const isLong = (feed < 0 ? bytes.length : feed) - start > lineBytesMax
      if (feed < 0 && !isLong) break
      const end = isLong ? characterStartAt(bytes, start + lineBytesMax) : feed
      this.#add([atMs, stream, fromUtf8Lenient(bytes, start, end)])
      start = isLong ? end : end + 1
    }
    this.#unfinished[stream] = bytes.slice(start)
  }

  /** Adds a line of the daemon about the copy. */
  note(text: string): void {
    this.#add([this.#owner.clock.wallMs(), 'system', text])
  }

  /** Adds the last line, and resolves when all is stored. That takes as long as the engine is away. */
  async end(text: string): Promise<void> {
    for (const stream of ['stdout', 'stderr'] as const)
      if (this.#unfinished[stream].length > 0) this.onOutput(stream, Uint8Array.of(lineFeed))
    this.note(text)
    this.#ending.abort()
    await this.#writing
  }

  #add(line: StoredLine): void {
    this.#waiting.push(line)
    this.#waitingBytes += line[2].length + lineBytes
    if (this.#waitingBytes > 2 * burstBytesMax) {
      let count = 0
      for (; this.#waitingBytes > burstBytesMax; count++)
        this.#waitingBytes -= (this.#waiting[count]?.[2].length ?? 0) + lineBytes
      this.#waiting.splice(0, count)
      this.#dropped += count
    }
    this.#writing ??= this.#write()
  }

  async #write(): Promise<void> {
    const { log, copy, version, host } = this.#owner
    await this.#pause(holdMs)
    while (this.#waiting.length > 0) {
      const copies = this.#owner.copies() ?? 1
      const lines = this.#takeNewest(copies)
      if (lines.length > 0) await this.#store(new Append(log, { copy, version, host, lines }))
      await this.#pause(Math.max(pauseMsMin, copies * pauseMsPerCopy))
    }
    this.#writing = undefined
  }

  /** Takes the lines that the budget allows, and drops the older ones. While it is overdrawn, all keep waiting. */
  #takeNewest(copies: number): StoredLine[] {
    const atMs = this.#owner.clock.now()
    const earnedBytes = ((atMs - this.#budget.atMs) * logBytesPerSecondMax) / 1_000 / copies
    let sizeBytes = Math.min(this.#budget.sizeBytes + earnedBytes, Math.max(lastBytes, burstBytesMax / copies))
    if (this.#ending.signal.aborted) sizeBytes = Math.max(sizeBytes, lastBytes)
    const lines: StoredLine[] = []
    for (let line; sizeBytes > 0 && (line = this.#waiting.pop()) !== undefined;) {
      const text = withColours(line[2].replace(/\r$/, '')).toWellFormed()
      sizeBytes -= toUtf8(text).length + lineBytes
      lines.push([line[0], line[1], text])
    }
    this.#budget = { sizeBytes, atMs }
    const oldest = lines.at(-1)
    if (oldest === undefined) return lines
    const count = this.#dropped + this.#waiting.length
    const notice = `${count} ${count === 1 ? 'line was' : 'lines were'} dropped: the log of a service takes ${logBytesPerSecondMax} bytes a second`
    if (count > 0) lines.push([oldest[0], 'system', notice, count])
    this.#waiting = []
    this.#waitingBytes = this.#dropped = 0
    return lines.reverse()
  }

  async #store(append: Append): Promise<void> {
    const { engine, clock } = this.#owner
    while (this.#owner.copies() !== undefined)
      try {
        if (await append.attempt(engine)) return
      } catch (error) {
        engine.background.report('store the log of a service', error, engineOutage)
        await sleep(clock, retryDelayMs, undefined)
      }
  }

  /** Ends early when the copy has ended. */
  #pause(ms: number): Promise<void> {
    return sleep(this.#owner.clock, ms, this.#ending.signal, { background: true }).catch(() => undefined)
  }
}

/** Steps back over the at most three bytes that continue a character. */
function characterStartAt(bytes: Uint8Array, position: number): number {
  let start = position
  while (start > position - 3 && ((bytes[start] ?? 0) & 0xc0) === 0x80) start--
  return start
}
