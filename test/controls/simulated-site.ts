/** The site of the simulator: an operator's member, and a worker for each release, and a daemon too once some work needs one. */
import assert from 'node:assert/strict'
import { databaseProblems, withoutEffectsOfPause } from '../../src/admin/problems/database-problems.ts'
import { deadlockProblems } from '../../src/admin/problems/member-problems.ts'
import type { Problem } from '../../src/admin/problems/system-problem.ts'
import { stuckProgramProblems } from '../../src/admin/problems/program-problems.ts'
import { undoProblems } from '../../src/admin/problems/undo-problems.ts'
import * as work from '../../src/admin/problems/work-problems.ts'
import { execReserved } from '../../src/cli/compute/reserved-program.ts'
import { memberRows } from '../../src/core/node/hosts/host-rows.ts'
import { rekey } from '../../src/system/node/operations/rekey/rekey.ts'
import type { Engine } from '../../src/platform/engine.ts'
import { startVirtualCopy } from '../../src/scenarios/compute/virtual-copy.ts'
import { daemonRoles, VirtualDaemon } from '../../src/scenarios/pool/virtual-daemon.ts'
import type { RemoteProgram } from '../../src/compute/client.ts'
import { offerKeeping } from '../../src/compute/keeper/server.ts'
import type { System } from '../../src/system/system.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../src/simulator/members/world.ts'
import type { VirtualProgram } from '../../src/simulator/running/virtual-child.ts'
import { tolerate } from '../../src/simulator/runs/system-run.ts'
import { backUpSystem, moveSystem, restoreSystem } from '../support/simulated-move.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { serveApplication } from './fixtures/application.ts'
import { Ledger, linesInMemory } from './fixtures/ledger.ts'
import { runCopy, runProgram } from './fixtures/program.ts'
import { capacity, type Reserved, type Site, type Stop } from './site.ts'

const operator = 'operator'
export const workerOf = (release: string): string => `worker-${release}`
const workers = ['1', '2'].map(workerOf)
const daemonOf = (release: string): string => `daemon-${release}`
const daemons = ['1', '2'].map(daemonOf)
/** The member of a reserved command. */
const terminal = 'terminal'
const pollMs = 100
const waitMsMax = 120_000
const closeMs = 200
const daemonCloseMs = 10_000

export function simulated(play: (site: Site) => Promise<void>, SiteClass = SimulatedSite): Promise<void> {
  const ledger = new Ledger(linesInMemory())
  const attached: VirtualProgram = ({ clock, args }) =>
    runProgram(ledger, { sleep: (ms) => new Promise((resolve) => void clock.after(Number(ms), resolve)) }, args)
  const others = [...workers, ...daemons, terminal]
  const director = async (world: World): Promise<void> => {
    using site = new SiteClass(world, ledger)
    for (const name of others) await site.leave(name)
    await play(site)
  }
  return playOnHosts(director, {
    members: [operator, ...others],
    hosts: 1,
    sites: 1,
    roles: daemonRoles(daemons),
    findsExecutables: true,
    hasStaging: SiteClass.hasStaging,
    programs: { program: attached },
  })
}

export class SimulatedSite implements Site, Disposable {
  static readonly hasStaging: boolean = false
  readonly ledger: Ledger
  readonly program = { file: '/program', args: [] }
  readonly service = { file: '/service.ts', args: [] }
  readonly leadMs = 20_000
  readonly releases = new Set<string>()
  readonly #world: World
  readonly #folder = temporaryFolder()
  #daemons: Promise<void> | undefined
  #copies = 0

  constructor(world: World, ledger: Ledger) {
    this.ledger = ledger
    this.#world = world
  }

  on<Result>(act: (system: System) => Promise<Result>): Promise<Result> {
    return this.#world.on(operator, act)
  }

  async workOff(release: string, deadlineMs: number): Promise<void> {
    await this.#world.on(workerOf(release), (system) => system.workOff({ forMs: 2 * closeMs }))
    this.#world.crash(workerOf(release))
    await this.startWorker(release, deadlineMs)
  }

  async startWorker(release: string, deadlineMs: number): Promise<void> {
    const name = workerOf(release)
    const system = await this.#world.restart(name)
    system.internals.work.versions.release = release
    await this.#world.on(name, () => serveApplication(system, this.ledger, deadlineMs))
  }

  async startWorkers(release: string, deadlineMs: number): Promise<void> {
    await this.startWorker(release, deadlineMs)
    if (this.#daemons !== undefined) await this.#startDaemon(release)
    this.releases.add(release)
  }

  needDaemons(): Promise<void> {
    const [release = assert.fail('There is no worker.')] = this.releases
    return (this.#daemons ??= this.#startDaemon(release))
  }

  reserve({ args, needs, timeoutMs }: Reserved): Promise<unknown> {
    const attend = async ({ exit }: RemoteProgram): Promise<number> => (await exit).code ?? 1
    const command = async (): Promise<void> => {
      await this.#world.restart(terminal)
      const options = { args, timeoutMs }
      await this.#world
        .on(terminal, (system) => execReserved(system, this.program.file, options, needs, attend))
        .catch(tolerate)
      await this.leave(terminal).catch(tolerate)
    }
    return command()
  }

  async stopWorkers(release: string, how: Stop): Promise<void> {
    this.releases.delete(release)
    const stop = async (name: string, timeoutMs: number): Promise<void> => {
      if (how === 'kill') return this.#world.crash(name)
      if (how === 'drain') await this.#world.on(name, (system) => system.stop({ timeoutMs }))
      await this.leave(name, timeoutMs)
    }
    await Promise.all([stop(workerOf(release), closeMs), this.#daemons && stop(daemonOf(release), daemonCloseMs)])
  }

  async leave(name: string, timeoutMs = closeMs): Promise<void> {
    await this.#world.on(name, (system) => system.close({ timeoutMs }))
    this.#world.crash(name)
  }

  backUp(): Promise<void> {
    return this.on((system) => backUpSystem(system, this.#backup))
  }

  restore(): Promise<void> {
    return this.#whileStopped((system) => restoreSystem(system, this.#backup))
  }

  migrate(): Promise<void> {
    return this.#whileStopped((system) => moveSystem(system, 'migrate'))
  }

  rekey(): Promise<void> {
    const options = { folder: this.#folder.path, secretPrefixes: [] }
    return this.#whileStopped(({ internals: { member } }) =>
      rekey(withoutMembers(member.engine), { ...options, crypto: member.crypto }),
    )
  }

  problems(): Promise<readonly Problem[]> {
    return this.on(async (system) => {
      const nowMs = system.clock.wallMs()
      const checks = [work.queueProblems, work.scheduleProblems, work.subscriptionProblems, work.serviceProblems]
      const others = [
        work.runProblems,
        work.alarmProblems,
        databaseProblems,
        undoProblems,
        deadlockProblems,
        stuckProgramProblems,
      ]
      const problems: Problem[] = []
      for (const check of checks) problems.push(...(await check(system, nowMs)).problems)
      for (const check of others) problems.push(...(await check(system, nowMs)))
      return withoutEffectsOfPause(problems)
    })
  }

  async until(holds: () => boolean | Promise<boolean>, what: string): Promise<void> {
    const endMs = this.#world.nowMs + waitMsMax
    for (let pauseMs = 1; !(await holds()); pauseMs = Math.min(2 * pauseMs, 20 * pollMs)) {
      if (this.#world.nowMs > endMs) throw new Error(`This has not happened: ${what}.`)
      await this.#world.sleep(pauseMs)
    }
  }

  untilHeard(): Promise<void> {
    return this.#world.sleep(pollMs)
  }

  settle(): Promise<void> {
    return this.#world.sleep(6_000)
  }

  get #backup(): string {
    return `${this.#folder.path}/backup.db`
  }

  async #startDaemon(release: string): Promise<void> {
    const { ledger } = this
    const system = await this.#world.restart(daemonOf(release))
    system.internals.work.versions.release = release
    const daemon = new VirtualDaemon(
      system,
      ({ program, signal }) => runProgram(ledger, system, program.options.args ?? [], signal),
      capacity,
    )
    await this.#world.on(daemonOf(release), async () => {
      await daemon.serve()
      void offerKeeping(system.internals.member, async (_, options) =>
        startVirtualCopy(system, options, ++this.#copies, async (copy) => {
          const code = await runCopy(ledger, system, options?.args ?? [], () => copy.reportReady([]), copy.signal)
          if (code !== 0) copy.exit(code)
        }),
      )
    })
  }

  /** Only a member can reach the simulated engine, so the operator's stays, and then starts afresh. */
  async #whileStopped(change: (system: System) => Promise<void>): Promise<void> {
    this.#world.crash(terminal)
    await this.until(() => this.#world.system(operator).members().length === 1, 'the workers have left')
    await this.on(change)
    this.#world.crash(operator)
    await this.#world.restart(operator)
  }

  [Symbol.dispose](): void {
    this.#folder[Symbol.dispose]()
  }
}

function withoutMembers(engine: Engine): Engine {
  const list: Engine['list'] = (prefix, options) =>
    engine.list(prefix === memberRows.prefix ? 'none/' : prefix, options)
  return new Proxy(engine, {
    get(target, name: keyof Engine) {
      const value: unknown = Reflect.get(target, name)
      if (name === 'list') return list
      return typeof value === 'function' ? (value.bind(target) as unknown) : value
    },
  })
}
