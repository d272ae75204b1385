/**
 * The scenario `kept-services`: every member is a daemon, and one service is upgraded again and again. Some versions
 * crash a moment after they serve, and some lack an operation. Neither kind may stay, whatever happens to the keeper.
 *
 * The keeper, the supervisors and the client are real. A copy is a stand-in inside its daemon's member.
 */
import type { ServiceDescription } from '../../compute/keeper/interface.ts'
import { holderPrefix, offerKeeping, type StartProgram } from '../../compute/keeper/server.ts'
import type { System } from '../../system/system.ts'
import { scenarioFactory, SystemRun } from '../../simulator/runs/system-run.ts'
import { startVirtualCopy } from './virtual-copy.ts'

type Kind = 'good' | 'crashing' | 'narrow'

const path = '/services/shop'
const probationMs = 20_000

export const keptServicesScenario = scenarioFactory(() => KeptServicesRun, {
  name: 'kept-services',
  about: 'an upgrade that crashes or drops an operation is rolled back, also by another keeper',
  members: 3,
  membersMin: 2,
  durationMs: 20_000,
})

class KeptServicesRun extends SystemRun {
  protected override readonly withinMs = 120_000
  #versions = 0
  #copies = 0
  /** A version that has failed may be replaced without a probation. */
  #hasGoodCopyFailed = false

  protected override program(system: System): void {
    void offerKeeping(system.internals.member, async (module, options) =>
      this.#startCopy(system, typeof module === 'string' ? module : module.href, options),
    )
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.#declare('good')
    await this.insist((system) => system.services.whenRunning(path, { timeoutMs: 5_000 }))
    do {
      await this.#declare(this.pick(['good', 'crashing', 'crashing', 'narrow']))
      await world.sleep(world.random.below(6_000))
    } while (world.nowMs < world.durationMs)
    await world.calm()
    const wasClockWrong = world.faults.some(({ kind }) => kind.startsWith('clock-'))
    if (!wasClockWrong && !this.#hasGoodCopyFailed) await this.#expectGood('after the faults')
    const good = await this.#declare('good')
    await this.#expectGood('after a good upgrade')
    await this.#loseKeeperOnProbation(good)
    await this.#declare('good')
    await this.#expectGood('after a second good upgrade')
    const back = await this.expectAnywhere('a rollback', (system) => system.services.rollback(path))
    world.expect(back?.module === good, 'rollback', `a rollback has brought back ${back?.module}, not ${good}`)
    const holders = await world.on('m1', (system) => system.internals.member.engine.list(holderPrefix))
    world.expect(holders.entries.length === 2, 'bundles', `${holders.entries.length} bundles are kept for two versions`)
  }

  async #loseKeeperOnProbation(good: string): Promise<void> {
    const { world } = this
    // The second takes over during the probation of the first.
    for (let round = 0; round < 2; round++) {
      const crashing = await this.#declare('crashing')
      for (let polls = 0; polls < 100 && (await this.#describe()).module !== crashing; polls++) await world.sleep(50)
    }
    for (const name of world.names) world.crash(name)
    await world.sleep(2 * probationMs)
    await Promise.all(world.names.map((name) => world.restart(name)))
    const module = await this.#expectGood('after all daemons died on probation')
    world.expect(module === good, 'probation', `the rollback has brought back ${module}, not ${good}`)
  }

  async #expectGood(when: string): Promise<string | undefined> {
    const service = await this.expectAnywhere(`the service ${when}`, (system) =>
      system.services.whenRunning(path, { waitForProbation: true, timeoutMs: 60_000 }),
    )
    this.world.expect(service?.module.startsWith('/good') !== false, 'probation', `${service?.module} stays ${when}`)
    if (service?.reason?.includes('was rolled back') === true) this.count('rolled back')
    return service?.module
  }

  async #declare(kind: Kind): Promise<string> {
    const module = `/${kind}-${++this.#versions}.ts`
    const settings = { copies: 2, probationMs, timeoutMs: 5_000 }
    await this.insist((system) => system.keep(path, module, settings))
    const { module: current } = await this.#describe()
    this.world.expect(!current.startsWith('/narrow'), 'contract', `${current} has taken over without an operation`)
    return module
  }

  #describe(): Promise<ServiceDescription> {
    return this.insist((system) => system.services.describe(path, { timeoutMs: 5_000 }))
  }

  #startCopy(system: System, module: string, options: Parameters<StartProgram>[1]): Awaited<ReturnType<StartProgram>> {
    const program = startVirtualCopy(system, options, ++this.#copies, async (copy) => {
      const operations = module.startsWith('/narrow') ? ['buy'] : ['buy', 'refund']
      await copy.reportReady([{ service: 'shop', operations, hasPath: true }])
      if (module.startsWith('/crashing')) system.clock.after(200 + this.world.random.below(3_000), () => copy.exit(1))
    })
    void program.exit.then(({ code }) => {
      this.#hasGoodCopyFailed ||= code !== 0 && module.startsWith('/good')
    })
    return program
  }
}
