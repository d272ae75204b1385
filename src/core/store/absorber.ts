/**
 * Applies committed staged rows to the engine. Each row is applied once, and the rows of a partition in order.
 *
 * A row may belong to partitions that show only when it is read. So there is one *pass* over the table, by position, and
 * all callers of a process share it. It reads a row that is held up only once (`held-rows.ts`).
 *
 * Any number of processes may do this at once, and each may stop at any point. The transaction that applies a row also
 * writes an *applied record* for it, on the condition that the applied record does not exist yet. An applied record is removed only after its staged row, and
 * after the *epoch* key has been rewritten. An unchanged epoch is the transaction's second condition, so a process that
 * still has an old row in memory cannot apply it again. In a bulk, a process that loses a row to another only watches.
 */
import { reportAs } from '../../base/background-errors.ts'
import { chunksOf } from '../../base/chunks.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { entriesAt } from '../../kernel/engine-rows.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { Entry } from '../../platform/engine.ts'
import { type CommittedRow, isFullPage, positionMax, type Positions } from '../../platform/staging.ts'
import { BulkSurvey } from './bulk-survey.ts'
import { HeldRows, type HeldWrite, type Hold } from './held-rows.ts'
import { type AbsorberParts, type PlacedRow, placeRow } from './staged-appliers.ts'
import { type AppliedPage, StagedPage } from './staged-page.ts'
import { appliedKeyOf, epochKey } from './staged-rows.ts'
import { isSweepDue, sweepIfDue } from './staged-sweep.ts'

/** A process tries only this many rows of a bulk until it has applied some, since another may be at work on it. */
const trialRows = 4
/** Unrelated calls wait for a bulk of up to this many pages, since a survey would save them little. */
const unsurveyedPagesMax = 8
const watchMsMin = 25
/** Counting the rows costs more in a large bulk, so each adds to the pause between two counts. */
const watchMsPerRow = 0.005
/** A process that watches another takes over when no row has gone for this long. */
const stallMs = 1_000
/** The rows of a hold are read again after this long, since a declaration or a queue's limits may have changed their partitions. */
const holdMsMax = 300_000
/** After this long a hold is tried although no caller asks for it, since another process may have applied its rows. */
const untriedMsMax = 60_000

/** The held writes that a caller is interested in. A pass tries those again, and no others. */
export type Concern =
  /** `mayPassBulk`: the call is likely to be unrelated to any staged row, so it is worth a survey of a large bulk. */
  | { readonly partitions: readonly string[]; readonly mayPassBulk?: boolean }
  | { readonly matches: (facts: unknown) => boolean }

interface Caller {
  holds(): readonly Hold[]
  /** Called when its pass is over, before the next one changes anything. */
  onPassed(): void
  onFailed(error: unknown): void
  onBulk(survey: BulkSurvey): void
}

interface Pass {
  readonly callers: readonly Caller[]
  /** The rows after this position were committed after the pass began. `positionMax` until it has read rows. */
  last: number
  /** The heads that it has found to be held up. */
  readonly tried: Set<number>
}

export class Absorber {
  readonly #parts: AbsorberParts
  readonly #held = new HeldRows()
  /** The callers of the next pass. */
  #callers: Caller[] = []
  #isPassing = false
  /** Set while the pass is in a large bulk. */
  #survey: BulkSurvey | undefined
  /** Unset if it must be read. An old one costs only a failed commit. */
  #epoch: { readonly entry: Entry | undefined } | undefined
  #sweeping: Promise<void> | undefined
  #lastWarning: string | undefined

  constructor(parts: AbsorberParts) {
    this.#parts = parts
  }

  /**
   * Applies the rows that were committed before the call. Resolves to those of its concern that are held up.
   * @throws CardumenError what the engine throws.
   */
  absorb(concern: Concern): Promise<readonly HeldWrite[]> {
    const held = this.#held
    if ('partitions' in concern)
      return this.#afterPass(
        () => concern.partitions.flatMap((partition) => held.holdsIn(partition)),
        () => concern.partitions.flatMap((partition) => held.writesIn(partition)),
        concern.mayPassBulk === true
          ? async (survey) => ((await survey.isClear(concern.partitions)) ? [] : undefined)
          : undefined,
      )
    const matches = ({ facts }: HeldWrite): boolean => concern.matches(facts)
    return this.#afterPass(
      () => held.all().filter(({ writes }) => writes.some(matches)),
      () => held.all().flatMap(({ writes }) => writes.filter(matches)),
    )
  }

  /**
   * Like `absorb` for all rows, and resolves to whether none is left. Other callers wait for one page of held rows at most.
   * @param restMs - a row that was tried within this time is left alone.
   */
  async absorbAll(restMs = 0): Promise<boolean> {
    const held = this.#held
    const triedBeforeMs = this.#parts.member.clock.now() - restMs
    const due = held.all().filter(({ triedAtMs }) => triedAtMs <= triedBeforeMs)
    let isDone = true
    for (const holds of due.length === 0 ? [[]] : chunksOf(due, this.#parts.staging.rowsPerRead))
      isDone = await this.#afterPass(
        () => holds.filter((hold) => held.has(hold)),
        () => held.count === 0,
      )
    return isDone
  }

  /** Resolves when the sweep is over, if one is due or under way. @throws CardumenError what the engine throws. */
  sweep(): Promise<void> {
    return (this.#sweeping ??= sweepIfDue(this.#parts.member, this.#parts.staging).finally(() => {
      this.#sweeping = undefined
      this.#epoch = undefined
    }))
  }

  /**
   * A pass that is under way may have missed a row that the caller knows to be committed. So it joins the next.
   * @param answerEarly - resolves to undefined if the caller must wait for its pass after all.
   */
  #afterPass<Answer>(
    holds: Caller['holds'],
    answer: () => Answer,
    answerEarly?: (survey: BulkSurvey) => Promise<Answer | undefined>,
  ): Promise<Answer> {
    const { promise, resolve, reject } = Promise.withResolvers<Answer>()
    const onEarlyAnswer = (early: Answer | undefined): void => {
      if (early !== undefined) resolve(early)
    }
    const onBulk = (survey: BulkSurvey): void => void answerEarly?.(survey).then(onEarlyAnswer)
    this.#callers.push({ holds, onPassed: () => resolve(answer()), onFailed: reject, onBulk })
    if (this.#survey !== undefined) onBulk(this.#survey)
    if (!this.#isPassing) void this.#runPasses()
    return promise
  }

  async #runPasses(): Promise<void> {
    this.#isPassing = true
    while (this.#callers.length > 0) {
      const callers = this.#callers
      this.#callers = []
      try {
        await this.#pass(callers)
        for (const caller of callers) caller.onPassed()
      } catch (error) {
        for (const caller of callers) caller.onFailed(error)
      }
      this.#survey?.close()
      this.#survey = undefined
    }
    this.#isPassing = false
  }

  async #pass(callers: readonly Caller[]): Promise<void> {
    const { member, staging } = this.#parts
    const pass: Pass = { callers, last: positionMax, tried: new Set() }
    const untried = this.#held.all().filter(({ triedAtMs }) => member.clock.now() - triedAtMs >= untriedMsMax)
    await this.#retryHolds(pass, new Set(untried.slice(0, staging.rowsPerRead)))
    do await this.#applyNewRows(pass)
    while (await this.#retryHolds(pass, new Set(callers.flatMap((caller) => caller.holds()))))
    const hasFoundRows = pass.last !== positionMax
    if (hasFoundRows && isSweepDue(this.#epoch?.entry, member.clock.wallMs()))
      this.sweep().catch(reportAs(member, 'remove applied staged writes', engineOutage))
  }

  async #applyNewRows(pass: Pass): Promise<void> {
    const { member, staging } = this.#parts
    for (let isLeading = false; ;) {
      const { rows, epoch } = await this.#read(this.#held.gapsUpTo(pass.last))
      const last = rows.at(-1)
      if (last === undefined) return
      const isBulk = isFullPage(staging, rows)
      if (pass.last === positionMax) pass.last = Math.max(last.position, isBulk ? await this.#measureBulk(pass) : 0)
      const isTrial: boolean = isBulk && !isLeading
      const { held, isOvertaken, hasFoundRecord } = await this.#apply(
        isTrial ? rows.slice(0, trialRows) : rows,
        epoch,
        (row) => !this.#held.addFollower(heldWriteOf(row)),
      )
      for (const row of held ?? []) {
        this.#held.add(heldWriteOf(row), member.clock.now())
        pass.tried.add(row.row.position)
      }
      if (held !== undefined && !isBulk) return
      isLeading = !isOvertaken && !(isTrial && hasFoundRecord)
      if (isBulk && !isLeading) await this.#whileOthersApply(pass.last)
    }
  }

  /** Resolves to the position of the last row. */
  async #measureBulk({ callers }: Pass): Promise<number> {
    const { staging } = this.#parts
    const { count, last } = await staging.extent(positionMax)
    if (count - this.#held.count > unsurveyedPagesMax * staging.rowsPerRead) {
      const survey = new BulkSurvey(this.#parts)
      this.#survey = survey
      for (const caller of [...callers, ...this.#callers]) caller.onBulk(survey)
    }
    return last
  }

  /** Resolves to whether it has forgotten a hold, whose rows must then be read. */
  async #retryHolds(pass: Pass, wanted: ReadonlySet<Hold>): Promise<boolean> {
    const { clock } = this.#parts.member
    const holds = [...wanted].filter(({ head }) => !pass.tried.has(head)).sort((left, right) => left.head - right.head)
    let hasForgotten = false
    for (const some of chunksOf(holds, this.#parts.staging.rowsPerRead)) {
      const young = some.filter(({ sinceMs }) => clock.now() - sinceMs < holdMsMax)
      const stillHeld = await this.#retryHeads(young.map(({ head }) => head))
      for (const hold of some) {
        hold.triedAtMs = clock.now()
        if (stillHeld.has(hold.head)) {
          pass.tried.add(hold.head)
          continue
        }
        this.#held.forget(hold)
        hasForgotten = true
        // The first read of the pass has passed over these rows, so it may have found an earlier end.
        for (const { position } of hold.writes) pass.last = Math.max(pass.last, position)
      }
    }
    return hasForgotten
  }

  /** Resolves to those of the positions whose rows are still held up. */
  async #retryHeads(heads: readonly number[]): Promise<ReadonlySet<number>> {
    const stillHeld = new Set<number>()
    for (let left = heads; left.length > 0;) {
      const { rows, epoch } = await this.#read(left.map((head) => [head, head]))
      if (rows.length === 0) break
      const { held } = await this.#apply(rows, epoch, () => true)
      if (held === undefined) continue
      for (const { row } of held) stillHeld.add(row.position)
      const { position } = rows.at(-1) as CommittedRow
      left = isFullPage(this.#parts.staging, rows) ? left.filter((head) => head > position) : []
    }
    return stillHeld
  }

  /** In this order: a row that is read after the epoch still has its applied record, unless the epoch changes. */
  async #read(among: readonly Positions[]): Promise<{ rows: readonly CommittedRow[]; epoch: Entry | undefined }> {
    const { member, staging } = this.#parts
    const { entry } = (this.#epoch ??= { entry: await member.engine.get(epochKey) })
    return { rows: await staging.read(among), epoch: entry }
  }

  /** @param isDue - gets the rows that have no applied record, in their order. */
  async #apply(
    rows: readonly CommittedRow[],
    epoch: Entry | undefined,
    isDue: (row: PlacedRow) => boolean,
  ): Promise<AppliedPage & { readonly hasFoundRecord: boolean }> {
    const parts = this.#parts
    const recorded = new Set((await entriesAt(parts.member.engine, rows.map(appliedKeyOf))).map(({ key }) => key))
    const { done = [], open = [] } = Object.groupBy(rows, (row) => (recorded.has(appliedKeyOf(row)) ? 'done' : 'open'))
    const placed = await Promise.all(open.map((row) => placeRow(parts, row)))
    const page = await new StagedPage(parts, epoch).apply(placed.filter(isDue))
    if (page.held === undefined) this.#epoch = undefined
    if (page.warning !== undefined && page.warning !== this.#lastWarning) parts.warn(page.warning)
    this.#lastWarning = page.warning ?? this.#lastWarning
    const ids = [...done, ...page.applied.map(({ row }) => row)].map(({ id }) => id)
    if (ids.length > 0) await parts.staging.remove(ids)
    return { ...page, hasFoundRecord: done.length > 0 }
  }

  /** Resolves when the rows up to `last` are gone, or no longer become fewer. */
  async #whileOthersApply(last: number): Promise<void> {
    const { member, staging } = this.#parts
    const { clock } = member
    let fewest = { count: Infinity, atMs: 0 }
    while (member.endError === undefined) {
      const { count } = await staging.extent(last)
      if (count < fewest.count) fewest = { count, atMs: clock.now() }
      if (count <= this.#held.count || clock.now() - fewest.atMs >= stallMs) return
      await sleep(clock, Math.min(stallMs, Math.ceil(watchMsMin + count * watchMsPerRow)), undefined)
    }
  }
}

function heldWriteOf({ row: { position }, partitions, facts }: PlacedRow): HeldWrite {
  return { position, partitions, facts }
}
