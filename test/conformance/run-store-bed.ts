/** What the parts of the run store's suite share: one system with two openers, and defaults for runs and offers. */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import type { Engine } from '../../src/platform/engine.ts'
import type { Offer, QueueLimits, RunEntry, RunFacts, RunStore, RunWrite, Scope } from '../../src/platform/run-store.ts'
import { bytes } from './engine-assertions.ts'
import type { Engines } from './engine.ts'

export const hourMs = 3_600_000
export const workerKey = 'worker'

export class RunBed {
  engines!: Engines
  engine!: Engine
  /** Stands for another process. */
  other!: Engine
  /** An hour before the test began. Runs are due since then by default. */
  pastMs = 0
  #tests = 0
  #order = 0
  #end = new AbortController()

  get store(): RunStore {
    return this.engine.runs
  }

  /** The default queue, which no earlier test has used. */
  get queue(): string {
    return `queue-${this.#tests}`
  }

  /** Aborts at the end of the test. */
  get signal(): AbortSignal {
    return this.#end.signal
  }

  async open(engines: Engines): Promise<void> {
    this.engines = engines
    this.engine = await engines.open()
    this.other = await engines.open()
    this.pastMs = this.nowMs() - hourMs
    await this.engine.put(workerKey, bytes(''))
  }

  /** The engines close in turn, since SQLite empties its log only for a connection that it knows to be the last. */
  async reopen(): Promise<void> {
    await this.engine.close()
    await this.other.close()
    await this.open(this.engines)
  }

  async clear(): Promise<void> {
    this.#end.abort()
    this.#end = new AbortController()
    this.#tests++
    this.pastMs = this.nowMs() - hourMs
    const runs = await this.store.find({}, { by: 'key', runsMax: 10_000 })
    await Promise.all(runs.map(({ key, version }) => this.write({ key, ifVersion: version, removes: true })))
  }

  close(): Promise<void> {
    return this.engines[Symbol.asyncDispose]()
  }

  nowMs(): number {
    return Math.floor(this.engines.clock?.wallMs() ?? Date.now())
  }

  /** In real time, the signal ends it early. */
  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return this.engines.clock?.sleep(ms) ?? delay(ms, undefined, { signal }).catch(() => undefined)
  }

  /** By default a ready run, younger than those before it. */
  facts(given: Partial<RunFacts> = {}): RunFacts {
    const { state = 'ready' } = given
    return {
      state,
      module: 'mail',
      functionName: 'send',
      route: '',
      queue: this.queue,
      group: '',
      priority: 0,
      order: this.#order++,
      startedAtMs: this.pastMs,
      atMs: this.pastMs,
      dueMs: state === 'ready' ? this.pastMs : undefined,
      owner: state === 'running' ? 'w0' : undefined,
      ...given,
    }
  }

  creation(key: string, facts?: Partial<RunFacts>): RunWrite {
    return { key, ifVersion: 0, put: { facts: this.facts(facts), input: bytes('input'), details: bytes('details') } }
  }

  offer(given: Partial<Offer> = {}): Offer {
    return {
      ...scopeOf('mail'),
      worker: 'w1',
      whilePresent: workerKey,
      nowMs: this.nowMs(),
      runsMax: 20,
      afterQueue: '',
      others: [],
      label: 'label',
      marked: [],
      ...given,
    }
  }

  /** Asserts that the writes succeed, and returns their version. */
  async write(...runs: readonly RunWrite[]): Promise<number> {
    const { succeeded, version } = await this.engine.transact({ then: [], runs })
    assert(succeeded, `the write of ${runs.map(({ key }) => key).join(', ')} was refused`)
    return version ?? 0
  }

  async isAccepted(...runs: readonly RunWrite[]): Promise<boolean> {
    return (await this.engine.transact({ then: [], runs })).succeeded
  }

  async start(runs: Readonly<Record<string, Partial<RunFacts>>>): Promise<void> {
    await Promise.all(Object.entries(runs).map(([key, facts]) => this.write(this.creation(key, facts))))
  }

  async read(key: string): Promise<RunEntry> {
    const [run] = await this.other.runs.read([key])
    assert(run !== undefined, `the run ${key} is absent`)
    return run
  }

  async change(key: string, facts: Partial<RunFacts>): Promise<number> {
    return this.write(changeOf(await this.read(key), facts))
  }

  limit(limits: QueueLimits): Promise<boolean> {
    return this.store.changeQueue(this.queue, { kind: 'limit', limits })
  }

  /** Returns the claimed keys. It continues a claim that the store has cut short. */
  async claim(given: Partial<Offer> = {}): Promise<string[]> {
    const offer = this.offer(given)
    const keys: string[] = []
    let { afterQueue } = offer
    for (let claims = 0; claims < 200; claims++) {
      const runsMax = offer.runsMax - keys.length
      const { runs, retryInMs } = await this.other.runs.claim({ ...offer, afterQueue, runsMax })
      keys.push(...keysOf(runs))
      if (retryInMs !== 0 || runs.length === runsMax) return keys
      afterQueue = runs.at(-1)?.facts.queue ?? afterQueue
    }
    assert.fail('the store cuts every claim short')
  }
}

export const done: Partial<RunFacts> = {
  state: 'done',
  owner: undefined,
  dueMs: undefined,
  keepsSlot: undefined,
  lender: undefined,
}

export function scopeOf(module: string): Scope {
  return { module, queues: { except: [] }, routes: { except: [] } }
}

export function changeOf(run: RunEntry, facts: Partial<RunFacts>): RunWrite {
  return { key: run.key, ifVersion: run.version, put: { facts: { ...run.facts, ...facts }, details: run.details } }
}

export function keysOf(items: readonly { readonly key: string }[]): string[] {
  return items.map(({ key }) => key)
}

/** Deep equality in which an undefined field equals a missing one, and a Buffer equals a Uint8Array. */
export function assertSame(actual: unknown, expected: unknown): void {
  assert.deepEqual(plain(actual), plain(expected))
}

function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return `bytes ${Buffer.from(value).toString('latin1')}`
  if (Array.isArray(value)) return value.map(plain)
  if (typeof value !== 'object' || value === null) return value
  const fields = Object.entries(value).filter(([, field]) => field !== undefined)
  return Object.fromEntries(fields.map(([name, field]) => [name, plain(field)]))
}
