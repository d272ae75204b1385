/** The rules of `Offer` as examples. Those of the table are also put to the model, so that they check it too. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  claimedPartBytesMax,
  claimedPartsMax,
  type Offer,
  type PartWrite,
  type QueueLimits,
  type RunFacts,
} from '../../src/platform/run-store.ts'
import { assertSame, hourMs, keysOf, type RunBed, scopeOf } from './run-store-bed.ts'
import { RunStoreModel } from './run-store-model.ts'

interface Example {
  readonly limits?: QueueLimits
  /** From the oldest to the youngest. */
  readonly runs: Readonly<Record<string, Partial<RunFacts>>>
  readonly offer?: Partial<Offer>
  readonly claims: readonly string[]
}

const [ann, bob] = [{ group: 'ann' }, { group: 'bob' }]
const running = { state: 'running' } as const
const interrupted = { isInterrupted: true } as const
const backingOff = { state: 'waiting', dueMs: Number.MAX_SAFE_INTEGER, isInterrupted: true } as const
const keeping = { state: 'waiting', keepsSlot: true } as const
const video = { module: 'video' }
const besideVideo = (slots: number): Partial<Offer> => ({ others: [{ ...scopeOf('video'), slots }] })

const examples: Readonly<Record<string, Example>> = {
  'priority comes first, then the turn of the group, then age': {
    runs: { low: { priority: 1 }, ann1: ann, ann2: ann, none1: {}, none2: {}, bob1: bob },
    claims: ['ann1', 'none1', 'bob1', 'ann2', 'none2', 'low'],
  },
  'queues give one run each in turn': {
    runs: { a1: { queue: 'a' }, a2: { queue: 'a' }, b1: { queue: 'b' }, b2: { queue: 'b' }, none: { queue: '' } },
    offer: { afterQueue: 'a' },
    claims: ['b1', 'none', 'a1', 'b2', 'a2'],
  },
  'a full group is passed over, and runs without a group have no limit for groups': {
    limits: { concurrency: 4, perGroup: 1 },
    runs: { ann1: { ...ann, ...running }, ann2: ann, bob1: bob, bob2: bob, a: {}, b: {}, c: {} },
    claims: ['bob1', 'a', 'b'],
  },
  'rates limit the queue and each group': {
    limits: { rate: { calls: 3, perMs: hourMs }, ratePerGroup: { calls: 1, perMs: hourMs } },
    runs: { ann1: ann, ann2: ann, a: {}, b: {}, c: {} },
    claims: ['ann1', 'a', 'b'],
  },
  'interrupted runs go first, within the concurrency': {
    limits: { concurrency: 2 },
    runs: { urgent: {}, a: { ...interrupted, priority: 9 }, b: { ...interrupted, priority: 5 }, c: running },
    claims: ['b'],
  },
  'an interrupted run without a worker keeps its place in its group, but not in its queue': {
    limits: { concurrency: 1, perGroup: 1 },
    runs: { ann1: { ...ann, ...video, ...interrupted }, ann2: ann, bob1: bob },
    claims: ['bob1'],
  },
  'an interrupted run of another worker takes one place': {
    limits: { concurrency: 2 },
    runs: { a: {}, b: {}, theirs: { ...video, ...interrupted } },
    offer: besideVideo(5),
    claims: ['a'],
  },
  'a run that backs off fills a limit of 1, and no greater one': {
    limits: { concurrency: 2, perGroup: 1 },
    runs: { ann1: { ...ann, ...backingOff }, ann2: ann, bob1: bob, a: {}, b: {} },
    claims: ['bob1', 'a'],
  },
  'a run that backs off holds up a queue that runs one at a time': {
    limits: { concurrency: 1 },
    runs: { a: backingOff, b: {} },
    claims: [],
  },
  'a run that backs off without a worker keeps its place in its group, but not in its queue': {
    limits: { concurrency: 1, perGroup: 1 },
    runs: { ann1: { ...ann, ...video, ...backingOff }, ann2: ann, bob1: bob },
    claims: ['bob1'],
  },
  'a kept slot is used by its borrowers, and by no run for its key': {
    limits: { concurrency: 1, keepSlot: true },
    runs: { a: keeping, 'a/1': {}, other: { lender: 'a/1' }, first: { lender: 'a' }, second: { lender: 'a' } },
    claims: ['first'],
  },
  'a slot is only kept while the queue has keepSlot': {
    limits: { concurrency: 1 },
    runs: { a: keeping, b: {}, child: { lender: 'a' } },
    claims: ['b'],
  },
  'an exempt run neither obeys limits nor counts for them': {
    limits: { concurrency: 1 },
    runs: { a: { ...running, isExempt: true }, b: {}, c: {}, d: { isExempt: true } },
    claims: ['b', 'd'],
  },
  'runs without a worker take no place': {
    limits: { concurrency: 1, perGroup: 1 },
    runs: { a: { ...ann, ...video }, b: { ...ann, route: 'pinned' }, c: ann },
    offer: { routes: { only: [''] } },
    claims: ['c'],
  },
  'the order of a group holds across works, even if the other work is busy': {
    limits: { perGroup: 1 },
    runs: {
      busy: { ...video, ...running },
      ann1: { ...ann, ...video },
      ann2: ann,
      bob1: bob,
      bob2: { ...bob, ...video },
    },
    offer: besideVideo(1),
    claims: ['bob1'],
  },
  'another work takes as many places as it has free slots': {
    limits: { concurrency: 3 },
    runs: { busy: { ...video, ...running, queue: '' }, v1: video, v2: video, v3: video, a: {}, b: {} },
    offer: besideVideo(3),
    claims: ['a'],
  },
  'a work that is busy in other queues takes one place': {
    limits: { concurrency: 2 },
    runs: { busy: { ...video, ...running, queue: '' }, v1: video, v2: video, a: {}, b: {} },
    offer: besideVideo(1),
    claims: ['a'],
  },
  'a run that is pinned to a busy worker takes no place': {
    limits: { concurrency: 1 },
    runs: { busy: { ...video, ...running, queue: '' }, pinned: { ...video, route: 'old' }, a: {} },
    offer: { others: [{ ...scopeOf('video'), routes: { only: ['old'] }, slots: 1, workers: ['w0'] }] },
    claims: ['a'],
  },
  'a run that other workers could also take is claimed': {
    limits: { concurrency: 1 },
    runs: { a: {}, b: {} },
    offer: { others: [{ ...scopeOf('mail'), slots: 5 }] },
    claims: ['a'],
  },
}

export function describeClaims(bed: RunBed): void {
  describe('claims', () => {
    for (const [name, { limits = {}, runs, offer, claims }] of Object.entries(examples))
      it(name, async () => {
        const writes = Object.entries(runs).map(([key, facts]) => bed.creation(key, facts))
        const model = new RunStoreModel(bed.nowMs())
        model.changeQueue(bed.queue, { kind: 'limit', limits })
        for (const write of writes) model.write(write, 1)
        assert.deepEqual(model.preview(bed.offer(offer)), claims, 'the model is wrong')
        await bed.limit(limits)
        await bed.write(...writes)
        assert.deepEqual(await bed.claim(offer), claims)
      })

    it('a claim ahead takes runs until it comes to a queue with any limit', async () => {
      const open = `${bed.queue}-open`
      await bed.start({ limited: {}, first: { queue: open }, second: { queue: open } })
      const claimAhead = async (given: Partial<Offer>) => {
        const { runs, hasMetLimits } = await bed.store.claim(bed.offer({ isAhead: true, ...given }))
        return [keysOf(runs), hasMetLimits]
      }
      const rate = { calls: 9, perMs: hourMs }
      for (const limits of [
        { concurrency: 9 },
        { perGroup: 9 },
        { rate },
        { ratePerGroup: rate },
        { keepSlot: true },
      ]) {
        await bed.limit(limits)
        assert.deepEqual(await claimAhead({}), [[], true])
      }
      await bed.limit({})
      await bed.store.changeQueue(bed.queue, { kind: 'limit-group', group: 'ann', limits: { concurrency: 9 } })
      assert.deepEqual(await claimAhead({ afterQueue: bed.queue, runsMax: 2 }), [['first'], true])
      assert.deepEqual(await claimAhead({ queues: { only: [open] } }), [['second'], undefined])
      assert.deepEqual(await bed.claim(), ['limited'])
    })

    it('a full claim is exhausted if its worker has more room, and no run of any queue is due', async () => {
      const dueMs = bed.nowMs() + hourMs
      const claimOne = (hasMoreRoom = true) => bed.store.claim(bed.offer({ runsMax: 1, hasMoreRoom }))
      await bed.start({ a: {}, b: { queue: '' }, later: { state: 'waiting', dueMs }, theirs: { module: 'video' } })
      assert.equal((await claimOne()).isExhausted, undefined)
      const { runs, isExhausted, retryInMs = Infinity } = await claimOne()
      assert.deepEqual(
        [runs.length, isExhausted, retryInMs <= hourMs + 1],
        [1, bed.engines.findsExhausted, isExhausted === true],
      )
      assert.equal((await claimOne()).isExhausted, undefined)
      await bed.start({ c: {} })
      assert.equal((await claimOne(false)).isExhausted, undefined)
    })

    it('the label of a claim lasts until the next put', async () => {
      await bed.start({ a: {} })
      await bed.claim({ label: 'release 2', marked: ['send'] })
      await bed.write({ key: 'a', parts: [{ name: 'bell', value: new Uint8Array(0) }] })
      assertSame((await bed.read('a')).claim, { label: 'release 2', isMarked: true })
      await bed.change('a', {})
      assert.equal((await bed.read('a')).claim, undefined)
    })

    it('a claim returns all parts of a run, or none if they are too many or too large', async () => {
      const partsOf = (length: number, sizeBytes: number): PartWrite[] =>
        Array.from({ length }, (_, index) => ({ name: `inbox/${index}`, value: new Uint8Array(sizeBytes) }))
      const all = [[], partsOf(claimedPartsMax, 1), partsOf(claimedPartsMax + 1, 1), partsOf(2, claimedPartBytesMax)]
      await bed.write(...all.map((parts, index) => ({ ...bed.creation(`run-${index}`), parts })))
      const { runs } = await bed.store.claim(bed.offer())
      const lengths = runs.map(({ parts }) => parts?.length)
      assert.deepEqual(lengths, [0, claimedPartsMax, undefined, undefined])
    })

    it('a worker whose lease has ended claims nothing', async () => {
      await bed.start({ a: {}, b: {} })
      const lease = await bed.engine.grantLease({ ttlMs: 60_000 })
      await bed.engine.put('leased', new Uint8Array(0), { lease: lease.id })
      assert.deepEqual(await bed.claim({ whilePresent: 'leased', runsMax: 1 }), ['a'])
      await lease.revoke()
      assert.deepEqual(await bed.claim({ whilePresent: 'leased' }), [])
    })

    it('a run is found behind many that cannot begin', async () => {
      await bed.limit({ perGroup: 1 })
      for (const [name, facts] of Object.entries({ ann, video, pinned: { route: 'pinned' } }))
        await bed.write(...Array.from({ length: 40 }, (_, index) => bed.creation(`${name}-${index}`, facts)))
      await bed.start({ last: { priority: 255 } })
      assert.deepEqual(await bed.claim({ runsMax: 2, routes: { except: ['pinned'] } }), ['ann-0', 'last'])
    })

    const claimAt = async (nowMs: number): Promise<object> => {
      const { runs, retryInMs } = await bed.store.claim(bed.offer({ nowMs }))
      return { runs, retryInMs }
    }

    it('a delayed run takes its place the moment it is due', async () => {
      const nowMs = bed.nowMs()
      assertSame(await claimAt(nowMs), { runs: [] })
      await bed.start({ delayed: { state: 'waiting', dueMs: nowMs + hourMs } })
      assertSame(await claimAt(nowMs), { runs: [], retryInMs: hourMs })
      await bed.start({ low: { priority: 1 } })
      assert.deepEqual(await bed.claim({ nowMs: nowMs + hourMs }), ['delayed', 'low'])
    })

    it('a pause and a hold are independent, and a claim says when they end', async () => {
      const nowMs = bed.nowMs()
      await bed.start({ a: {} })
      await bed.store.changeQueue(bed.queue, { kind: 'pause', untilMs: nowMs + hourMs })
      await bed.store.changeQueue(bed.queue, { kind: 'pause', untilMs: nowMs + 1 })
      await bed.store.changeQueue(bed.queue, { kind: 'hold', untilMs: 0 })
      assertSame(await claimAt(nowMs), { runs: [], retryInMs: hourMs })
      await bed.store.changeQueue(bed.queue, { kind: 'hold', untilMs: nowMs + 2 * hourMs })
      await bed.store.changeQueue(bed.queue, { kind: 'resume' })
      assertSame(await claimAt(nowMs), { runs: [], retryInMs: 2 * hourMs })
      await bed.store.changeQueue(bed.queue, { kind: 'hold', untilMs: 0 })
      assert.deepEqual(await bed.claim(), ['a'])
    })

    it('forgets the starts of the groups that an erasure names, and of no others', async () => {
      await bed.limit({ ratePerGroup: { calls: 1, perMs: hourMs } })
      for (const group of ['ann', 'bob'])
        await bed.store.changeQueue(bed.queue, { kind: 'restore-starts', group, starts: [[bed.nowMs(), 1]] })
      await bed.store.changeQueue(bed.queue, { kind: 'forget-runs', keys: ['gone'], groups: ['ann', 'never'] })
      await bed.start({ a: ann, b: { group: 'bob' } })
      assert.deepEqual(await bed.claim(), ['a'])
    })

    for (const [limit, group] of [['rate'], ['ratePerGroup', 'ann']] as const) {
      it(`a ${limit} counts the claims of its last period, and a claim says when it allows another`, async () => {
        const nowMs = bed.nowMs()
        const limits = { [limit]: { calls: 3, perMs: 4 * hourMs } }
        const starts = [5, 3].map((hours) => [nowMs - hours * hourMs, 2] as const)
        await bed.limit(limits)
        await bed.store.changeQueue(bed.queue, { kind: 'restore-starts', group, starts })
        await bed.start({ a: ann, b: ann })
        const { runs, retryInMs = 0 } = await bed.store.claim(bed.offer())
        assert.deepEqual([keysOf(runs), Math.round(retryInMs / hourMs)], [['a'], 1])
        await bed.limit(limits)
        assert.deepEqual(await bed.claim(), [], 'the same limits again have reset the rate')
      })

      it(`a ${limit} with starts from before the clock was set back holds runs for one period`, async () => {
        const starts = [24, 25].map((hours) => [bed.nowMs() + hours * hourMs, 1] as const)
        await bed.limit({ [limit]: { calls: 2, perMs: hourMs } })
        await bed.store.changeQueue(bed.queue, { kind: 'restore-starts', group, starts })
        await bed.start({ a: ann })
        assert.deepEqual(await bed.claim(), [])
        const { retryInMs = 0 } = await bed.store.claim(bed.offer())
        assert.equal(Math.round(retryInMs / hourMs), 1)
        await bed.limit({ [limit]: { calls: 2, perMs: 1 } })
        await bed.sleep(5)
        assert.deepEqual(await bed.claim(), ['a'])
      })
    }
  })
}
