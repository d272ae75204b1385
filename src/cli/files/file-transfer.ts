/**
 * What `put`, `get` and `cp` share: they execute a plan, several files at once, with progress, errors and a summary.
 *
 * A plan is read step by step, so the number of files does not matter for memory. On a terminal it is read a second time,
 * ahead of the work, to find the totals for the progress line.
 */
import { basename } from 'node:path'
import process from 'node:process'
import { CardumenError } from '../../base/cardumen-error.ts'
import { visible } from '../../base/safe-text.ts'
import { signalExitCode } from '../shell/exit-code.ts'
import { Failures } from '../shell/print-failure.ts'
import { Interruption } from '../shell/interruption.ts'
import { lastName, pathWithin } from '../../admin/path-text.ts'
import { ProgressBar } from '../shell/progress-bar.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'
import { counted, duration, size } from '../../admin/units.ts'

const filesAtOnceMax = 16
const redrawMs = 100
/** A smaller file is transferred again from its start after an interruption. */
export const continuedBytesMin = 4 * 1_024 * 1_024

/** A file, a folder, or the reason why a source has neither. A folder comes before its contents. */
export type Source<File> = {
  readonly path: string
  /** The path below the source that was named, or matched by a pattern; empty for that source itself. */
  readonly below: string
} & (
  | { readonly kind: 'file'; readonly sizeBytes: number; readonly file: File }
  | { readonly kind: 'folder'; readonly mode: number | undefined }
  | { readonly kind: 'failure'; readonly error: unknown }
  /** A state folder of Cardumen, which is left out without an error. */
  | { readonly kind: 'state' }
)

export interface FileJob<File> {
  readonly source: string
  readonly target: string
  readonly file: File
  /** Whether the user named the source or the target itself, and not a folder above it. */
  readonly isSourceNamed: boolean
  readonly isTargetNamed: boolean
  readonly signal: AbortSignal
  /** Reports how many bytes of the file are at the target so far. */
  onProgress(doneBytes: number): void
}

export interface Outcome {
  readonly sizeBytes: number
  readonly digest: string | undefined
  /** The target had these contents already. */
  readonly isUnchanged?: boolean
  /** Bytes that an earlier, interrupted command had transferred. */
  readonly continuedBytes?: number
}

export interface Plan<File> {
  readonly verb: 'put' | 'get' | 'cp'
  readonly target: string
  /** Whether the target is a folder, in which each source keeps its name. */
  readonly isInto: boolean
  /** Whether the target is an existing folder: a single file then goes into it, even without `isInto`. */
  readonly isTargetFolder: boolean
  readonly isJson: boolean
  /** The failures that occurred while the sources were resolved. */
  readonly failures?: Failures
  sources(): AsyncIterable<Source<File>>
  /**
   * Throws if a name that comes from a source must not be written into the folder.
   * @param written - resolves when the files that were started have arrived.
   */
  admit?(folder: string, name: string, written: () => Promise<unknown>): Promise<void>
  /** Creates the folder unless it exists. @param source - the folder that it is a copy of, if any. */
  makeFolder(path: string, isNamed: boolean, source?: Source<File> & { readonly kind: 'folder' }): Promise<void>
  transfer(job: FileJob<File>): Promise<Outcome>
}

/** Resolves to the exit code. */
export async function execute<File>(plan: Plan<File>): Promise<number> {
  using transfer = new Transfer(plan)
  return await transfer.run()
}

class Transfer<File> implements Disposable {
  readonly #plan: Plan<File>
  readonly #failures: Failures
  readonly #interruption = new Interruption()
  readonly #bar: ProgressBar
  readonly #startedMs = performance.now()
  readonly #running = new Set<Promise<void>>()
  /** The targets of the named sources. */
  readonly #taken = new Set<string>()
  readonly #total = { files: 0, bytes: 0, isKnown: false }
  readonly #done = { files: 0, bytes: 0 }
  readonly #tally = { copied: 0, copiedBytes: 0, unchanged: 0, continuedBytes: 0 }
  /** Recent readings of the bytes done, one for each redraw. */
  readonly #readings: (readonly [atMs: number, bytes: number])[] = []
  #isOver = false

  constructor(plan: Plan<File>) {
    this.#failures = plan.failures ?? new Failures()
    this.#plan = plan
    this.#bar = new ProgressBar(plan.verb, 0)
    for (const stream of [process.stdout, process.stderr]) stream.prependListener('error', onOutputError)
  }

  async run(): Promise<number> {
    const counting = process.stderr.isTTY ? this.#count() : undefined
    using _redrawing = setInterval(() => this.#draw(), redrawMs)
    this.#draw()
    try {
      await this.#startAll()
    } finally {
      await Promise.all(this.#running)
      this.#isOver = true
      await counting
    }
    this.#bar.clear()
    if (!this.#plan.isJson) note(this.#summary())
    return this.#interruption.exitCode || Math.min(1, this.#failures.count)
  }

  [Symbol.dispose](): void {
    for (const stream of [process.stdout, process.stderr]) stream.off('error', onOutputError)
    this.#interruption[Symbol.dispose]()
    this.#bar.clear()
  }

  get #isStopped(): boolean {
    return this.#failures.isFinal || this.#interruption.signal.aborted
  }

  async #startAll(): Promise<void> {
    let top = ''
    /** The source folder whose target could not be made; its contents are left out. */
    let refused: string | undefined
    for await (const source of this.#plan.sources()) {
      if (this.#isStopped) return
      if (source.below === '') refused = undefined
      if (refused !== undefined && source.path.startsWith(pathWithin(refused, ''))) continue
      if (source.kind === 'state') {
        this.#bar.clear()
        note(`Left out ${visible(source.path)}, which is Cardumen's own state.`)
        continue
      }
      try {
        if (source.kind === 'failure') throw source.error
        if (source.below === '') top = await this.#targetOf(source)
        const target = source.below === '' ? top : pathWithin(top, source.below)
        if (source.below !== '') await this.#admit(top, source.below)
        if (source.kind === 'folder') await this.#plan.makeFolder(target, target === this.#plan.target, source)
        else await this.#start(source, target)
      } catch (error) {
        this.#fail(source.path, error)
        if (source.kind === 'folder') refused = source.path
      }
    }
  }

  /** An existing folder makes no difference for a source folder, so that repeating a command does not nest it. */
  async #targetOf({ kind, path }: Source<File>): Promise<string> {
    const { target, isInto, isTargetFolder } = this.#plan
    // On Windows, "\" separates the names of local paths, while a stored name may contain it.
    const name = this.#plan.verb === 'put' ? basename(path) : lastName(path)
    const hasName = !['', '.', '..'].includes(name)
    if (!hasName || !(isInto || (isTargetFolder && kind === 'file'))) return target
    const within = pathWithin(target, name)
    if (this.#taken.has(within))
      throw new CardumenError('name-exists', `${path} would replace ${within}, which this command has just written.`, {
        hint: 'Copy sources with the same name to different folders.',
      })
    await this.#admit(target, name)
    if (this.#taken.size === 0) await this.#plan.makeFolder(target, true)
    this.#taken.add(within)
    return within
  }

  async #admit(top: string, below: string): Promise<void> {
    const at = below.lastIndexOf('/')
    const folder = at < 0 ? top : pathWithin(top, below.slice(0, at))
    await this.#plan.admit?.(folder, below.slice(at + 1), () => Promise.all(this.#running))
  }

  async #start(source: Source<File> & { readonly kind: 'file' }, target: string): Promise<void> {
    const running: Promise<void> = this.#transfer(source, target).finally(() => this.#running.delete(running))
    this.#running.add(running)
    if (this.#running.size >= filesAtOnceMax) await Promise.race(this.#running)
    await outputDrained()
  }

  async #transfer(
    { path: source, below, file, sizeBytes }: Source<File> & { kind: 'file' },
    target: string,
  ): Promise<void> {
    const { signal } = this.#interruption
    let reportedBytes = 0
    const onProgress = (doneBytes: number): void => {
      this.#done.bytes += doneBytes - reportedBytes
      reportedBytes = doneBytes
    }
    try {
      const job = { source, target, file, isSourceNamed: below === '', isTargetNamed: target === this.#plan.target }
      this.#record(source, target, await this.#plan.transfer({ ...job, signal, onProgress }))
    } catch (error) {
      if (!signal.aborted) this.#fail(source, error)
    }
    onProgress(sizeBytes)
    this.#done.files++
  }

  #record(source: string, target: string, outcome: Outcome): void {
    const { sizeBytes, digest, isUnchanged = false, continuedBytes = 0 } = outcome
    if (isUnchanged) this.#tally.unchanged++
    else {
      this.#tally.copied++
      this.#tally.copiedBytes += sizeBytes
      this.#tally.continuedBytes += continuedBytes
    }
    if (!this.#plan.isJson) return
    if (process.stdout.isTTY) this.#bar.clear()
    print(
      JSON.stringify({
        source,
        target,
        result: isUnchanged ? 'unchanged' : 'copied',
        sizeBytes,
        digest,
        continuedBytes,
      }),
    )
  }

  #fail(path: string, error: unknown): void {
    this.#bar.clear()
    this.#failures.add(path, error)
  }

  async #count(): Promise<void> {
    for await (const source of this.#plan.sources()) {
      if (this.#isOver) return
      if (source.kind !== 'file') continue
      this.#total.files++
      this.#total.bytes += source.sizeBytes
    }
    // The size of the input is not known before its end.
    this.#total.isKnown = this.#total.bytes > 0
  }

  #draw(): void {
    const { files, bytes, isKnown } = this.#total
    const done = this.#done
    const nowMs = performance.now()
    this.#readings.push([nowMs, done.bytes])
    if (this.#readings.length > readingsMax) this.#readings.shift()
    const [thenMs, thenBytes] = this.#readings[0] ?? [nowMs, 0]
    const bytesPerMs = (done.bytes - thenBytes) / (nowMs - thenMs)
    const figures = [
      isKnown ? `${size(done.bytes)}/${size(bytes)}` : size(done.bytes),
      files > 1 && `${done.files}/${files}${isKnown ? '' : '+'} files`,
      bytesPerMs > 0 && `${size(bytesPerMs * 1_000)}/s`,
    ]
    const share = (done.bytes + done.files * bytesPerFile) / (bytes + files * bytesPerFile)
    this.#bar.show(isKnown ? share : 0, figures.filter(Boolean).join(', ').padEnd(figuresColumns))
  }

  #summary(): string {
    const { copied, copiedBytes, unchanged, continuedBytes } = this.#tally
    const { count } = this.#failures
    const parts = [
      `${counted(copied, 'file')} copied (${size(copiedBytes)}) in ${duration(performance.now() - this.#startedMs)}`,
      continuedBytes > 0 && `continued after ${size(continuedBytes)}`,
      unchanged > 0 && `${unchanged} unchanged`,
      count > 0 && counted(count, 'error'),
    ]
    return `${parts.filter(Boolean).join(', ')}.${this.#isStopped ? ' Stopped early; repeat the command to continue.' : ''}`
  }
}

/** The speed is that of the last three seconds. */
const readingsMax = 3_000 / redrawMs
/** For the bar, each file counts as this many more bytes, so that it also moves while small files are transferred. */
const bytesPerFile = 100_000
/** Keeps the width of the bar steady while the figures change. */
const figuresColumns = 46

/** Other commands end with 0 if their reader leaves. Here that would claim that all files were transferred. */
function onOutputError(error: NodeJS.ErrnoException): void {
  if (error.code === 'EPIPE') process.exit(signalExitCode('SIGPIPE'))
}
