/** The decisions of a queue, against a model that keeps every row. The window is tiny, so that all its bounds are met. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { notQuick } from '../../../../test/support/effort.ts'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { revision } from '../../../base/identifiers.ts'
import { compareCodePoints } from '../../../base/text.ts'
import type { Priority } from '../../../kernel/service.ts'
import type { Change, Entry, WatchBatch } from '../../../platform/engine.ts'
import { encodeRow } from '../../../store/rows.ts'
import { type IndexedRun, jobKeyOf } from '../runs/state/queue-rows.ts'
import type { QueueOptions } from '../types.ts'
import { QueueState } from './queue-state.ts'
import { nextStartAtMs, onOtherClock, type Starts, startsLeft, withStarts } from './rate.ts'
import { runOfJobKey, settingKeyOf } from './rows.ts'

const bounds = { groupsMax: 4, jobsShared: 8, groupJobsMin: 2, groupJobsMax: 4 }

interface Job {
  readonly module: string
  readonly group: string
  readonly priority: Priority
  readonly sinceMs: number
}

class Model {
  readonly state = new QueueState('q', revision(1), bounds)
  readonly ready = new Map<string, Job & Entry>()
  /** Each is alone in a batch, whose mark is made of its key. */
  readonly out = new Map<string, Job>()
  readonly #unseen: WatchBatch[] = []
  #revision = revision(1)

  constructor(limits: QueueOptions) {
    this.#write(put(settingKeyOf('q', 'limits'), encodeRow(limits)))
  }

  add(group: string, { module = 'm', priority = 1, sinceMs = 0 }: Partial<Job> = {}): void {
    const job = { queue: 'q', group, priority, order: this.#revision }
    const row = put(jobKeyOf('k', { module, job, state: { kind: 'ready', sinceMs } }) ?? '')
    this.#write(row)
    this.ready.set(row.key, {
      ...row,
      module,
      group,
      priority,
      sinceMs,
      revision: this.#revision,
      createdRevision: this.#revision,
    })
  }

  end(key: string): void {
    this.ready.delete(key)
    this.out.delete(key)
    this.#write({ kind: 'delete', key })
  }

  giveBack(key: string): void {
    this.out.delete(key)
    this.state.endBatch(`batch ${key}`)
  }

  catchUp(): void {
    for (const batch of this.#unseen.splice(0)) this.state.onChanges(batch)
  }

  take(): (Job & Entry) | undefined {
    for (
      let next;
      (next = this.state.next(
        (module) => module !== 'absent',
        () => (this.state.freeSlots > 0 ? 'start' : 'wait'),
      ));
    ) {
      if (next.kind === 'wait') break
      if (next.kind === 'job') {
        const { key } = next.job
        assert.ok(!this.out.has(key), 'a job is in one batch')
        this.state.hold(`batch ${key}`, [next.job])
        const job = this.ready.get(key)
        if (job?.revision !== next.job.revision) {
          this.state.endBatch(`batch ${key}`)
          break
        }
        this.out.set(key, job)
        return job
      }
      assert.ok(next.kind === 'reads')
      for (const read of next.reads) {
        const rows = [...this.ready.values()]
          .filter(({ key }) => key.startsWith(read.prefix) && compareCodePoints(key, read.after) > 0)
          .sort((left, right) => compareCodePoints(left.key, right.key))
        this.state.onListing(read, { entries: rows.slice(0, read.entriesMax), more: rows.length > read.entriesMax })
      }
    }
    return undefined
  }

  /** Runs one job after another, and returns them. */
  drain(): Job[] {
    const jobs: Job[] = []
    for (;;) {
      this.catchUp()
      const job = this.take()
      if (job === undefined) return jobs
      assert.ok(this.state.jobsInMemory <= 2 * bounds.groupsMax * bounds.groupJobsMax)
      jobs.push(job)
      this.end(job.key)
    }
  }

  #write(change: Change): void {
    this.#revision = revision(this.#revision + 1)
    this.#unseen.push({ revision: this.#revision, changes: [change] })
  }
}

const put = (key: string, value: Uint8Array = new Uint8Array(0)) =>
  ({ kind: 'put', key, value, lease: undefined }) as const
const limit = fc.option(fc.integer({ min: 1, max: 6 }), { nil: undefined })
const action = fc.record({
  kind: fc.constantFrom('add', 'add', 'add', 'take', 'take', 'take late', 'end', 'cancel', 'give back'),
  group: fc.constantFrom('', 'a', 'a', 'a', 'a/', 'a"', '\\', 'b', '\uffff', '😀'),
  module: fc.constantFrom('m', 'm', 'm', 'm', 'm/"n', 'absent'),
  priority: fc.constantFrom(0, 1, 1, 1, 1, 3),
  sinceMs: fc.nat(3),
  which: fc.nat(),
})

it('a queue keeps its limits and its order, and starts a job whenever one may start', notQuick, () => {
  fc.assert(
    fc.property(limit, limit, fc.array(action, { maxLength: 200, size: 'max' }), (concurrency, perGroup, actions) => {
      const model = new Model({ concurrency, perGroup })
      const take = (isInformed: boolean): boolean => {
        if (isInformed) model.catchUp()
        const out = [...model.out.values()]
        const allowed = [...model.ready.values()].filter(
          ({ key, module, group }) =>
            !model.out.has(key) &&
            module !== 'absent' &&
            out.length < (concurrency ?? Infinity) &&
            (group === '' || out.filter((job) => job.group === group).length < (perGroup ?? Infinity)),
        )
        const job = model.take()
        assert.ok(job === undefined ? !isInformed || allowed.length === 0 : allowed.includes(job))
        if (job === undefined || !isInformed) return false
        for (const other of allowed) {
          assert.ok(other.priority >= job.priority)
          if (other.priority === job.priority && other.group === job.group && other.module === job.module)
            assert.ok((other.sinceMs - job.sinceMs || other.revision - job.revision) >= 0)
        }
        return true
      }
      for (const { kind, which, ...job } of actions) {
        const keys = [...(kind === 'cancel' ? model.ready : model.out).keys()]
        const key = keys[which % keys.length]
        if (kind === 'add') model.add(job.group, job)
        else if (kind === 'take' || kind === 'take late') take(kind === 'take')
        else if (key !== undefined) model[kind === 'give back' ? 'giveBack' : 'end'](key)
      }
      do for (const key of model.out.keys()) model.end(key)
      while (take(true))
      assert.equal(model.state.jobsInMemory, 0)
    }),
    { numRuns: 60 },
  )
})

it('groups are served round-robin in bounded memory, also if there are more than the window holds', () => {
  fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 25 }), { maxLength: 16, size: 'max' }), (sizes) => {
      const model = new Model({})
      for (const [group, size] of sizes.entries()) for (let n = 0; n < size; n++) model.add(String(group))
      const jobs = model.drain()
      assert.equal(model.ready.size, 0)
      const gapMax = sizes.length < bounds.groupsMax ? sizes.length : 2 * bounds.groupJobsMin * sizes.length
      const last = new Map<string, number>()
      for (const [index, { group }] of jobs.entries()) {
        assert.ok(index - (last.get(group) ?? -1) <= gapMax, `group ${group} waited too long`)
        last.set(group, index)
      }
    }),
    { numRuns: 20 },
  )
})

it('a group is served although groups with later names arrive faster than they are served', () => {
  const model = new Model({})
  let name = 1_000
  for (let n = 0; n < 10; n++) model.add(`b${name++}`)
  for (let n = 0; n < 6; n++) model.add('a')
  for (let round = 0; round < 100; round++) {
    for (let n = 0; n < 2; n++) model.add(`b${name++}`)
    model.catchUp()
    model.end(model.take()?.key ?? assert.fail('no job was started'))
  }
  assert.ok([...model.ready.values()].every(({ group }) => group !== 'a'))
  model.drain()
  assert.equal(model.ready.size, 0)
})

it('the jobs of a group keep their order across modules', () => {
  const model = new Model({ perGroup: 1 })
  for (const module of 'mmmmmnmnnm') model.add('a', { module })
  assert.equal(
    model
      .drain()
      .map(({ module }) => module)
      .join(''),
    'mmmmmnmnnm',
  )
})

it('the key of a run is read back from its index row, whatever its group and module', () => {
  const text = fc.string({ unit: fc.constantFrom('/', '"', '\\', 'a', '\n', '😀') })
  const states = fc.constantFrom<IndexedRun['state']>(
    { kind: 'ready', sinceMs: 5 },
    { kind: 'running' },
    { kind: 'waiting', wakeAtMs: undefined },
    { kind: 'stopped', atMs: 1 },
  )
  fc.assert(
    fc.property(
      text,
      text,
      text,
      states,
      (key, module, group, state) =>
        runOfJobKey(jobKeyOf(key, { module, state, job: { queue: 'q', group, priority: 1, order: 0 } }) ?? '') === key,
    ),
  )
})

it('no period has more starts than the rate, and none is refused that a slightly longer period would allow', () => {
  const stepLists = fc.array(fc.tuple(fc.nat(40), fc.nat(5)), { maxLength: 100, size: 'max' })
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 100 }), stepLists, (calls, steps) => {
      const rate = { calls, perMs: 640 }
      const times: number[] = []
      let starts: Starts = []
      let nowMs = 0
      const within = (ms: number): number => times.filter((atMs) => atMs + ms > nowMs).length
      for (const [gapMs, wanted] of steps) {
        nowMs += gapMs
        const left = startsLeft(starts, rate, nowMs)
        assert.ok(left <= calls - within(640) && left >= calls - within(650))
        if (left === 0) assert.ok(startsLeft(starts, rate, nextStartAtMs(starts, rate, nowMs)) > 0)
        const count = Math.min(left, wanted)
        starts = withStarts(starts, rate, nowMs, count)
        for (let n = 0; n < count; n++) times.push(nowMs)
      }
    }),
    { numRuns: 40 },
  )
})

it('a clock that was set back a day costs a rate one period', () => {
  const starts = onOtherClock([[86_400_000, 1]], 0, 50)
  assert.equal(nextStartAtMs(starts, { calls: 1, perMs: 1_000 }, 50), 1_050)
})
