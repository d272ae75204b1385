/** What is special to the run store on ordered keys: its requests, its races and its damaged rows. It runs in virtual time. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { chunksOf } from '../../src/base/chunks.ts'
import { KeyedRunStore } from '../../src/run-store/keyed-runs/keyed-run-store.ts'
import { keyedRunsPrefix, prefixes } from '../../src/run-store/keyed-runs/run-key-layout.ts'
import type { RunFacts } from '../../src/platform/run-store.ts'
import { TestClient, TestTime } from '../../src/simulator/engine/fixtures/test-time.ts'
import { VirtualEngineStore } from '../../src/simulator/engine/virtual-engine-store.ts'
import type { VirtualEngine } from '../../src/simulator/engine/virtual-engine.ts'
import { changeOf, done, hourMs, keysOf, RunBed } from '../conformance/run-store-bed.ts'
import { slow } from '../support/effort.ts'

const value = new Uint8Array(1)

class VirtualBed extends RunBed {
  declare engine: VirtualEngine
  declare other: VirtualEngine
  readonly #time = new TestTime(1, { drivesItself: true })
  readonly #server = new VirtualEngineStore({ time: this.#time, seed: 1, isRemote: true })

  static async opened(): Promise<VirtualBed> {
    const bed = new VirtualBed()
    await bed.open({
      clock: {
        wallMs: () => bed.#time.nowMs,
        sleep: (ms) => new Promise((resolve) => void bed.#time.after(ms, resolve)),
      },
      isConsecutive: false,
      open: async () => bed.#server.connect(new TestClient('member', bed.#time)),
      compact: async () => bed.#server.compact(),
      [Symbol.asyncDispose]: async () => undefined,
    })
    return bed
  }

  /** A store whose writes take longer to arrive, or whose wall clock is ahead. */
  storeWith({ delayMs = 0, aheadMs = 0 }): KeyedRunStore {
    const client = new TestClient('remote', this.#time)
    const engine = this.#server.connect(client)
    return new KeyedRunStore({
      clock: { ...client.clock, wallMs: () => this.nowMs() + aheadMs },
      background: engine.background,
      checkOpen: () => undefined,
      read: (keys) => Promise.all(keys.map((key) => engine.get(key))),
      list: (prefix, options) => engine.list(prefix, options),
      watch: (prefix, options) => engine.watch(prefix, options),
      commit: (checked) => this.sleep(delayMs).then(() => engine.runs.writes.commit(checked)),
    })
  }

  async startMany(count: number, facts: Partial<RunFacts> = {}): Promise<string[]> {
    const keys = Array.from({ length: count }, (_, index) => `job-${index}`)
    for (const some of chunksOf(keys, 50)) await this.write(...some.map((key) => this.creation(key, facts)))
    return keys
  }
}

describe('the run store on ordered keys', () => {
  it('a start, a step and an end are one request each, a claim is two, and waiting is none', async () => {
    const bed = await VirtualBed.opened()
    const offer = bed.offer()
    await bed.store.claim(offer)
    const { traffic } = bed.engine.connection
    traffic.requests = 0
    const waiting = bed.store.until({ kind: 'work', offer }, bed.signal)
    await bed.sleep(hourMs)
    await Promise.all([bed.start({ a: {} }), waiting])
    const [run] = (await bed.store.claim(offer)).runs
    assert(run !== undefined)
    const ifVersion = await bed.write({ ...changeOf(run, {}), parts: [{ name: 'journal/00000000', value }] })
    await bed.write({ ...changeOf(run, done), ifVersion })
    assert.equal(traffic.requests, 5)
  })

  for (const isFollowed of [false, true])
    it(
      `a long line that grew ${isFollowed ? 'after' : 'before'} the first claim is read in parts, and in order`,
      isFollowed ? slow : {},
      async () => {
        const bed = await VirtualBed.opened()
        if (isFollowed) await bed.claim()
        const keys = await bed.startMany(1_000)
        const { traffic } = bed.other.connection
        traffic.rows = 0
        const claimed = await bed.claim({ runsMax: 1 })
        assert(traffic.rows < 600, `the first claim read ${traffic.rows} rows`)
        for (let claims = 0; claims < 8; claims++) claimed.push(...(await bed.claim({ runsMax: 128 })))
        assert.deepEqual(claimed, keys)
        assert(traffic.rows < 4 * keys.length, `all claims read ${traffic.rows} rows`)
      },
    )

  it("a child at the end of a long line gets its parent's slot", async () => {
    const bed = await VirtualBed.opened()
    await bed.limit({ concurrency: 1, keepSlot: true })
    await bed.startMany(600)
    await bed.start({ parent: { state: 'waiting', keepsSlot: true }, child: { lender: 'parent' } })
    assert.deepEqual(await bed.claim(), ['child'])
  })

  it('a far worker gets a run with each claim, although a near one claims all the time', async () => {
    const bed = await VirtualBed.opened()
    await bed.limit({ concurrency: 1_000 })
    await bed.startMany(300)
    const far = bed.storeWith({ delayMs: 20 })
    const stop = new AbortController()
    const claimNear = async (): Promise<void> => {
      while (!stop.signal.aborted) assert.equal((await bed.claim({ runsMax: 1 })).length, 1)
    }
    const claimFar = async (): Promise<void> => {
      for (let claims = 0; claims < 5; claims++)
        assert.equal((await far.claim(bed.offer({ worker: 'far', runsMax: 1 }))).runs.length, 1)
    }
    await Promise.all([claimNear(), claimFar().finally(() => stop.abort())])
  })

  it('a worker whose clock is ahead counts the claims that it has seen', async () => {
    const bed = await VirtualBed.opened()
    await bed.limit({ rate: { calls: 1, perMs: 60_000 } })
    const ahead = bed.storeWith({ aheadMs: hourMs })
    const offer = bed.offer({ worker: 'ahead', nowMs: bed.nowMs() + hourMs })
    await ahead.claim(offer)
    await bed.startMany(2)
    assert.deepEqual(await bed.claim(), ['job-0'])
    assert.deepEqual((await ahead.claim(offer)).runs, [])
  })

  it('a damaged run holds up no other, and can be removed', async () => {
    const bed = await VirtualBed.opened()
    await bed.limit({ concurrency: 1 })
    await bed.start({ a: { isInterrupted: true }, b: {}, c: {} })
    for (const key of ['a', 'b']) await bed.engine.put(prefixes.run + key, value)
    assert.deepEqual(await bed.claim(), ['c'])
    const { facts, version } = await bed.read('a')
    assert.equal(facts.flag, 'unreadable')
    await bed.write({ key: 'a', ifVersion: version, removes: true })
    assert.deepEqual(keysOf(await bed.store.find({}, { by: 'key', runsMax: 10 })), ['b', 'c'])
  })

  it('removed runs leave no parts, turns or counted starts', async () => {
    const bed = await VirtualBed.opened()
    await bed.limit({ ratePerGroup: { calls: 1, perMs: 1_000 } })
    await bed.claim()
    const rows = async (): Promise<string[]> => keysOf((await bed.engine.list(keyedRunsPrefix)).entries)
    const before = await rows()
    const keys = await bed.startMany(2, { group: 'ann', tags: ['a'], deadlineMs: hourMs, pin: 'v1' })
    await bed.claim()
    const parts = Array.from({ length: 2_000 }, (_, index) => ({ name: `inbox/${index}`, value }))
    for (const some of chunksOf(parts, 100)) await bed.write({ key: 'job-0', parts: some })
    for (const key of keys) await bed.change(key, { ...done, expiresMs: 1 })
    assert.equal(await bed.store.removeExpired(1, 10), 2)
    await bed.write({ key: 'job-0', parts: [{ name: 'inbox/0' }] })
    await bed.sleep(hourMs)
    await bed.claim()
    await bed.sleep(hourMs)
    assert.deepEqual(await rows(), before)
  })
})
