/**
 * Optimistic transactions over files. An attempt notes the row of each path when it first uses it, and stores what it
 * writes as files without a path. One `install` then compares every noted row and changes those that were written, so
 * the transaction takes effect at that moment as a whole. A crash before it leaves only files that get collected.
 */
import { CardumenError, invalidOption, isCardumenError } from '../../../base/cardumen-error.ts'
import { checkOptionNames, checkWait } from '../../../base/option-checks.ts'
import { fromUtf8Lenient } from '../../../base/text.ts'
import type { Member } from '../../../kernel/member.ts'
import { changesPerInstallMax } from '../../../core/naming/directory/interface.ts'
import { consuming } from '../consuming.ts'
import type { FileData } from '../file-data.ts'
import type { BasicFiles, FileChange, FileStat, Stat } from '../interface.ts'
import type { FileRange, FileTransaction, FileTransactionOptions } from './interface.ts'
import {
  asVersion,
  folderOf,
  isClash,
  keptFrom,
  missing,
  normalPathOf,
  statIfExists,
  untilNoClash,
} from './path-versions.ts'

export async function transact<Result>(
  member: Member,
  files: BasicFiles,
  work: (transaction: FileTransaction) => Promise<Result> | Result,
  options: FileTransactionOptions = {},
): Promise<Result> {
  if (typeof work !== 'function') throw invalidOption('The work of a transaction', work, 'a function')
  checkOptionNames('files.transaction', options, ['signal', 'timeoutMs'])
  checkWait(options)
  const { signal } = options
  const checkSignal = (): void => {
    if (signal?.aborted === true)
      throw new CardumenError('cancelled', 'The transaction was cancelled.', { cause: signal.reason })
  }
  const outcome = await untilNoClash(member, 'the files of the transaction', options, async () => {
    checkSignal()
    const attempt = new Attempt(files)
    let result: Result
    try {
      result = await work(attempt.view)
      await attempt.end()
    } catch (error) {
      // The work may have failed only because it saw files of different moments.
      await attempt.abort()
      return { error }
    }
    checkSignal()
    await attempt.commit()
    return { result }
  })
  if ('error' in outcome) throw outcome.error
  return outcome.result
}

interface Row {
  readonly found: Stat | undefined
  /** What the attempt sees; differs from `found` after a change. */
  now: Stat | undefined
  /** A path in a folder that does not exist cannot be compared; the row of that folder stands for it. */
  readonly hasFolder: boolean
}

class Attempt {
  readonly #files: BasicFiles
  readonly #rows = new Map<string, Row>()
  #lastCall: Promise<unknown> = Promise.resolve()
  #failedChange: { readonly error: unknown } | undefined
  #isOver = false

  readonly view: FileTransaction = {
    exists: (path) => this.#serialised(path, ({ now }) => now !== undefined),
    read: (path, range) => this.#read(path, range),
    text: async (path) => fromUtf8Lenient(await this.#read(path)),
    put: (path, data) => this.#put(path, data),
    remove: (path) =>
      this.#change(path, (row) => {
        fileOf(path, row)
        row.now = undefined
      }),
  }

  constructor(files: BasicFiles) {
    this.#files = files
  }

  /** Waits for the calls that the work did not wait for. */
  async end(): Promise<void> {
    this.#isOver = true
    await this.#lastCall
    if (this.#failedChange !== undefined) throw this.#failedChange.error
  }

  /** @throws CardumenError `name-clash` if what the attempt read is no longer true. */
  async abort(): Promise<void> {
    this.#isOver = true
    await this.#lastCall
    for (const row of this.#rows.values()) row.now = row.found
    await this.commit().catch((error: unknown) => {
      if (isClash(error)) throw error
    })
  }

  async commit(): Promise<void> {
    const changes = [...this.#rows].flatMap(([path, row]) => (row.hasFolder ? [changeOf(path, row)] : []))
    if (changes.length === 0) return
    try {
      await this.#files.install(changes)
    } catch (error) {
      // A folder on the way has gone. The next attempt finds that out by itself.
      if (isCardumenError(error, 'name-unknown')) throw new CardumenError('name-clash', error.message)
      throw error
    }
  }

  #read(path: string, range?: FileRange): Promise<Uint8Array> {
    return this.#serialised(path, (row) => this.#files.read(fileOf(path, row).capability, range))
  }

  #put(path: string, data: FileData): Promise<void> {
    const stored = consuming(data, (held) =>
      this.#change(path, async (row) => {
        const kept = keptFrom(row.now && asVersion(path, row.now))
        if (!row.hasFolder) throw missing(folderOf(path))
        row.now = await this.#files.create(held, { ...kept, temporary: true })
      }),
    )
    // A refused source is a failed change too.
    const noted = stored.catch((error: unknown) => (this.#failedChange ??= { error }))
    this.#lastCall = Promise.all([this.#lastCall, noted])
    return stored
  }

  /** A change that fails ends the transaction even if its error is caught or ignored: it is all or nothing. */
  #change(path: string, change: (row: Row) => Promise<void> | void): Promise<void> {
    const changed = this.#serialised(path, change)
    this.#lastCall = changed.catch((error: unknown) => (this.#failedChange ??= { error }))
    return changed
  }

  #serialised<Result>(path: string, use: (row: Row) => Promise<Result> | Result): Promise<Result> {
    if (this.#isOver) return Promise.reject(new CardumenError('closed', 'This attempt of the transaction is over.'))
    const result = this.#lastCall.then(() => this.#rowOf(path)).then(use)
    this.#lastCall = result.catch(() => undefined)
    return result
  }

  async #rowOf(given: string): Promise<Row> {
    const path = normalPathOf(given)
    const known = this.#rows.get(path)
    if (known !== undefined) return known
    const found = await statIfExists(this.#files, path)
    if (path === '/') return { found, now: found, hasFolder: false }
    const folder = folderOf(path)
    // A folder is only noted if it is missing, so that it does not count towards the limit.
    const hasFolder =
      found !== undefined ||
      (await statIfExists(this.#files, folder)) !== undefined ||
      (await this.#rowOf(folder)).found !== undefined
    if (this.#rows.size >= changesPerInstallMax)
      throw new CardumenError('too-large', `A transaction can use at most ${changesPerInstallMax} paths.`)
    const row = { found, now: found, hasFolder }
    this.#rows.set(path, row)
    return row
  }
}

function fileOf(path: string, { now }: Row): FileStat {
  if (now === undefined) throw missing(path)
  return asVersion(path, now)
}

function changeOf(path: string, { found, now }: Row): FileChange {
  if (now !== undefined && now !== found) {
    const { capability } = now
    return found ? { kind: 'replace', path, capability, expected: found } : { kind: 'enter', path, capability }
  }
  if (found !== undefined && now === undefined) return { kind: 'remove', path, expected: found }
  return { kind: 'check', path, expected: found }
}
