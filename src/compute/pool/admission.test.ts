/** Reservations under races and forced ends, in a simulated world whose pool has one core. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { CardumenError } from '../../base/cardumen-error.ts'
import { signalSource } from '../../base/signal.ts'
import type { StepContext } from '../../work/replay/step.ts'
import type { RunHandle } from '../../work/run-types.ts'
import { defineWork } from '../../work/functions/interface.ts'
import type { System } from '../../system/system.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import { step } from '../../work/node/imported-step.ts'
import { type PoolProgram, queuePath } from './interface.ts'
import { awaitRoom, reserveAtOnce } from './admission.ts'
import { putLine, readLedger, removeAbandoned } from './reservations.ts'
import type { Survey } from './host-survey.ts'

interface Stage {
  readonly system: System
  /** Starts a run that asks for the core at each of these times since the test began, and then sleeps. */
  readonly start: (key: string, ...timesMs: number[]) => Promise<RunHandle>
  /** Whether each request was granted. */
  readonly answers: readonly boolean[]
  /** The keys of the runs with a reservation, once all have asked. */
  readonly holders: () => Promise<string[]>
}

async function stageOf(system: System): Promise<Stage> {
  const { address, clock, engine } = system.internals.member
  // Otherwise the first request would set up the queue, and the others would not meet it.
  await engine.runs.changeQueue(await system.internals.work.queues.idOf(queuePath), {
    kind: 'limit',
    limits: { perGroup: 1 },
  })
  const beganMs = clock.now()
  const capacity = { cores: 1 }
  const found: Survey = {
    demand: { needs: capacity, hosts: [['h1']] },
    daemons: [[{ address, host: 'h1' }]],
    offers: new Map([['h1', { capacity, networkAddress: '127.0.0.1' }]]),
    capacities: new Map([['h1', capacity]]),
  }
  // The requests of one member share a commit, so a race needs what looks like another member.
  const other = { internals: { member: { address, clock, engine }, work: system.internals.work } } as System
  const answers: boolean[] = []
  const work = defineWork('programs', {
    async hold(timesMs: number[]) {
      const { key, startedAtMs } = step.run
      const request = { id: key, run: { key, startedAtMs }, user: 'ana', group: 'ana' }
      await step('place', async () => {
        for (const atMs of timesMs) {
          await system.sleep(beganMs + atMs - clock.now())
          answers.push((await reserveAtOnce(key === 'c' ? other : system, request, found)) !== undefined)
        }
      })
      await step.sleep('run', 3_600_000)
    },
  })
  await system.serve(work)
  return {
    system,
    answers,
    start: (key, ...timesMs) => system.open(work).hold.with({ key, replace: 'ended' }).start(timesMs),
    async holders() {
      await system.sleep(2_000)
      return (await readLedger(engine)).reservations.map(({ run }) => run.key)
    },
  }
}

function play(direct: (stage: Stage) => Promise<void>): Promise<void> {
  return playOnHosts((world) => world.on('m1', (system) => stageOf(system).then(direct)), { members: 3 })
}

describe('a reservation', () => {
  it('goes to one of several requests at the same moment', () =>
    play(async ({ start, holders, answers }) => {
      await Promise.all(['a', 'b', 'c'].map((key) => start(key, 500)))
      assert.equal((await holders()).length, 1)
      assert.deepEqual([answers.length, answers.filter(Boolean).length], [3, 1])
    }))

  it('is found again by a repeated request', () =>
    play(async ({ start, holders, answers }) => {
      await start('a', 500, 1_000)
      assert.deepEqual([await holders(), answers], [['a'], [true, true]])
    }))

  it('is refused to a step that has outlived its run', () =>
    play(async ({ system, start, holders, answers }) => {
      const run = await start('a', 1_000)
      await system.sleep(500)
      await run.cancel({ force: true })
      assert.deepEqual([await holders(), answers], [[], [false]])
    }))

  it('stays while its run waits, but not for a later run with the same key', () =>
    play(async ({ system, start, holders }) => {
      const run = await start('a', 500)
      await holders()
      assert.equal((await run.describe()).state, 'waiting')
      await removeAbandoned(system.internals.member)
      assert.deepEqual(await holders(), ['a'])
      await run.cancel({ force: true })
      await start('a')
      await removeAbandoned(system.internals.member)
      assert.deepEqual(await holders(), [])
    }))
})

describe('a waiting request', () => {
  it('removes the ticket of a job of its group that is back in the queue', () =>
    play(async ({ system, start }) => {
      const { member } = system.internals
      const run = { key: 'a', startedAtMs: (await (await start('a')).describe()).startedAtMs }
      const own = { id: 'own', run, user: 'ana', group: 'ana', needs: { cores: 1 }, hosts: [['h1']], reason: '' }
      const kept = [{ ...own, id: 'other', group: 'ben' }, own]
      await member.engine.transact({
        then: [putLine({ tickets: [{ ...own, id: 'displaced' }, ...kept], expected: [] })],
      })
      await removeAbandoned(member, own)
      assert.deepEqual((await readLedger(member.engine)).tickets, kept)
    }))

  it('stays in its step through an outage', () =>
    play(async ({ system }) => {
      let surveys = 0
      const executables = (): never => {
        if (surveys++ === 0) throw new CardumenError('engine-failed', 'The connection broke.')
        throw new CardumenError('executable-unavailable', 'No host has it.')
      }
      const internals = { member: system.internals.member, compute: { executables } }
      const context = { system: { internals }, signal: signalSource().signal } as unknown as StepContext
      const request = { id: 'a', run: { key: 'a', startedAtMs: 0 }, user: 'ana', group: 'ana' }
      assert.equal(await awaitRoom(context, {} as PoolProgram, {}, request, 'a/admit'), 'No host has it.')
    }))
})
