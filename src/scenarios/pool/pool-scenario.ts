/**
 * The scenario `pool`: people submit, kill, move, freeze and retry programs, gangs and sweeps, while hosts are killed and
 * paused. All but the supervisor is the production code.
 *
 * Some rounds follow the faults: a large gang must get past an endless stream of small programs, two gangs share all
 * cores, and a mount outlives its daemon. The checks do their own arithmetic, and use none of the pool's.
 */
import { productTagsOf, type Tags } from '../../kernel/member-role.ts'
import { type MemberEntry, storedMembers } from '../../kernel/membership.ts'
import { supervisorTag } from '../../platform/processes.ts'
import { control, detach, type DetachOptions, resubmit } from '../../compute/detached/client.ts'
import { type Detached, findDetached } from '../../compute/detached/inspect.ts'
import { type Command, reservationVariable } from '../../compute/detached/interface.ts'
import { type Amounts, readLedger } from '../../compute/pool/client.ts'
import type { System } from '../../system/system.ts'
import { scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'
import { memberNames } from '../../simulator/scenario.ts'
import { capacity, daemonRoles, VirtualDaemon, type VirtualProcess } from './virtual-daemon.ts'

const people = ['ana', 'ben', 'eva']
const oneCore = { cores: 1 }
const pastLeaseMs = 15_000
const finishMsMax = 180_000
const membersMax = 500
/** Longer than a poll, and shorter than the time to stop. */
const checkpointMs = 800
const sliceMs = 250
/** How often a request may be passed while its person holds more than the others. */
const passesMax = 64

interface Job {
  readonly person: string
  readonly needs?: Amounts
  workMs: number
  /** How many more of its processes exit with an error. */
  failures?: number
  readonly retries?: number
  readonly items?: number
  readonly after?: string
  readonly ranks?: number
  readonly perHost?: number
  readonly isSliced?: boolean
}

/** What one rank takes of its host. Ranks with different rows share cores. */
interface Placed {
  readonly key: string
  readonly needs: Amounts
  readonly row: number | string | undefined
  readonly gpus: readonly number[]
}

export const poolScenario = scenarioFactory(() => PoolRun, {
  name: 'pool',
  about:
    'no host is overbooked, a gang gets all or nothing, no reservation leaks, no request starves, and two attempts of a program never run at once',
  members: 3,
  membersMin: 3,
  hosts: 3,
  durationMs: 6_000,
  findsExecutables: true,
  faultKinds: [
    'delay',
    'break',
    'partition',
    'crash',
    'pause',
    'host-off',
    'host-pause',
    'engine-unreachable',
    'engine-slow',
    'engine-crash',
    'lease-expiry',
  ],
})

class PoolRun extends SystemRun {
  protected override readonly runnable = {
    roles: daemonRoles(memberNames(membersMax)),
    tags: {} as Record<string, Tags>,
  }
  readonly #daemons = new Map<string, VirtualDaemon>()
  readonly #hosts = new Set<string | undefined>()
  /** By the keys of their runs. */
  readonly #jobs = new Map<string, Job>()
  /** By the key and the start of their runs. */
  readonly #processes = new Map<string, VirtualProcess[]>()
  readonly #succeeded = new Set<string>()
  readonly #started = new Set<string>()
  readonly #awaited = new Set<string>()
  #aimedUntilMs = 0

  protected override async program(system: System): Promise<void> {
    const daemon: VirtualDaemon = new VirtualDaemon(system, async (process) => {
      const { key } = process.run
      if (this.#started.has(key) && process.program.gang === undefined) this.count('started again')
      this.#started.add(key)
      this.#checkWhole(process)
      this.#checkFits(`${system.name} runs`, daemon.processes.map(placedOf))
      this.#checkAlone(process).catch(tolerate)
      return await this.#work(process)
    })
    this.#daemons.set(system.name, daemon)
    for (const { host } of system.internals.member.members()) this.#hosts.add(host)
    await daemon.serve()
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const clients = people.map(() => this.#useProgram())
    await this.runClients({ perMember: 1, gapMsMax: 2_500 }, async () => {
      clients.push(this.#useProgram())
    })
    await world.calm()
    if (!(await this.#expectEnd(Promise.all(clients)))) return
    // A lease whose renewal was delayed by a fault may still end.
    await world.sleep(Math.max(0, this.#aimedUntilMs - world.nowMs) + pastLeaseMs)
    await world.calm()
    for (const round of [
      () => this.#takeAll(),
      () => this.#passStream(),
      () => this.#shareCores(),
      () => this.#outliveDaemon(),
    ])
      if (!(await this.#expectEnd(round()))) return
  }

  get #cores(): number {
    return this.#hosts.size * capacity.cores
  }

  /** An item has the job of its sweep. */
  #jobOf(key: string): Job {
    return this.#jobs.get(key.replace(/\/\d+$/, '')) as Job
  }

  async #work(process: VirtualProcess): Promise<number> {
    const { key } = process.run
    const job = this.#jobOf(key)
    const { after } = job
    if (after !== undefined)
      this.world.expect(this.#succeeded.has(after), 'in-order', `${key} has started before ${after} has succeeded`)
    for (let usedMs = 0; usedMs < job.workMs && !process.signal.aborted; usedMs += 50) await process.compute(50)
    if (process.signal.aborted) {
      // It saves a checkpoint.
      await process.system.sleep(checkpointMs)
      return 0
    }
    if ((job.failures ?? 0) === 0) {
      this.#succeeded.add(key)
      return 0
    }
    job.failures = (job.failures ?? 0) - 1
    return 1
  }

  async #useProgram(): Promise<void> {
    const { world } = this
    const shape = this.pick<Omit<Job, 'person' | 'workMs'>>([
      {},
      { needs: oneCore },
      { needs: { cores: 2 } },
      { needs: { cores: 1, memory: 600 } },
      { needs: { cores: 1, gpu: 1 }, ranks: 2 },
      { needs: oneCore, ranks: this.#hosts.size, perHost: 1 },
      { needs: oneCore, ranks: this.#cores - 1 },
      { needs: { cores: 2, memory: 400 }, ranks: this.#hosts.size, isSliced: true },
    ])
    const fate = this.pick(['done', 'cancelled', 'cancelled', 'forced', 'moved', 'frozen', 'retried', 'swept', 'after'])
    const isSteered = fate === 'moved' || fate === 'frozen'
    const isKilled = fate === 'cancelled' || fate === 'forced'
    const base = { ...shape, person: this.pick(people), workMs: this.pick([50, 400, 1_500]) }
    const job: Job = {
      ...base,
      ...((isSteered || isKilled) && { workMs: Infinity }),
      ...(fate === 'retried' && { failures: this.pick([1, 3]), retries: 1 }),
      ...(shape.ranks === undefined &&
        (fate === 'swept' || (fate === 'cancelled' && world.random.below(3) === 0)) && { items: 3 }),
      ...(fate === 'after' && { after: await this.#submit(base) }),
    }
    const key = await this.#submit(job)
    this.#aimFault()
    if (isSteered || isKilled) await world.sleep(world.random.next() * this.pick([50, 500, 3_000]))
    if (isKilled) await this.insist(({ runs }) => runs.get(key).cancel({ force: fate === 'forced' }))
    if (fate === 'frozen') await this.#control(key, () => ({ kind: 'freeze' }))
    if (isSteered) {
      // A gang may need all hosts.
      await this.#control(key, ({ host }) => ({ kind: 'run', awayFrom: shape.ranks === undefined ? host : undefined }))
      job.workMs = base.workMs
    }
    if (isSteered || isKilled) this.#aimFault()
    // A run that is cancelled by force leaves its rows to the next request that waits.
    if (fate !== 'forced') await (isKilled ? this.#awaitEnd(key) : this.#awaitSuccess(key))
    this.count(fate)
  }

  async #control(key: string, commandFor: (now: Detached) => Omit<Command, 'id'>): Promise<void> {
    this.#awaited.add(key)
    await this.insist(async (system) => {
      const now = await findDetached(system, key)
      if (now?.hasEnded === false) await control(system, now, commandFor(now))
    })
  }

  /** Retries it, as a person would. Under faults even a healthy program may find no host, or be taken for their cause. */
  async #awaitSuccess(key: string): Promise<void> {
    const { after } = this.#jobOf(key)
    if (after !== undefined) await this.#awaitSuccess(after)
    for (let isDone = false; !isDone;) {
      await this.#awaitEnd(key)
      isDone = await this.insist(async (system) => {
        const now = await findDetached(system, key)
        if (now?.state === 'failed') await resubmit(system, now, {})
        return now?.state === 'done'
      })
    }
    const { items } = this.#jobOf(key)
    const names = items === undefined ? [key] : Array.from({ length: items }, (_, index) => `${key}/${index + 1}`)
    for (const name of names)
      this.world.expect(this.#succeeded.has(name), 'complete', `${name} is done, but has not succeeded`)
  }

  /** A grant or an undo takes milliseconds, so the script's faults rarely hit one. A run without a script stays free of faults. */
  #aimFault(): void {
    const { world } = this
    if (world.faults.length === 0 || world.nowMs > world.durationMs || world.random.below(8) > 0) return
    const atMs = world.random.next() * 40
    const span = { member: this.pick(world.names), atMs, untilMs: atMs + this.pick([5, 500, 5_000, pastLeaseMs]) }
    const kind = this.pick(['crash', 'pause', 'engine-unreachable'])
    world.inject(kind === 'crash' ? { kind, how: 'process', ...span } : { kind, ...span })
    this.#aimedUntilMs = Math.max(this.#aimedUntilMs, world.nowMs + span.untilMs)
  }

  /** A gang that needs every core starts only when all abandoned reservations are gone. */
  async #takeAll(): Promise<void> {
    await this.#awaitEnd(await this.#submit({ person: 'ana', needs: oneCore, ranks: this.#cores, workMs: 50 }))
  }

  /** If ana also holds a core, the small programs go first until her gang is due. */
  async #passStream(): Promise<void> {
    const { world } = this
    const holdsCore = world.random.below(4) === 0
    const held = holdsCore ? await this.#submit({ person: 'ana', needs: oneCore, workMs: Infinity }) : undefined
    const rivals = Array.from({ length: this.#cores + 1 }, (_, index) => `rival${index}`)
    const startsMax = this.#started.size + 4 * rivals.length + (holdsCore ? 2 * passesMax : 0)
    let gang = ''
    const streams = rivals.map(async (person) => {
      while (!this.#started.has(gang) && this.#started.size < startsMax)
        await this.#awaitEnd(await this.#submit({ person, needs: oneCore, workMs: 600 + world.random.below(600) }))
    })
    await world.sleep(500)
    gang = await this.#submit({ person: 'ana', needs: oneCore, ranks: this.#cores - 1, workMs: 50 })
    await Promise.race(streams)
    world.expect(this.#started.has(gang), 'no-starvation', `small programs keep passing the gang ${gang}`)
    await Promise.all([...streams, this.#awaitEnd(gang)])
    if (held === undefined) return
    await this.#cancel(held)
    this.count('passed until due')
  }

  async #shareCores(): Promise<void> {
    const { world } = this
    const job = { needs: oneCore, ranks: this.#cores, isSliced: true, workMs: Infinity }
    const gangs = await Promise.all(['ana', 'ben'].map((person) => this.#submit({ ...job, person })))
    while (!gangs.every((key) => this.#started.has(key))) await world.sleep(sliceMs)
    // The hosts learn of a new gang within two slices. Each sample is taken in the middle of one.
    await world.sleep(3.5 * sliceMs - (world.system('m1').clock.wallMs() % sliceMs))
    const served = new Set<string>()
    for (let slice = 0; slice < 4; slice++) {
      const running = [...this.#daemons.values()]
        .flatMap(({ processes }) => processes)
        .filter((rank) => !rank.isSuspended)
      world.expect(running.length <= this.#cores, 'not-overbooked', `${running.length} ranks run in one slice`)
      for (const [key, { length }] of Map.groupBy(running, ({ run }) => run.key)) {
        world.expect(length === job.ranks, 'all-or-nothing', `only ${length} ranks of ${key} run in its slice`)
        served.add(key)
      }
      await world.sleep(sliceMs)
    }
    for (const key of gangs) {
      world.expect(served.has(key), 'no-starvation', `${key} gets no slice`)
      await this.#cancel(key)
    }
  }

  /** Another member takes the part of the daemon's mount, which may still write. */
  async #outliveDaemon(): Promise<void> {
    const { world } = this
    const [daemon = '', mount = ''] = world.names
    const { tags } = this.runnable
    tags[mount] = { [supervisorTag]: world.system(daemon).internals.member.address }
    world.crash(mount)
    await world.restart(mount)
    const job: Job = { person: 'ana', workMs: Infinity }
    const key = await this.#submit(job, daemon)
    while (!this.#started.has(key)) await world.sleep(sliceMs)
    world.crash(daemon)
    await world.sleep(pastLeaseMs)
    job.workMs = 50
    world.crash(mount)
    await this.#awaitSuccess(key)
    this.count('outlived by a mount')
  }

  async #submit(job: Job, on?: string): Promise<string> {
    const key = `${job.person}-${this.#jobs.size}`
    this.#jobs.set(key, job)
    const options = { ...optionsOf(job), name: key, on }
    await this.insist(async (system) => (await findDetached(system, key)) ?? (await detach(system, 'work', options)))
    return key
  }

  async #cancel(key: string): Promise<void> {
    await this.insist(({ runs }) => runs.get(key).cancel())
    await this.#awaitEnd(key)
  }

  /** Waits for the run, and then checks all rows of the pool. */
  async #awaitEnd(key: string): Promise<void> {
    this.#awaited.add(key)
    for (let hasEnded = false; !hasEnded;)
      hasEnded = await this.insist(async (system) => {
        await system.runs.get(key).result().catch(tolerate)
        return (await findDetached(system, key))?.hasEnded === true
      })
    this.#awaited.delete(key)
    const { reservations, tickets } = await this.insist(({ internals }) => readLedger(internals.member.engine))
    for (const [what, rows] of Object.entries({ reservation: reservations, ticket: tickets }))
      this.world.expect(!rows.some(({ run }) => run.key === key), 'no-leak', `${key} has ended, but has a ${what}`)
    const placed = reservations.flatMap(({ run, needs, row, shares }) =>
      shares.map(({ host, units }) => ({ host, key: run.key, needs, row, gpus: units['gpu'] ?? [] })),
    )
    for (const [host, ranks] of Map.groupBy(placed, (each) => each.host))
      this.#checkFits(`${host} is reserved for`, ranks)
  }

  /** An earlier attempt that has not ended must have lost its daemon and that daemon's mounts. No member returns, so a late look will do. */
  async #checkAlone(process: VirtualProcess): Promise<void> {
    const { system, run } = process
    const id = `${run.key} ${run.startedAtMs}`
    const earlier = this.#processes.get(id) ?? []
    this.#processes.set(id, [...earlier, process])
    const open = earlier.filter((other) => !other.hasEnded && startOf(other) !== startOf(process))
    const members = open.length === 0 ? [] : await storedMembers(system.internals.member.engine)
    for (const other of open) {
      const daemon = other.system.internals.member.address
      const mayWrite = (entry: MemberEntry): boolean =>
        entry.address === daemon || productTagsOf(entry)[supervisorTag] === daemon
      this.world.expect(
        !members.some(mayWrite),
        'one-attempt',
        `${run.key} starts on ${system.name}, and may still write on ${daemon}`,
      )
    }
  }

  #checkWhole({ run, program }: VirtualProcess): void {
    const { ranks = 1, perHost = Infinity } = this.#jobOf(run.key)
    const hosts = program.options.env?.['CARDUMEN_GANG_HOSTS']?.split(',') ?? ['its host']
    const isSpread = hosts.every((host) => hosts.filter((each) => each === host).length <= perHost)
    this.world.expect(
      hosts.length === ranks && isSpread,
      'all-or-nothing',
      `the ${ranks} ranks of ${run.key} have got ${hosts.join(', ')}`,
    )
  }

  /** Gangs in different rows share the cores of a host, and nothing else. */
  #checkFits(subject: string, ranks: readonly Placed[]): void {
    const sumOf = (name: string, some: readonly Placed[]): number =>
      some.reduce((sum, { needs }) => sum + (needs[name] ?? 0), 0)
    const rows = ranks.map(({ row }) => ranks.filter((other) => other.row === undefined || other.row === row))
    const gpus = ranks.flatMap((each) => each.gpus)
    const fits =
      rows.every((row) => sumOf('cores', row) <= capacity.cores) &&
      sumOf('memory', ranks) <= capacity.memory &&
      gpus.every((gpu, index) => gpu < capacity.gpu && gpus.indexOf(gpu) === index)
    const texts = ranks.map(({ key, needs }) => `${key} ${JSON.stringify(needs)}`)
    this.world.expect(fits, 'not-overbooked', `${subject} ${texts.join(', ')}`)
  }

  async #expectEnd(work: Promise<unknown>): Promise<boolean> {
    const { world } = this
    const hasEnded = await Promise.race([work.then(() => true), world.sleep(finishMsMax).then(() => false)])
    const left = hasEnded ? [] : [...this.#awaited]
    const found = await Promise.all(left.map((key) => this.insist((system) => findDetached(system, key))))
    const texts = found.map((each, index) => `${left[index]} is ${each?.state}. ${each?.reason ?? ''}`)
    world.expect(hasEnded, 'no-starvation', `these have not ended: ${texts.join(' ')}`)
    return hasEnded
  }
}

function optionsOf(job: Job): Omit<DetachOptions, 'name'> {
  const { person, needs, ranks, perHost, isSliced, retries, items } = job
  const after = job.after === undefined ? [] : [{ name: job.after, acceptsFailure: false }]
  const gang = ranks === undefined ? undefined : { parts: [{ file: 'work', ranks, args: [] }], perHost, isSliced }
  return { submitter: `${person}@laptop`, stopTimeoutMs: 1_000, needs, gang, retries, items, after }
}

/** The same for all ranks of one start. */
function startOf({ attempt, program }: VirtualProcess): string {
  return program.options.env?.[reservationVariable] ?? attempt
}

/** A process does not know its row, so each sliced gang is taken to have one of its own. */
function placedOf({ run, program: { needs = {}, gang, options } }: VirtualProcess): Placed {
  const row = gang?.isSliced === true ? options.env?.[reservationVariable] : undefined
  return { key: run.key, needs, row, gpus: options.env?.['CUDA_VISIBLE_DEVICES']?.split(',').map(Number) ?? [] }
}
