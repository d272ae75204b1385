/** The engine of the simulator passes the conformance suite, in a virtual time that runs as fast as it can. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { TestClient, TestTime } from '../../src/simulator/engine/fixtures/test-time.ts'
import { VirtualEngineStore } from '../../src/simulator/engine/virtual-engine-store.ts'
import type { Engine } from '../../src/platform/engine.ts'
import { slow } from '../support/effort.ts'
import { engineConformance, type Engines } from './engine.ts'
import { runStoreConformance } from './run-store.ts'

let systems = 0

async function makeEngines(isRemote: boolean): Promise<Engines> {
  const seed = ++systems
  const time = new TestTime(seed, { drivesItself: true })
  time.nowMs = Date.UTC(2030, 0)
  const store = new VirtualEngineStore({ time, seed, isRemote })
  const opened: Engine[] = []
  return {
    isConsecutive: !isRemote,
    clock: { wallMs: () => time.nowMs, sleep: (ms) => new Promise((resolve) => void time.after(ms, resolve)) },
    async open() {
      const engine = store.connect(new TestClient(`m${opened.length + 1}`, time))
      opened.push(engine)
      return engine
    },
    async compact() {
      store.compact()
    },
    async [Symbol.asyncDispose]() {
      await Promise.all(opened.map((engine) => engine.close()))
    },
  }
}

engineConformance('virtual', () => makeEngines(false))
runStoreConformance('virtual', () => makeEngines(false))

describe('in a world with hosts', slow, () => {
  engineConformance('virtual', () => makeEngines(true))
  runStoreConformance('virtual', () => makeEngines(true))

  it('writes that wait together share revisions', async () => {
    await using engines = await makeEngines(true)
    const engine = await engines.open()
    const writes = Array.from({ length: 100 }, (_, index) => engine.put(`key/${index}`, new Uint8Array(0)))
    assert(new Set(await Promise.all(writes)).size < 10)
  })
})
