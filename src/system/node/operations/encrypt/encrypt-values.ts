/**
 * Encrypts a system that has been in use.
 *
 *     write the ring as `converting` → end the thin clients → rewrite each value → remove the clear bytes → open the system
 *
 * While the ring is `converting`, no other process opens the system. Each value is either clear or encrypted, and both can be
 * read, so a repeated command simply goes through all of them again.
 */
import { CardumenError } from '../../../../base/cardumen-error.ts'
import type { Signal } from '../../../../base/signal.ts'
import { messageOf } from '../../../../base/thrown.ts'
import { Room } from '../../../../engines/sqlite/disk-room.ts'
import { sizeOf, stateFiles } from '../../../../engines/sqlite/state-files.ts'
import { asRead } from '../../../../kernel/engine-rows.ts'
import { encryptedPrefixes, isEncrypted, keyRingKey } from '../../../../platform/encryption.ts'
import type { Engine, Entry, Transaction } from '../../../../platform/engine.ts'
import type { PartName, RunEntry, RunPart } from '../../../../platform/run-store.ts'
import { wholePutOf } from '../../../../work/runs/conversion/client.ts'
import type { Parts } from '../../../parts.ts'
import { carriedStaging } from '../../../../core/store/carried-staging.ts'
import { Scanner } from '../../../../core/store/scanner.ts'
import { stagedPages } from '../../../../core/store/staged-rows.ts'
import {
  copiesWithNewDataKey,
  type RingRow,
  ringRowOf,
  userKeyOf,
  writeRing,
} from '../../../../core/node/encryption/key-ring.ts'
import { auditWrite } from '../audit-write.ts'
import type { OnWait } from '../living-holders.ts'
import { checkStopped } from '../rekey/rekey.ts'
import { encryptReceipts } from './clear-receipts.ts'
import { LargeValues } from './large-values.ts'

/** Writes that wait together share a commit. */
const writesAtOnce = 128
/** SQLite's log of changes gets a copy of the values, and the file is then rewritten through its write-ahead log. */
const roomPerStateByte = 3

/** How many of each have been encrypted. */
export type EncryptedCounts = Record<'runs' | 'parts' | 'rows' | 'largeValues' | 'receipts', number>

export interface EncryptedValues extends EncryptedCounts {
  /** The rows whose large values are still clear, because only other hosts have them. */
  readonly unreachable: readonly string[]
  /** Why the receipts in the engine's database are still clear. */
  readonly receiptFailure?: string | undefined
}

interface EncryptingOptions {
  readonly signal?: Signal | undefined
  readonly onProgress: (counts: EncryptedCounts) => void
}

/**
 * Closes the system for `encryptValues`, and ends this engine object. Resolves to the ring instead if all values are encrypted.
 * @param options.folder - the state folder, if the engine is the SQLite in it.
 * @throws CardumenError `state-in-use`, `disk-full`.
 */
export async function closeForEncryption(
  engine: Engine,
  key: string,
  { folder, onWait }: { readonly folder?: string | undefined; readonly onWait?: OnWait } = {},
): Promise<RingRow | undefined> {
  const entry = await engine.get(keyRingKey)
  const row = entry && ringRowOf(entry)
  if (row !== undefined && row.stage === undefined) return row
  await checkStopped(engine, onWait)
  if (row === undefined && folder !== undefined) checkRoom(folder)
  const copies = row?.copies ?? copiesWithNewDataKey([userKeyOf(key)])
  if (!(await writeRing(engine, entry, { copies, stage: 'converting' }))) throw overtaken()
  // A process that has opened the engine just before leaves when it sees the ring.
  await checkStopped(engine)
  await engine.endClients?.()
  return undefined
}

/** A closed system lets no command make room. */
function checkRoom(folder: string): void {
  const files = stateFiles(folder)
  const neededBytes = roomPerStateByte * sizeOf(files.database)
  if (!new Room(folder, files.ballast).fits(neededBytes))
    throw new CardumenError(
      'disk-full',
      `The conversion needs ${Math.ceil(neededBytes / 2 ** 20)} MiB of free space in ${folder}. Nothing was changed.`,
      { hint: 'Make room on that disk, and repeat the command.' },
    )
}

/** Takes the member of `cardumen encrypt`. If it fails, the system stays closed until a call succeeds. */
export async function encryptValues(
  parts: Parts,
  options: EncryptingOptions,
): Promise<EncryptedValues & { readonly ring: RingRow }> {
  const { engine } = parts.member
  const ring = (await engine.get(keyRingKey)) as Entry
  // A staged call that was applied later could copy a reference to a clear content.
  await parts.applyStaged()
  const staging = engine.staging ?? carriedStaging(engine)
  for await (const waiting of stagedPages(staging)) await staging.rewrite(waiting)
  const large = new LargeValues(parts, options.signal)
  const rewriting = new Rewriting(parts, large, options)
  await large.storeEncrypted(() => rewriting.count('largeValues'))
  await rewriting.rewriteAll()
  await large.dropClear()
  await parts.contents.upkeep()
  // The table may belong to another role, which must not keep the system closed.
  const receiptFailure = await encryptReceipts(engine, (count) => rewriting.count('receipts', count)).then(
    () => undefined,
    messageOf,
  )
  await engine.forgetHistory?.((await engine.transact({ then: [] })).revision)
  const { unreachable } = large
  const isComplete = unreachable.length === 0 && receiptFailure === undefined
  const row: RingRow = { ...ringRowOf(ring), stage: isComplete ? undefined : 'incomplete' }
  const audit = auditWrite(engine, 'encrypt', ring.revision, {
    what: 'created',
    name: `encryption key ${engine.encryption?.keyName}`,
  })
  if (!(await writeRing(engine, ring, row, [audit]))) throw overtaken()
  return { ring: row, ...rewriting.counts, unreachable, receiptFailure }
}

class Rewriting {
  readonly counts: EncryptedCounts = { runs: 0, parts: 0, rows: 0, largeValues: 0, receipts: 0 }
  readonly #engine: Engine
  /** It reads the values as they are stored. */
  readonly #scanner: Scanner
  readonly #large: LargeValues
  readonly #onProgress: EncryptingOptions['onProgress']
  #hasMissed = false

  constructor({ member: { engine, clock } }: Parts, large: LargeValues, { signal, onProgress }: EncryptingOptions) {
    this.#engine = engine
    this.#scanner = new Scanner({ engine: engine.unencrypted as Engine, clock }, signal)
    this.#large = large
    this.#onProgress = onProgress
  }

  /** The parts come before their runs, since a reader of a run's output takes a newer part for that of a later run. */
  async rewriteAll(): Promise<void> {
    do {
      this.#hasMissed = false
      await this.#rewriteEach('parts', this.#scanner.runParts(), (part) => this.#changeOfPart(part))
      await this.#rewriteEach('runs', this.#scanner.runs(), (run) => this.#changeOfRun(run))
      await this.#rewriteEach('rows', this.#rows(), (row) => this.#changeOfRow(row))
    } while (this.#hasMissed)
  }

  count(kind: keyof EncryptedCounts, added = 1): void {
    this.counts[kind] += added
    this.#onProgress(this.counts)
  }

  async #rewriteEach<Item>(
    kind: keyof EncryptedCounts,
    items: AsyncIterable<Item>,
    changeOf: (item: Item) => Promise<Transaction | undefined>,
  ): Promise<void> {
    const rewrite = async (item: Item): Promise<void> => {
      const change = await changeOf(item)
      if (change === undefined) return
      // This member's own upkeep may have changed the item.
      if ((await this.#engine.transact(change)).succeeded) this.count(kind)
      else this.#hasMissed = true
    }
    const page: Item[] = []
    for await (const item of items) if (page.push(item) === writesAtOnce) await Promise.all(page.splice(0).map(rewrite))
    await Promise.all(page.map(rewrite))
  }

  async *#rows(): AsyncGenerator<Entry> {
    for (const prefix of encryptedPrefixes)
      for await (const entries of this.#scanner.pages(prefix)) yield* entries.filter(({ lease }) => lease === undefined)
  }

  async #changeOfPart({ key, name, value: stored, version }: RunPart & PartName): Promise<Transaction | undefined> {
    const { value, isDue } = await this.#rewritten(stored)
    return isDue ? { then: [], runs: [{ key, ifParts: [{ name, version }], parts: [{ name, value }] }] } : undefined
  }

  async #changeOfRun(run: RunEntry): Promise<Transaction | undefined> {
    const [input, details] = [await this.#rewritten(run.input), await this.#rewritten(run.details)]
    if (!input.isDue && !details.isDue) return undefined
    const put = wholePutOf({ ...run, input: input.value, details: details.value })
    return { then: [], runs: [{ key: run.key, ifVersion: run.version, put }] }
  }

  async #changeOfRow(row: Entry): Promise<Transaction | undefined> {
    const { value, isDue } = await this.#rewritten(row.value)
    return isDue ? { conditions: [asRead(row.key, row)], then: [{ kind: 'put', key: row.key, value }] } : undefined
  }

  /** The value in clear, and whether it must be written again. */
  async #rewritten(stored: Uint8Array): Promise<{ readonly value: Uint8Array; readonly isDue: boolean }> {
    const clear = (await this.#engine.encryption?.decrypt(stored)) ?? stored
    const value = this.#large.inRow(clear)
    return { value, isDue: value !== clear || (stored.length > 0 && !isEncrypted(stored)) }
  }
}

function overtaken(): CardumenError {
  return new CardumenError('state-in-use', 'Another command is encrypting the system.', {
    hint: 'Let that one finish.',
  })
}
