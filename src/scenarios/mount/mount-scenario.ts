/**
 * The scenario `mount`: programs work in one home folder through two mounts. m2 shows the system's root, and m3 has the
 * home as its root. m1 collects, sweeps, and reads what is stored. Each workload states and checks its own claims.
 *
 * Odd seeds have an engine like PostgreSQL. The even ones alternate between hosts that keep contents on their disks, and
 * a single machine. A commit takes milliseconds, so besides the script's faults, some are aimed at commits.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { collect, remainingConflicts, setGraceMs } from '../../files/storage/client.ts'
import type { Files } from '../../files/storage/interface.ts'
import type { System } from '../../system/system.ts'
import type { Counts } from '../../simulator/result-counts.ts'
import type { VirtualEngine } from '../../simulator/engine/virtual-engine.ts'
import type { Fault } from '../../simulator/faults/fault.ts'
import { repeatOn } from '../../simulator/members/clients.ts'
import type { Life, ProductScenarioOptions } from '../../simulator/members/world.ts'
import { randomStream } from '../../simulator/random-streams.ts'
import { persistently, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'
import type { Scenario } from '../../simulator/scenario.ts'
import { KeptViews, viewsFolder } from './kept-views.ts'
import { logNames, OrderedWrites } from './ordered-writes.ts'
import { Additions, Rewrites } from './shared-writes.ts'
import { Unpacking } from './unpacking.ts'
import { callerWith, type Descriptor, VirtualKernel } from './virtual-kernel.ts'
import { VirtualSpool } from './virtual-spool.ts'
import { mounts, type Program, type Setting, tolerateInMount, type Workload } from './mount-workload.ts'

const home = '/home'
const shortGraceMs = 2_000
const pastLeaseMs = 11_000
/** Longer than the time for which a new file or an upload is left alone. */
const laterMs = 172_800_000

const options: ProductScenarioOptions = {
  name: 'mount',
  about: 'mounts lose and repeat no write, store a prefix of what a program wrote, and obey a lost lock',
  members: ['m1', ...mounts],
  membersMin: 3,
  durationMs: 12_000,
  rejoin: true,
  roles: Object.fromEntries(mounts.map((name) => [name, 'mount' as const])),
  faultKinds: [
    'delay',
    'break',
    'partition',
    'crash',
    'pause',
    'clock-offset',
    'engine-unreachable',
    'engine-crash',
    'lease-expiry',
  ],
}

export function mountScenario(counts?: Counts): Scenario {
  const scenarioOf = (seed: number): Scenario => new MountRun(seed, counts).asScenario(options)
  return { ...scenarioOf(0), run: (plan, surroundings) => scenarioOf(plan.seed).run(plan, surroundings) }
}

class MountRun extends SystemRun {
  /** A change that was refused is tried again only after 30 seconds. */
  protected override readonly withinMs = 60_000
  readonly #storage: 'database' | 'disks' | 'local'
  /** The member that offers the directory. The others serve it while that one is away. */
  readonly #server: string
  readonly #isHistoryShort: boolean
  readonly #home = Promise.withResolvers<Capability>()
  readonly #spools = new Map(mounts.map((name) => [name, new VirtualSpool()]))
  readonly #kernels = new Map<string, VirtualKernel>()
  /** Asked of the engine, because a plan can add hosts to any seed. */
  #isOnDisks = false
  #lastPid = 0
  #aimedUntilMs = 0
  #servers: string | undefined
  #takeoverAtMs = -Infinity

  constructor(seed: number, counts: Counts | undefined) {
    super('right', counts)
    const random = randomStream(seed, 'mount')
    const withoutDatabase = seed % 4 === 0 ? 'local' : 'disks'
    this.#storage = seed % 2 === 1 ? 'database' : withoutDatabase
    this.#server = random.below(3) === 0 ? 'm2' : 'm1'
    this.#isHistoryShort = random.below(2) === 0
  }

  override asScenario(common: ProductScenarioOptions): Scenario {
    return super.asScenario({
      ...common,
      hosts: this.#storage === 'local' ? undefined : 3,
      isDatabase: this.#storage === 'database',
      roots: { m3: this.#home.promise },
    })
  }

  protected override async program(system: System, { name, number }: Life): Promise<void> {
    if (name === this.#server) {
      await persistently(system, () => system.offerDirectory())
      if (number === 1) await this.#prepare(system)
    }
    const spool = this.#spools.get(name)
    if (spool === undefined) return
    await this.#home.promise
    if (!spool.isEmpty) this.count('recovered')
    system.memberships.rejoined.add(() => this.count('rejoined'))
    this.#kernels.set(name, await VirtualKernel.mount(system, spool))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const setting: Setting = {
      world,
      isHistoryShort: this.#isHistoryShort,
      takeoverAtMs: () => this.#noteTakeover(),
      run: (mount, work) => this.#run(mount, work),
      count: (what) => this.count(what),
    }
    const workloads: Workload[] = [
      new Additions(setting),
      new Rewrites(setting),
      new OrderedWrites(setting, '/locked'),
      new OrderedWrites(setting, '/unlocked'),
      new Unpacking(setting),
      new KeptViews(setting),
    ]
    const playing = mounts.flatMap((mount) =>
      workloads.map((workload) => repeatOn(world, mount, 3_000, () => this.#play(workload, mount))),
    )
    const repeat = (work: (system: System) => Promise<void>): Promise<void> =>
      repeatOn(world, 'm1', 4_000, () => world.on('m1', work).catch(tolerate))
    await Promise.all([...playing, repeat(collectAndSweep), repeat((system) => this.#observe(system, workloads))])
    await world.sleep(Math.max(0, this.#aimedUntilMs - world.nowMs))
    await world.calm()
    for (const mount of mounts)
      await this.expectSuccess(`a write on ${mount}`, () =>
        this.#run(mount, async ({ kernel, open }) => kernel.write(await open('/calm', 'a'), mount)),
      )
    await this.expectAnywhere('emptying the spools', () => this.#checkSpools())
    await this.#collectAll()
    await this.expectAnywhere('reading all files', (system) => this.#judge(system, workloads))
  }

  async #prepare({ files, directory, internals }: System): Promise<void> {
    const { engine } = internals.member
    this.#isOnDisks = engine.isRemote === true && engine.objectStore === undefined
    const logs = logNames.flatMap((name) => [`locked/${name}`, `unlocked/${name}`])
    for (const path of ['log', 'table', ...logs]) await files.put(`${home}/${path}`, '', { parents: true })
    for (const path of ['texts', 'unpacked', viewsFolder]) await files.mkdir(`${home}/${path}`)
    if (this.#isHistoryShort) await setGraceMs(engine, shortGraceMs)
    this.#home.resolve((await directory.open(home)).capability)
  }

  async #play(workload: Workload, mount: string): Promise<void> {
    try {
      await workload.play(mount)
      this.count('completed')
    } catch (error) {
      tolerateInMount(error)
      this.count('failed')
      this.world.expect(
        this.world.faults.length > 0 || this.#isHistoryShort,
        'refusal',
        `without any fault: ${messageOf(error)}`,
      )
    }
  }

  #run<Result>(mount: string, work: (program: Program) => Promise<Result>): Promise<Result> {
    return this.world.on(mount, async (system) => {
      const kernel = this.#kernels.get(mount) as VirtualKernel
      const descriptors: Descriptor[] = []
      const program: Program = {
        kernel,
        system,
        caller: callerWith(++this.#lastPid),
        stored: system.files.at(await this.#home.promise),
        home: mount === 'm3' ? '' : home,
        open: async (path, flags, mode) => {
          const descriptor = await kernel.open(program.caller, program.home + path, flags, mode)
          descriptors.push(descriptor)
          return descriptor
        },
        aimFault: (oneIn = 12) => this.#aimFault(mount, oneIn),
      }
      this.#noteTakeover()
      if (system.internals.directories.isServing) this.count('served by a mount')
      if (this.world.random.below(20) === 0) kernel.dropCaches()
      try {
        return await work(program)
      } finally {
        if (descriptors.length > 0) program.aimFault()
        await closeAll(kernel, this.pick([descriptors, descriptors.toReversed()]))
      }
    })
  }

  /** A run without a script stays free of faults. */
  #aimFault(mount: string, oneIn: number): void {
    const { world } = this
    const { random, nowMs } = world
    if (world.faults.length === 0 || nowMs > world.durationMs || random.below(oneIn) > 0) return
    const server = this.#serving()[0] ?? this.#server
    const isStalling = world.isUp(server) && random.below(3) === 0
    const fault = isStalling ? this.#stallAndEnd(mount, server) : this.#drawInterruption(mount, server)
    world.inject(fault)
    this.#aimedUntilMs = Math.max(this.#aimedUntilMs, nowMs + (fault.untilMs ?? 0))
  }

  /** Makes the mount's change wait at the directory, and returns a fault that ends its membership meanwhile. */
  #stallAndEnd(mount: string, server: string): Fault {
    const { random } = this.world
    const engine = this.world.system(server).internals.member.engine as VirtualEngine
    engine.stallWrites(random.below(2_500))
    const atMs = random.below(400)
    return this.pick<Fault>([
      { kind: 'lease-expiry', member: mount, atMs, untilMs: atMs + 1 },
      { kind: 'crash', member: mount, how: 'process', atMs, untilMs: atMs + 1 },
    ])
  }

  #drawInterruption(mount: string, server: string): Fault {
    const { random } = this.world
    const atMs = random.next() * 12
    const brief = { atMs, untilMs: atMs + 1 + random.below(100) }
    const member = this.pick([mount, server])
    return this.pick<Fault>([
      { kind: 'crash', member, how: 'process', ...brief },
      { kind: 'engine-unreachable', member, ...brief },
      { kind: 'break', from: server, rate: 1, ...brief },
      { kind: 'pause', member: mount, atMs, untilMs: random.below(3) === 0 ? pastLeaseMs : brief.untilMs },
    ])
  }

  #serving(): string[] {
    const { world } = this
    const serves = ({ internals }: System): boolean =>
      internals.directories.isServing && internals.member.endError === undefined
    return world.names.filter((name) => world.isUp(name) && serves(world.system(name)))
  }

  #noteTakeover(): number {
    const terms = this.#serving().map((name) => {
      const { member, directories } = this.world.system(name).internals
      return `${member.address} ${directories.startCount}`
    })
    this.#servers ??= terms.join()
    if (terms.length !== 1 || terms.join() !== this.#servers) this.#takeoverAtMs = this.world.nowMs
    this.#servers = terms.join()
    return this.#takeoverAtMs
  }

  async #observe({ files }: System, workloads: readonly Workload[]): Promise<void> {
    const stored = files.at(await this.#home.promise)
    for (const workload of workloads) await workload.observe?.(stored)
    await this.#expectReadable(files, home)
  }

  /** No name leads to a missing record, a destroyed folder or missing bytes. */
  async #expectReadable(files: Files, folder: string): Promise<void> {
    for await (const { name, kind, capability, version } of files.list(folder, { stat: true })) {
      // Its files and folders are revoked and destroyed on purpose.
      if (name === viewsFolder) continue
      const path = `${folder}/${name}`
      try {
        await (kind === 'folder' ? this.#expectReadable(files, path) : files.read(capability))
      } catch (error) {
        // On disks, the bytes may be on hosts that are away.
        const lacksBytes = isCardumenError(error, 'content-missing') && !this.#isOnDisks
        if (!lacksBytes && !isCardumenError(error, 'object-unknown')) throw error
        // The name may have been given another version meanwhile.
        for await (const now of files.list(folder))
          this.world.expect(now.name !== name || now.version !== version, 'integrity', `${path}: ${messageOf(error)}`)
      }
    }
  }

  #checkSpools(): Promise<void> {
    for (const [name, { isEmpty, reasons }] of this.#spools)
      if (!isEmpty) throw new CardumenError('timed-out', `${name} has journals. ${[...reasons.values()].join(' ')}`)
    return Promise.resolve()
  }

  /** Removes all that has no name or no reference, so that a missing reference shows as missing bytes. */
  async #collectAll(): Promise<void> {
    this.world.inject({ kind: 'clock-jump', member: 'm1', atMs: 0, jumpMs: laterMs })
    await this.expectAnywhere('collecting', async (system) => {
      await setGraceMs(system.internals.member.engine, shortGraceMs)
      await collectAndSweep(system)
      await system.sleep(shortGraceMs)
      await collectAndSweep(system)
    })
  }

  async #judge({ files, internals }: System, workloads: readonly Workload[]): Promise<void> {
    const stored = files.at(await this.#home.promise)
    const conflicts = await remainingConflicts(internals.member, files)
    if (conflicts.length > 0) this.count('conflict')
    const textsOf = async (path: string): Promise<string[]> => {
      const texts = [await stored.text(path)]
      for (const conflict of conflicts)
        if (belowHome(conflict.original) === path) texts.push(...(await textsOf(belowHome(conflict.path))))
      return texts
    }
    await this.#expectReadable(files, home)
    for (const workload of workloads) await workload.judge(stored, textsOf)
  }
}

async function collectAndSweep({ internals }: System): Promise<void> {
  await collect(internals)
  await internals.contents.upkeep()
}

/** Goes on after an error, and then throws it. */
async function closeAll(kernel: VirtualKernel, [first, ...rest]: readonly Descriptor[]): Promise<void> {
  if (first === undefined) return
  try {
    await kernel.close(first)
  } finally {
    await closeAll(kernel, rest)
  }
}

/** The paths of a conflict begin at the root of its mount. */
function belowHome(path: string): string {
  return path.startsWith(home) ? path.slice(home.length) : path
}
