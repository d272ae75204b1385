/**
 * The scenario `lending`: all members but the first are workstations, whose owners come and go and whose probes fail or hang.
 *
 * A workstation must be free within 5 s of a return, and every run that was started must end with its result.
 */
import { assert } from '../../base/assert.ts'
import { type Signal, signalSource, whenAborted } from '../../base/signal.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import { finishMsMax, leaveMsMax, lendWhileIdle } from '../../core/members/lend-while-idle.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { persistently, scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

type Work = { readonly sum: (count: number) => Promise<number> }

const workUrl = 'file:///simulated/work.ts'
const afterMs = 1_000
const freeMsMax = 5_000
const stepMsMax = 2_000

export const lendingScenario = scenarioFactory(() => LendingRun, {
  name: 'lending',
  about: 'a workstation is free within 5 s of its owner, and no run is lost',
  members: 3,
  membersMin: 2,
  hosts: 3,
  durationMs: 30_000,
})

class LendingRun extends SystemRun {
  protected override readonly runnable = { modules: { 'work.ts': load } }

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 2 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const workstations = world.names.slice(1)
    const started = new Map<string, number>()
    let runs = 0
    await Promise.all([
      ...workstations.map((name) => this.#lend(name)),
      this.runClients({ perMember: 1, gapMsMax: 5_000 }, async ({ member }) => {
        const [key, count] = [`run-${++runs}`, 1 + world.random.below(4)]
        const start = (system: System): Promise<unknown> => system.import<Work>(workUrl).sum.with({ key }).start(count)
        await world.on(member, start).then(() => started.set(key, count), tolerate)
      }),
    ])
    for (const name of workstations) world.restart(name).catch(tolerate)
    await world.calm()
    for (const [key, count] of started) {
      const sum = await this.expectSuccess(key, () => world.on('m1', (system) => system.runs.get(key).result()))
      world.expect(sum === (count * (count + 1)) / 2, 'no-run-lost', `${key} gave ${String(sum)} for ${count} steps`)
    }
  }

  async #lend(name: string): Promise<void> {
    const { world } = this
    const stop = signalSource()
    let leftAtMs: number | undefined = -afterMs
    let isLent = false
    const probe = async (): Promise<number> => {
      const idleMs = leftAtMs === undefined ? 0 : world.nowMs - leftAtMs
      await world.sleep(world.random.below(30) === 0 ? world.random.below(8_000) : 5)
      if (world.random.below(100) === 0) throw new Error('The probe has failed.')
      return idleMs
    }
    const work = async (signal: Signal): Promise<void> => {
      isLent = true
      if (!world.isUp(name)) world.restart(name).catch(tolerate)
      await new Promise<void>((resolve) => whenAborted(signal, resolve))
      const closed = world.on(name, (system) => system.close({ timeoutMs: finishMsMax })).catch(tolerate)
      await Promise.race([closed, world.sleep(leaveMsMax)])
      world.crash(name)
      isLent = false
    }
    const onChange = ({ state, failure }: { state: string; failure?: string | undefined }): void =>
      this.count(failure === undefined ? state : 'blind')
    const lending = lendWhileIdle({ clock: this.#clock(), afterMs, probe, work, onChange }, stop.signal)
    while (world.nowMs < world.durationMs) {
      await world.sleep(afterMs + world.random.below(6_000))
      leftAtMs = undefined
      await world.sleep(freeMsMax)
      world.expect(!isLent, 'free-in-time', `${name} is still lent ${freeMsMax} ms after its owner returned`)
      leftAtMs = world.nowMs
    }
    stop.abort()
    await lending
  }

  /** The lender is a process of its own, which outlives the members. */
  #clock(): Clock {
    const { world } = this
    const after: Clock['after'] = (delayMs, run) => {
      let isCancelled = false
      void world.sleep(delayMs).then(() => isCancelled || run())
      return () => void (isCancelled = true)
    }
    return { now: () => world.nowMs as never, wallMs: () => world.nowMs, after, soon: (run) => void after(0, run) }
  }
}

function load({ durableStep, clock, random }: ModuleSurroundings): Work {
  assert(durableStep !== undefined, 'the thread belongs to a simulated member')
  return {
    async sum(count) {
      const step = durableStep()
      let sum = 0
      for (let number = 1; number <= count; number++)
        sum += await step(`add ${number}`, () => sleep(clock, random.below(stepMsMax), undefined).then(() => number))
      return sum
    },
  }
}
