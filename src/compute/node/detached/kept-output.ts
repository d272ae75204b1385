/**
 * Keeps all that detached programs print, byte for byte, for as long as their runs exist.
 *
 *     program-output/RUN/RANK.TIME.ATTEMPT/NUMBER    what one start has printed since its previous row
 *
 * A row is written once, so a repeated write adds nothing twice, and an attempt that was given up cannot change the output
 * of its successor. A small output lies in the row, and costs one write. A large one lies in a file without a path.
 */
import { hash } from 'node:crypto'
import { chunksOf } from '../../../base/chunks.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { sortableNumber } from '../../../base/sortable-number.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { entriesOf, pagesOf, partsUnder } from '../../../kernel/engine-rows.ts'
import type { Cancel } from '../../../platform/clock.ts'
import { type Engine, operationsPerTransactionMax } from '../../../platform/engine.ts'
import { workModuleOf } from '../../../platform/work-modules.ts'
import { type PollRequest, workName } from '../../detached/interface.ts'
import { foundPages } from '../../../work/runs/client.ts'
import type { Files } from '../../../files/storage/interface.ts'
import { isOutage } from '../../../files/mount/client.ts'
import { retryCall } from '../../../core/store/retry.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { type OutputTarget, storeAfterMs, unstoredBytesMax } from './output-file.ts'
import { decrypted } from '../../../platform/encryption.ts'

const outputPrefix = 'program-output/'
const inlineBytesMax = 4_096
/** The first bytes are stored soon, for a person who checks the start. The pause then doubles up to `storeAfterMs`. */
const firstPauseMs = 500

export type StreamName = 'stdout' | 'stderr'
type Run = PollRequest['run']
type Segment = { readonly bytes: Uint8Array } | { readonly file: Capability; readonly isEncrypted?: true }

/** One row. `key` continues a listing. */
export type OutputRow = { readonly key: string } & Partial<Record<StreamName, Segment>>

/** A start of one rank that has printed something. */
export interface PrintedStart {
  readonly rank: number
  readonly prefix: string
}

function prefixOf({ key, startedAtMs }: Run): string {
  return `${outputPrefix}${hash('sha256', `${startedAtMs} ${key}`).slice(0, 32)}/`
}

function partsBelow(engine: Engine, prefix: string): Promise<string[]> {
  return Array.fromAsync(partsUnder(engine, prefix, (key) => key.slice(0, key.indexOf('/', prefix.length) + 1)))
}

/** Stores both outputs of one attempt. While the system is unavailable, the program waits as for a full pipe. */
export class KeptOutput {
  readonly #engine: Engine
  readonly #target: OutputTarget
  readonly #prefix: string
  #chunks: Record<StreamName, Uint8Array[]> = { stdout: [], stderr: [] }
  #unstoredBytes = 0
  #rows = 0
  #openStreams = 0
  #cancelTimer: Cancel | undefined
  #storing = Promise.resolve()
  #failure: CardumenError | undefined

  constructor(engine: Engine, target: OutputTarget, { run, attempt }: Pick<PollRequest, 'run' | 'attempt'>, rank = 0) {
    this.#engine = engine
    this.#target = target
    const time = sortableNumber(target.clock.wallMs())
    this.#prefix = `${prefixOf(run)}${String(rank).padStart(4, '0')}.${time}.${attempt}/`
  }

  /** Passes the chunks on. The output that ends last waits until all are stored. @throws CardumenError `changes-lost`. */
  async *copy(name: StreamName, output: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    this.#openStreams++
    try {
      for await (const chunk of output) {
        this.#chunks[name].push(chunk)
        this.#unstoredBytes += chunk.length
        const pauseMs = Math.min(storeAfterMs, firstPauseMs * 2 ** this.#rows)
        this.#cancelTimer ??= this.#target.clock.after(pauseMs, () => void this.#store())
        yield chunk
        if (this.#unstoredBytes >= unstoredBytesMax) await this.#store()
      }
    } finally {
      if (--this.#openStreams === 0) await this.#store()
    }
    if (this.#failure !== undefined) throw this.#failure
  }

  #store(): Promise<void> {
    this.#storing = this.#storing.then(async () => {
      const { stdout, stderr } = this.#chunks
      const isEmpty = this.#unstoredBytes === 0
      this.#chunks = { stdout: [], stderr: [] }
      this.#unstoredBytes = 0
      this.#cancelTimer?.()
      this.#cancelTimer = undefined
      if (isEmpty || this.#failure !== undefined) return
      try {
        const row = encodeRow({ stdout: await this.#segmentOf(stdout), stderr: await this.#segmentOf(stderr) })
        const key = this.#prefix + sortableNumber(this.#rows++)
        await this.#persist(() => this.#engine.put(key, row))
      } catch (cause) {
        this.#failure = new CardumenError('changes-lost', `The output could not be stored: ${messageOf(cause)}`, {
          cause,
        })
        this.#target.onFailure()
      }
    })
    return this.#storing
  }

  async #segmentOf(chunks: readonly Uint8Array[]): Promise<Segment | undefined> {
    const bytes = new Uint8Array(Buffer.concat(chunks))
    if (bytes.length === 0) return undefined
    if (bytes.length <= inlineBytesMax) return { bytes }
    const encrypted = this.#engine.encryption?.encryptLarge(bytes, hash('sha256', bytes, 'buffer'))
    const { capability } = await this.#persist(() => this.#target.files.create(encrypted ?? bytes, { temporary: true }))
    return { file: capability, ...(encrypted && { isEncrypted: true }) }
  }

  #persist<Result>(work: () => Promise<Result>): Promise<Result> {
    return retryCall(this.#target, { mayRunTwice: true, isWorthAnother: isOutage }, work)
  }
}

/** In the order of the ranks, and then of time. */
export async function printedStartsOf(engine: Engine, run: Run): Promise<PrintedStart[]> {
  const top = prefixOf(run)
  return (await partsBelow(engine, top)).map((prefix) => ({
    rank: Number.parseInt(prefix.slice(top.length), 10),
    prefix,
  }))
}

/** @param after - the key of the last row that the caller has. */
export async function* outputRowsOf(engine: Engine, start: PrintedStart, after?: string): AsyncGenerator<OutputRow> {
  for await (const { entries } of pagesOf(engine, start.prefix, after))
    for (const entry of entries) yield { ...decodeRow(entry), key: entry.key }
}

export async function bytesOf({ encryption }: Engine, files: Files, segment: Segment): Promise<Uint8Array> {
  if ('bytes' in segment) return segment.bytes
  const bytes = await files.read(segment.file)
  return segment.isEncrypted ? await decrypted(encryption, bytes, 'The output of the program') : bytes
}

/** Deletes the rows of runs that are gone. The collection of files then frees the large outputs. */
export async function deleteOutputOfDeletedRuns(engine: Engine): Promise<void> {
  // A run exists before its rows, so these must be listed first.
  const unowned = new Set(await partsBelow(engine, outputPrefix))
  if (unowned.size === 0) return
  for await (const page of foundPages(engine.runs, { module: workModuleOf(workName) }))
    for (const { key, facts } of page) unowned.delete(prefixOf({ key, startedAtMs: facts.startedAtMs }))
  for (const prefix of unowned) {
    const keys = await Array.fromAsync(entriesOf(engine, prefix), ({ key }) => key)
    for (const some of chunksOf(keys, operationsPerTransactionMax))
      await engine.transact({ then: some.map((key) => ({ kind: 'delete', key })) })
  }
}
