/**
 * How much room the files have in a shared store: what `df` shows, and whether new bytes fit.
 *
 * PostgreSQL cannot tell how much of its disk is free, and may not survive a full one. So files stop at a capacity that
 * its operator declares (`docs/explanation/decisions/0036-declared-capacity.md`).
 */
import { reportAs } from '../../../base/background-errors.ts'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import type { UpkeepParts } from './marking.ts'
import { putRow, readRow, upkeepPrefix } from './rows.ts'

/** A system that has never had a capacity measures nothing when it writes. */
const capacityFeature = 'file-capacity'
/** The size that a store without a capacity shows: 1 PiB. */
const unlimitedBytes = 2 ** 50
/** A measurement is trusted for this long, or for so many times its own duration, up to the maximum. */
const trustedMsMin = 2_000
const trustedMsMax = 60_000
const trustedDurations = 50
/** A member measures again when it has written this share of the free space, since others write too. */
const unmeasuredShareMax = 1 / 16
const answerMsMax = 250

export interface SpaceFigures {
  readonly totalBytes: number
  /** 0 for a bucket, which does not tell. */
  readonly usedBytes: number
  readonly freeBytes: number
}

export class Space {
  readonly #parts: UpkeepParts
  #figures: SpaceFigures | undefined
  #trustedUntilMs = -Infinity
  #measuring: Promise<void> | undefined
  #unmeasuredBytes = 0
  #mayHaveCapacity = false

  constructor(parts: UpkeepParts) {
    this.#parts = parts
    this.#figures = parts.member.engine.objectSpace && figuresOf(unlimitedBytes, 0)
    parts.member.onceInUse(capacityFeature, () => {
      this.#mayHaveCapacity = true
      this.#trustedUntilMs = -Infinity
    })
  }

  /**
   * Undefined if files are on the hosts' disks. It never fails: if the engine does not answer within a moment, the result
   * is the last measurement.
   */
  async figures(): Promise<SpaceFigures | undefined> {
    const { member } = this.#parts
    if (this.#measuring === undefined && !this.#isTrusted()) {
      const measured = this.#measure().catch(reportAs(member, 'measure the space of files', engineOutage))
      await settlesWithin(member.clock, answerMsMax, measured)
    }
    return this.#figures
  }

  /** Undefined unless a capacity applies. @throws CardumenError those of the engine. */
  async declared(): Promise<SpaceFigures | undefined> {
    if (!this.#mayHaveCapacity) return undefined
    if (!this.#isTrusted()) await this.#measure()
    return this.#figures?.totalBytes === unlimitedBytes ? undefined : this.#figures
  }

  /**
   * Call it before these bytes are stored. Only a new measurement refuses them, so a purge has its effect at once.
   * @throws CardumenError `disk-full`, and those of the engine.
   */
  async admit(sizeBytes: number): Promise<void> {
    if (!this.#mayHaveCapacity || sizeBytes === 0) return
    const allowedBytes = (this.#figures?.freeBytes ?? Infinity) * unmeasuredShareMax
    if (!this.#isTrusted() || this.#unmeasuredBytes + sizeBytes > allowedBytes) await this.#measure()
    if (this.#figures !== undefined && this.#unmeasuredBytes + sizeBytes > this.#figures.freeBytes)
      throw overCapacity(this.#figures)
    this.#unmeasuredBytes += sizeBytes
  }

  #isTrusted(): boolean {
    return this.#parts.member.clock.now() < this.#trustedUntilMs
  }

  #measure(): Promise<void> {
    const { clock } = this.#parts.member
    const measure = async (): Promise<void> => {
      const startedMs = clock.now()
      this.#figures = await readFigures(this.#parts)
      this.#unmeasuredBytes = 0
      const trustedMs = Math.max(trustedMsMin, (clock.now() - startedMs) * trustedDurations)
      this.#trustedUntilMs = clock.now() + Math.min(trustedMsMax, trustedMs)
    }
    this.#measuring ??= measure().finally(() => {
      this.#measuring = undefined
    })
    return this.#measuring
  }
}

/** `Infinity` removes the capacity. @throws CardumenError `option-invalid`. */
export async function setCapacity({ member, contents }: UpkeepParts, capacityBytes: number): Promise<void> {
  if (capacityBytes === Infinity) {
    await member.engine.delete(`${upkeepPrefix}capacity`)
    return
  }
  if (!Number.isInteger(capacityBytes) || capacityBytes < 1 || capacityBytes >= unlimitedBytes)
    throw invalidOption('The capacity', capacityBytes, 'at least 1 byte and less than 1 PiB')
  const store = await contents.currentStore()
  if (store !== 'database')
    throw new CardumenError('option-invalid', `Only files in PostgreSQL have a capacity; these go to "${store}".`, {
      hint: 'Set a quota on that disk or bucket instead.',
    })
  await member.engine.transact({ then: [putRow('capacity', { capacityBytes }), inUseMark(capacityFeature)] })
}

/** Removes the bytes of deleted files from this host and from the shared store, and lets new files use their space. */
export async function freeSpace(parts: UpkeepParts): Promise<void> {
  try {
    await parts.contents.upkeep()
  } finally {
    await reclaimSpace(parts)
  }
}

/** A failure is only a warning, since the database also does this by itself, later. */
export async function reclaimSpace({ member }: UpkeepParts): Promise<void> {
  await member.engine.objectSpace?.reclaim().catch(reportAs(member, 'vacuum the contents of files', ['closed']))
}

async function readFigures({ member: { engine }, contents }: UpkeepParts): Promise<SpaceFigures | undefined> {
  const store = await contents.currentStore()
  if (store === 'disks') return undefined
  if (store !== 'database') return figuresOf(unlimitedBytes, 0)
  const [row, usedBytes = 0] = await Promise.all([readRow(engine, 'capacity'), engine.objectSpace?.usedBytes()])
  return figuresOf(row?.capacityBytes ?? unlimitedBytes, usedBytes)
}

function figuresOf(totalBytes: number, usedBytes: number): SpaceFigures {
  return { totalBytes, usedBytes, freeBytes: Math.max(0, totalBytes - usedBytes) }
}

function overCapacity({ totalBytes, usedBytes }: SpaceFigures): CardumenError {
  const message = `The file does not fit: the database has a capacity of ${totalBytes} bytes, and ${usedBytes} are used.`
  return new CardumenError('disk-full', message, {
    hint: 'Remove files and run "cardumen undelete --purge PATH", or raise it with "cardumen collect --set-capacity".',
  })
}
