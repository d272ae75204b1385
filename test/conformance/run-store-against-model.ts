/**
 * Generated operations of two openers, one at a time, compared with the model.
 *
 * `PROPERTY_SEED=7 SEEDS=100` runs 100 seeds from the seventh on. A wrong claim prints the state that it was made in.
 */
import assert from 'node:assert/strict'
import process from 'node:process'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import type { Engine } from '../../src/platform/engine.ts'
import {
  type CountedFact,
  hasLeftRoom,
  type Offer,
  type QueueChange,
  type RunCount,
  type RunPage,
} from '../../src/platform/run-store.ts'
import { isThorough } from '../support/effort.ts'
import { assertSame, keysOf, type RunBed, scopeOf, workerKey } from './run-store-bed.ts'
import { OperationGenerator, partNames, runKeys } from './run-store-generator.ts'
import { chooseRuns, sortedBy } from './run-store-model-claim.ts'
import { RunStoreModel } from './run-store-model.ts'

/** Every third seed reopens the store, so the default seeds include 3. */
const firstSeed = Number(process.env['PROPERTY_SEED'] ?? (isThorough ? 1 : 2))
const seeds = Number(process.env['SEEDS'] ?? (isThorough ? 6 : 2))
const steps = 150
const stepsPerDemand = isThorough ? 1 : 3
const emptyClaimsMax = 20

export function describeModel(bed: RunBed): void {
  describe('against the model', () => {
    const all = Array.from({ length: seeds }, (_, index) => firstSeed + index)
    const trials = [...all.map((seed) => [seed, false] as const), ...all.slice(1).map((seed) => [seed, true] as const)]
    for (const [seed, isPlain] of trials)
      it(`the operations of seed ${seed}${isPlain ? ', without groups or limits,' : ''} give the results of the model`, async () => {
        const comparison = new Comparison(seed, bed, isPlain)
        await comparison.limitQueues()
        for (let step = 0; step < steps; step++) {
          if (seed % 3 === 0 && step === steps / 2) await bed.reopen()
          await comparison.step()
          if (step % stepsPerDemand === 0) await comparison.compareClaimable()
        }
        await comparison.compareAll()
      })
  })
}

export class Comparison {
  readonly #bed: RunBed
  readonly #model: RunStoreModel
  readonly #draw: OperationGenerator
  #operation: unknown

  constructor(seed: number, bed: RunBed, isPlain = false) {
    this.#bed = bed
    this.#model = new RunStoreModel(bed.nowMs())
    this.#draw = new OperationGenerator(seed, bed, this.#model, isPlain)
  }

  async limitQueues(): Promise<void> {
    for (const id of this.#draw.some(this.#draw.namedQueues, 0.7)) await this.#changeQueue(id, this.#draw.limit())
  }

  async step(): Promise<void> {
    const draw = this.#draw
    const weighted: readonly (readonly [number, () => Promise<void>])[] = [
      [10, () => this.#write()],
      [12, () => this.#claim(draw.offer())],
      [2, () => this.#changeQueue(draw.pick(draw.namedQueues), draw.queueChange())],
      [3, () => this.#find()],
      [2, () => this.#count()],
      [1, () => this.#read()],
      [1, () => this.#removeExpired()],
    ]
    draw.nowMs += draw.pick([0, 0, 1, 2])
    const perform = draw.pick(weighted.flatMap(([weight, each]) => Array.from({ length: weight }, () => each)))
    try {
      await perform()
    } catch (cause) {
      throw new Error(`The store differs from the model at ${lineOf(this.#operation)}`, { cause })
    }
  }

  async compareAll(): Promise<void> {
    const { store } = this.#bed
    assertSame(await store.read(runKeys), this.#model.read(runKeys))
    const parts = await Promise.all(runKeys.map((key) => store.parts(key, { prefix: '', partsMax: 100 })))
    const expected = runKeys.map((key) => this.#model.parts(key))
    assertSame(parts, expected)
  }

  /** It draws nothing, so that it leaves the operations of a seed as they are. */
  async compareClaimable(): Promise<void> {
    const { nowMs } = this.#draw
    const counts = await this.#bed.store.countClaimable(nowMs, 1_000)
    const state = structuredClone(this.#model.state)
    const runs = [...state.runs.values()]
    const late = runs.filter(({ facts }) => (facts.deadlineMs ?? Infinity) <= nowMs)
    for (const run of late) state.runs.set(run.key, { ...run, facts: { ...run.facts, route: 'late' } })
    for (const [module, own] of Map.groupBy(runs, ({ facts }) => facts.module)) {
      // Such a run takes a place until its deadline is enforced, which is demand too.
      if (own.some((run) => late.includes(run) && run.facts.isInterrupted)) continue
      const offer = this.#bed.offer({ ...scopeOf(module), routes: { except: ['late'] }, nowMs, runsMax: 1_000 })
      const claimed = chooseRuns(structuredClone(state), offer).length
      const counted = counts.find((each) => each.module === module)?.count ?? 0
      const isEstimate = own.some(({ facts }) => (facts.isInterrupted ?? facts.keepsSlot ?? facts.lender) !== undefined)
      if (isEstimate ? Math.sign(counted) !== Math.sign(claimed) : counted !== claimed)
        assert.fail(`It counts ${counted} runs of ${lineOf(module)} instead of ${claimed} in\n${this.#stateText()}`)
    }
  }

  /** Notes the operation for the error message, and picks an opener for it. */
  #engineFor(operation: object): Engine {
    this.#operation = operation
    return this.#draw.pick([this.#bed.engine, this.#bed.other])
  }

  async #write(): Promise<void> {
    const runs = this.#draw.writes()
    const kind = this.#draw.chance(0.05) ? 'absent' : 'present'
    const conditions = this.#draw.some([{ kind, key: workerKey }] as const)
    const then = this.#draw.some([{ kind: 'put', key: 'beside', value: new Uint8Array(1) }] as const, 0.2)
    const transaction = { conditions, then, runs }
    const { succeeded, version = 0 } = await this.#engineFor({ transaction }).transact(transaction)
    const doKeysMatch = conditions.length === 0 || kind === 'present'
    assert.equal(succeeded, doKeysMatch && runs.every((write) => this.#model.accepts(write)))
    if (succeeded) for (const write of runs) this.#model.write(write, version)
  }

  async #claim(offer: Offer): Promise<void> {
    const store = this.#engineFor({ offer }).runs
    let claimed = await store.claim(offer)
    for (let claims = 0; offer.runsMax > 0 && claimed.retryInMs === 0 && claimed.runs.length === 0; claims++) {
      assert(claims < emptyClaimsMax, 'the store cuts every claim short')
      claimed = await store.claim(offer)
    }
    const { runs, retryInMs, isExhausted } = claimed
    const served = retryInMs === 0 ? { ...offer, runsMax: Math.min(offer.runsMax, runs.length) } : offer
    const [actual, wanted] = [lineOf(keysOf(runs)), lineOf(this.#model.preview(served))]
    if (actual !== wanted) assert.fail(`It claimed ${actual} instead of ${wanted} from\n${this.#stateText()}`)
    if (isExhausted === true) {
      assert(offer.hasMoreRoom === true && runs.length === offer.runsMax, 'only a full claim is exhausted')
      const larger = lineOf(this.#model.preview({ ...offer, runsMax: offer.runsMax + 1 }))
      if (larger !== actual) assert.fail(`It has missed the last of ${larger} in\n${this.#stateText()}`)
    }
    const versions = runs.map(({ version }) => version)
    const expected = this.#model.claim(served, versions).map((run) => ({ ...run, parts: this.#model.parts(run.key) }))
    assertSame(runs, expected)
    if (hasLeftRoom(served, claimed) && offer.others.length === 0) this.#assertNothingBefore(offer, retryInMs)
  }

  #assertNothingBefore(offer: Offer, retryInMs: number | undefined): void {
    // A store may round up to a whole millisecond.
    const nowMs = retryInMs === undefined ? Number.MAX_VALUE : offer.nowMs + Math.max(0, retryInMs - 1)
    const missed = this.#model.preview({ ...offer, nowMs })
    if (missed.length > 0)
      assert.fail(`retryInMs is ${retryInMs}, which is too late for ${lineOf(missed)} in\n${this.#stateText()}`)
  }

  async #changeQueue(id: string, change: QueueChange): Promise<void> {
    const store = this.#engineFor({ id, change }).runs
    await store.changeQueue(id, change)
    this.#model.changeQueue(id, change)
    for (const restored of 'limits' in change ? this.#draw.restoredStarts(id) : []) {
      await store.changeQueue(id, restored)
      this.#model.changeQueue(id, restored)
    }
    assertSame(await this.#bed.store.queues([id]), [this.#model.settings(id)])
  }

  async #find(): Promise<void> {
    const filter = this.#draw.selector()
    const by = this.#draw.pick(['key', 'key', 'atMs', 'atMs', 'dueMs', 'deadlineMs', 'expiresMs'] as const)
    const runsMax = this.#draw.pick([3, 10, 100])
    let page: RunPage = { by, isReversed: by === 'atMs' && this.#draw.chance(0.5), runsMax }
    const expected = this.#model.find(filter, page)
    for (;;) {
      const found = await this.#engineFor({ filter, page }).runs.find(filter, page)
      assert.deepEqual(keysOf(found), keysOf(expected.slice(0, runsMax)))
      assertSame(found, expected.splice(0, runsMax))
      const last = found[runsMax - 1]
      if (last === undefined) return
      page = { ...page, after: { key: last.key, ms: by === 'key' ? undefined : last.facts[by] } }
    }
  }

  async #count(): Promise<void> {
    const filter = this.#draw.selector()
    const by = this.#draw.some<CountedFact>(['state', 'module', 'functionName', 'queue', 'owner'], 0.3)
    const sorted = (counts: readonly RunCount[]): RunCount[] =>
      sortedBy(counts, (count) => by.map((name) => String(count[name] ?? '')))
    const counts = await this.#engineFor({ filter, by }).runs.count(filter, by)
    assertSame(sorted(counts), sorted(this.#model.count(filter, by)))
  }

  async #read(): Promise<void> {
    const [keys, key, names] = [this.#draw.some(runKeys), this.#draw.pick(runKeys), this.#draw.some(partNames)]
    const store = this.#engineFor({ keys, key, names }).runs
    const parts = this.#model.parts(key).filter(({ name }) => names.includes(name))
    assertSame(await Promise.all([store.read(keys), store.parts(key, { names })]), [this.#model.read(keys), parts])
  }

  async #removeExpired(): Promise<void> {
    const expiredByMs = this.#draw.nearMs()
    const removed = await this.#engineFor({ expiredByMs }).runs.removeExpired(expiredByMs, 100)
    assert.equal(removed, this.#model.removeExpired(expiredByMs))
  }

  #stateText(): string {
    const { runs, queues, turns } = this.#model.state
    const shown = 'state module route queue group priority dueMs order isInterrupted keepsSlot isExempt'.split(' ')
    const lines = [...runs.values()].map(({ key, facts }) => `${lineOf(key)} ${JSON.stringify(facts, shown)}`)
    return [...lines, ...[...queues, ...turns].map(lineOf)].join('\n')
  }
}

function lineOf(value: unknown): string {
  return inspect(value, { depth: null, breakLength: Infinity, compact: true })
}
