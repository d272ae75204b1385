/** A program that keeps ending its daemons is stopped, and no other. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../test/support/effort.ts'
import { runProblems } from '../../admin/problems/work-problems.ts'
import type { VirtualProcess } from '../../scenarios/pool/virtual-daemon.ts'
import { markDrained } from '../../core/members/drained-hosts.ts'
import { type DetachOptions, resubmit } from './client.ts'
import { SimulatedPool } from './fixtures/simulated-pool.ts'

const verdict = /daemon was lost soon after its start, 4 times in a row/
const restartMs = 2_000
const oneCore = { cores: 1 }

/** `crasher` ends its daemon, which a service manager then restarts. Every other program runs until it is stopped. */
class Crashes {
  pool!: SimulatedPool
  count = 0
  isFixed = false
  readonly starts: VirtualProcess[] = []

  play(daemonCount: number, play: (pool: SimulatedPool) => Promise<void>): Promise<void> {
    return SimulatedPool.play(
      daemonCount,
      (process) => this.#execute(process),
      (pool) => play((this.pool = pool)),
    )
  }

  async crash(member: string): Promise<void> {
    const { world } = this.pool
    world.crash(member)
    await world.sleep(restartMs)
    await world.restart(member)
  }

  /** Resolves to the daemon of a start of `name` that has not been seen before. */
  async nextStart(name: string): Promise<string> {
    const isIt = ({ run }: VirtualProcess): boolean => run.key === name
    await this.pool.world.until(() => this.starts.some(isIt), { withinMs: 120_000, what: `${name} starts` })
    return this.starts.splice(this.starts.findIndex(isIt), 1)[0]?.system.name ?? ''
  }

  async #execute(process: VirtualProcess): Promise<void> {
    const { file, options } = process.program
    this.starts.push(process)
    if (file !== 'crasher') return await process.compute(Infinity)
    await process.compute(1_000)
    if (this.isFixed || options.env?.['CARDUMEN_ITEM'] === '2') return
    if (options.env?.['CARDUMEN_RANK'] === '0') return await process.compute(Infinity)
    this.count++
    const member = process.system.name
    this.pool.world.inject({ kind: 'crash', how: 'process', member, atMs: 0, untilMs: restartMs })
    await process.compute(Infinity)
  }
}

describe('a program that ends its daemon at every start', notQuick, () => {
  const gang = { parts: [{ file: 'crasher', ranks: 2, args: [] }], perHost: 1 }
  const kinds: Record<string, Partial<DetachOptions>> = {
    alone: { retries: 3 },
    'with a reservation': { needs: oneCore },
    'as an item of a sweep': { items: 2 },
    'as a rank of a gang': { needs: oneCore, gang },
  }
  for (const [kind, options] of Object.entries(kinds))
    it(`is stopped and reported ${kind}, and a retry continues it`, () => {
      const crashes = new Crashes()
      return crashes.play(3, async (pool) => {
        await pool.submit('crasher', options)
        const name = options.items === undefined ? 'crasher' : 'crasher/1'
        await pool.reach(name, 'failed', verdict)
        assert.equal(crashes.count, 4)
        const problems = await pool.on((system) => runProblems(system, system.clock.wallMs()))
        assert.ok(problems.some(({ kind: each, why }) => each === 'runs-failed' && verdict.test(why)))
        const lines = await pool.on((system) => Array.fromAsync(system.runs.get(name).logs()))
        assert.match(lines.at(-1)?.text ?? '', verdict)
        const ended = await pool.reach('crasher', 'failed')
        crashes.isFixed = true
        await pool.on((system) => resubmit(system, ended, {}))
        await pool.reach('crasher', 'done')
      })
    })

  it('takes the blame from the neighbours that restart with it on the only daemon, also after a retry', () => {
    const crashes = new Crashes()
    return crashes.play(2, async (pool) => {
      // The other daemon only shows that the engine has been there.
      await pool.on(({ internals }) => markDrained(internals.member.engine, 'h2'))
      const neighbours = ['a', 'b', 'c', 'd']
      for (const name of neighbours) await pool.submit(name)
      await pool.submit('crasher')
      for (const count of [4, 8]) {
        const ended = await pool.reach('crasher', 'failed', verdict)
        assert.equal(crashes.count, count)
        await pool.world.until(() => pool.world.isUp('m1'), { withinMs: 60_000 })
        await pool.reach('a', 'running')
        if (count === 4) await pool.on((system) => resubmit(system, ended, {}))
      }
      for (const name of neighbours) await pool.reach(name, 'running')
    })
  })
})

describe('a healthy program', notQuick, () => {
  const interruptions: Record<string, (crashes: Crashes, member: string) => Promise<unknown>> = {
    'hosts that die after more than a minute': async (crashes, member) => {
      await crashes.pool.world.sleep(65_000)
      await crashes.crash(member)
    },
    'daemons that leave without waiting for it': async ({ pool: { world } }, member) => {
      // The daemon says that it leaves, but the run never hears the end of its attempt.
      await world.on(member, (system) => system.internals.presence.close())
      await world.sleep(100)
      world.crash(member)
      await world.restart(member)
    },
    'outages of the engine that end all leases': async ({ pool: { world, daemons } }) => {
      for (const member of daemons) world.inject({ kind: 'engine-unreachable', member, atMs: 0, untilMs: 20_000 })
      await world.sleep(20_000)
    },
  }
  for (const [what, interrupt] of Object.entries(interruptions))
    it(`outlives any number of ${what}`, () => {
      const crashes = new Crashes()
      return crashes.play(2, async (pool) => {
        await pool.submit('healthy')
        for (let round = 0; round < 6; round++) await interrupt(crashes, await crashes.nextStart('healthy'))
        await crashes.nextStart('healthy')
        await pool.reach('healthy', 'running')
      })
    })
})
