/**
 * The scenario `shared-memory`: members read, write and update cells of one segment through regions, under every fault.
 *
 * Within a generation of the segment, the cells are linearizable, and those under the lock are release consistent. A new
 * generation may begin with older values, but with none that a flush had replaced. Every value is written once, so it
 * tells which write a reader saw.
 *
 * One member only reads and one is lent: neither may ever keep unflushed writes. Budgets are drawn, down to one page. When
 * all is calm, these two are killed and a writer leaves without time to drain, which must lose nothing.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { ownersOfUnflushed } from '../../files/memory/inspect.ts'
import type { Region, RegionAccess, Segment } from '../../files/memory/interface.ts'
import type { System } from '../../system/system.ts'
import { pairEvents } from '../../simulator/checkers/read-history.ts'
import { checkLinearizable } from '../../simulator/checkers/linearizable.ts'
import { kv } from '../../simulator/checkers/models/kv-model.ts'
import { withLocks } from '../../simulator/checkers/models/with-locks.ts'
import { checkRelease } from '../../simulator/checkers/synchronised.ts'
import { type Client, scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const path = '/memory/cells'
const pageBytes = 4_096
/** Indexes of 32-bit elements. The lock's cells share their pages with others. */
const cells = [0, 1, 1_024] as const
const lockedCells = [2, 2_048] as const
const limits = { timeoutMs: 4_000 }
const leaver = 'm1'
const lent = 'm2'
const reader = 'm3'
const budgets = [pageBytes, 2 * pageBytes, 3 * pageBytes]

/** `kept-view`: readers look at an earlier view, instead of asking for a new one. */
type Variant = 'right' | 'kept-view'

interface Mapped {
  readonly segment: Segment
  readonly region: Region
  readonly residentBytesMax: number
  kept?: Readonly<Int32Array>
}

/** `began` and `ended` are logical times: they count the beginnings and ends of writes. */
interface Write {
  readonly cell: number
  readonly generation: string
  readonly began: number
  ended: number
  isFlushed: boolean
}

/** One run of the work under the lock. */
interface Section {
  readonly client: string
  readonly generation: string
  readonly seen: readonly (number | null)[]
  readonly written: readonly number[]
  isCommitted: boolean
}

export const sharedMemoryScenario = scenarioFactory(() => SharedMemoryRun, {
  name: 'shared-memory',
  about:
    'regions of a segment are linearizable, or release consistent under a lock, and no death loses a flushed write',
  members: 4,
  hosts: 3,
  roles: { [lent]: 'daemon' as const },
  tags: { [lent]: { lent: 1 } },
  durationMs: 10_000,
})

class SharedMemoryRun extends SystemRun<Variant> {
  readonly #mapped = new WeakMap<System, Mapped>()
  readonly #budgets = new WeakMap<System, number>()
  /** The writes, by the value that each has written. */
  readonly #writes = new Map<number, Write>()
  readonly #sections: Section[] = []
  /** The generations of the segment, in the order in which they began. */
  readonly #generations: string[] = []
  readonly #firstValues = new Map<string, number>()
  #events = 0

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 2, gapMsMax: this.pick([100, 600]) }, (client) =>
      this.#act(client, this.pick(['get', 'get', 'get', 'put', 'cas', 'lock', 'flush'])),
    )
    for (const member of world.names)
      for (const kind of ['put', 'cas', 'lock', 'flush', 'get'] as const)
        await this.expectSuccess(`${kind} on ${member}`, () => this.#act({ name: `${member}, last`, member }, kind))
    world.check(checkLinearizable(pairEvents(this.history.events, kv), kv))
    await this.#checkSections()
    await this.#checkBudgets()
    await this.#checkCreator()
    await this.#checkDepartures()
  }

  async #checkBudgets(): Promise<void> {
    for (const name of this.world.names)
      await this.world.on(name, async (system) => {
        const { region, residentBytesMax } = await this.#map(system)
        await region.read(0, region.sizeBytes)
        const { residentBytes } = await region.stats()
        this.world.expect(residentBytes <= residentBytesMax, 'budget', `${name} keeps ${residentBytes} bytes.`)
        if (residentBytes < region.sizeBytes) this.count('evicted')
      })
  }

  /** A creator maps a new segment, and another member writes first and dies. */
  async #checkCreator(): Promise<void> {
    const { world } = this
    const [creator, writer] = world.names.filter((name) => name !== lent && world.isUp(name))
    if (creator === undefined || writer === undefined) return
    const claimed = '/memory/claimed'
    await world.on(creator, async (system) => {
      await system.segments.create(claimed, { sizeBytes: pageBytes, pageBytes })
      await system.map(claimed, { protection: 'read-write' })
    })
    await world.on(writer, async (system) => (await system.segments.open(claimed)).write(0, Uint8Array.of(1)))
    world.crash(writer)
    await world.restart(writer)
    const bytes = await this.expectSuccess(`a read after the death of ${writer}`, () =>
      world.on(creator, async (system) => (await system.segments.open(claimed)).read(0, 1)),
    )
    world.expect(bytes?.[0] === 1, 'durability', `Writes were lost with ${writer}.`)
  }

  /** Each departing member is the first to use a new segment, and nothing is flushed. */
  async #checkDepartures(): Promise<void> {
    const { world } = this
    for (const name of [reader, lent, leaver]) {
      const others = world.names.filter((each) => each !== name && world.isUp(each))
      if (!world.names.includes(name) || others.length === 0) continue
      const shape = { sizeBytes: 3 * pageBytes, pageBytes, ownerBytesMax: this.pick(budgets) }
      const on = <Result>(member: string, use: (segment: Segment) => Promise<Result>): Promise<Result> =>
        world.on(member, async (system) => await use(await system.segments.create(`/memory/of-${name}`, shape)))
      await on(name, (segment) => segment.read(0, 1))
      const writers = [name === reader ? this.pick(others) : name, this.pick(others)].slice(0, this.pick([1, 2]))
      for (const [page, writer] of writers.entries())
        await on(writer, (segment) => segment.write(page * pageBytes, Uint8Array.of(1)))
      if (name === leaver) await world.system(name).close({ timeoutMs: 0 })
      else world.crash(name, this.pick(['process', 'machine']))
      const bytes = await this.expectSuccess(`a read without ${name}`, () =>
        on(this.pick(others), (segment) => segment.read(0, shape.sizeBytes)),
      )
      const isWhole = writers.every((_, page) => bytes?.[page * pageBytes] === 1)
      world.expect(isWhole, 'durability', `Writes were lost with ${name}.`)
      this.count('departed')
    }
  }

  async #checkOwner(system: System): Promise<void> {
    const owners = await ownersOfUnflushed(system.internals.member.engine)
    for (const { id, address } of system.members())
      if (owners.includes(address))
        this.world.expect(id !== lent && id !== reader, 'durability', `${id} keeps unflushed writes.`)
  }

  async #act(client: Client, wanted: 'get' | 'put' | 'cas' | 'lock' | 'flush'): Promise<void> {
    const kind = client.member === reader ? 'get' : wanted
    const { world } = this
    const system = world.system(client.member)
    const mapped = await world.on(client.member, () => this.#map(system))
    const on = <Result>(work: () => Promise<Result>): Promise<Result> =>
      world.on(client.member, (now) => {
        if (now !== system) throw new CardumenError('member-died', 'The region belongs to an earlier life.')
        return work()
      })
    const { region, segment } = mapped
    const cell = this.pick(cells)
    const key = `${segment.generation}/${cell}`
    try {
      if (kind === 'flush') await on(() => this.#flush(segment))
      else if (kind === 'lock') await on(() => this.#underLock(client.name, mapped))
      else if (kind === 'get')
        await this.history.record(client.name, { f: 'get', key }, () => on(() => this.#get(mapped, cell)))
      else {
        const value = this.#newValue(segment, cell)
        const expected = kind === 'cas' ? await on(() => this.#get(mapped, cell)) : null
        const swap = (elements: Int32Array): void => {
          if (this.#seen(segment, cell, elements) !== expected) throw new CardumenError('name-clash', 'It has changed.')
          elements[0] = value
        }
        const write = (): Promise<void> =>
          kind === 'put'
            ? region.write(4 * cell, Int32Array.of(value), limits)
            : region.update(Int32Array, cell, cell + 1, swap, limits)
        await this.history.record(
          client.name,
          { f: kind, key, value: kind === 'put' ? value : [expected, value] },
          () => on(write),
        )
        this.#onWritten([value])
        await on(() => this.#checkOwner(system))
      }
      this.count(kind)
    } catch (error) {
      if (isCardumenError(error, 'segment-lost') && this.#mapped.get(system) === mapped) this.#mapped.delete(system)
      throw error
    }
  }

  async #map(system: System): Promise<Mapped> {
    const known = this.#mapped.get(system)
    if (known !== undefined) return known
    await system.segments.create(path, {
      sizeBytes: 3 * pageBytes,
      pageBytes,
      ownerBytesMax: this.pick(budgets),
      ...limits,
    })
    const segment = await system.segments.restore(path, limits)
    if (!this.#generations.includes(segment.generation)) {
      this.#generations.push(segment.generation)
      if (this.#generations.length > 1) this.count('restored')
    }
    const residentBytesMax = this.#budgets.getOrInsertComputed(system, () => this.pick(budgets))
    const protection = system.internals.member.id === reader ? 'read' : 'read-write'
    const region = await system.map(segment, { protection, residentBytesMax, ...limits })
    const mapped = { segment, region, residentBytesMax }
    this.#mapped.set(system, mapped)
    return mapped
  }

  async #get(mapped: Mapped, cell: number): Promise<number | null> {
    const { segment, region } = mapped
    if (this.variant !== 'kept-view') return await this.#read(segment, region, cell)
    mapped.kept ??= await region.view(Int32Array)
    return this.#seen(segment, cell, mapped.kept.subarray(cell))
  }

  async #read(segment: Segment, region: RegionAccess, cell: number): Promise<number | null> {
    return this.#seen(segment, cell, await region.view(Int32Array, cell, cell + 1, limits))
  }

  async #flush(segment: Segment): Promise<void> {
    const before = [...this.#writes.values()].filter(
      (each) => each.generation === segment.generation && each.ended < Infinity,
    )
    await segment.flush(limits)
    for (const write of before) write.isFlushed = true
  }

  async #underLock(client: string, { segment, region }: Mapped): Promise<void> {
    const work = async (locked: RegionAccess): Promise<Section> => {
      const seen: (number | null)[] = []
      const written = lockedCells.map((cell) => this.#newValue(segment, cell))
      const section = { client, generation: segment.generation, seen, written, isCommitted: false }
      this.#sections.push(section)
      for (const [at, cell] of lockedCells.entries()) {
        seen.push(await this.#read(segment, locked, cell))
        await locked.write(4 * cell, Int32Array.of(written[at] ?? 0))
      }
      return section
    }
    const section = await region.withLock('/memory/lock', work, limits)
    section.isCommitted = true
    this.#onWritten(section.written)
  }

  /** A section whose outcome is unknown counts if another has seen its writes. */
  async #checkSections(): Promise<void> {
    const history = this.world.history()
    const seenValues = new Set(this.#sections.flatMap(({ seen }) => seen))
    for (const { client, generation, seen, written, isCommitted } of this.#sections) {
      if (!isCommitted && !written.some((value) => seenValues.has(value))) continue
      const note = (f: string, key: string, value: number | null = null): Promise<unknown> =>
        history.record(client, { f, key, value: f === 'put' ? value : null }, async () => value).catch(tolerate)
      await note('acquire', generation)
      for (const [at, cell] of lockedCells.entries()) {
        await note('get', `${generation}/${cell}`, seen[at])
        await note('put', `${generation}/${cell}`, written[at])
      }
      await note('release', generation)
    }
    this.world.check(checkRelease(pairEvents(history.events, withLocks(kv)), kv))
  }

  #newValue({ generation }: Segment, cell: number): number {
    const value = this.#writes.size + 1
    this.#writes.set(value, { cell, generation, began: ++this.#events, ended: Infinity, isFlushed: false })
    return value
  }

  #onWritten(values: readonly number[]): void {
    for (const value of values) (this.#writes.get(value) as Write).ended = ++this.#events
  }

  /**
   * Returns the value in the first element. If the generation began with that value, returns null, the checkers'
   * initial value.
   */
  #seen({ generation }: Segment, cell: number, elements: Readonly<Int32Array>): number | null {
    const value = elements[0] ?? 0
    const write = this.#writes.get(value)
    if (write?.generation === generation) return value
    const key = `${generation}/${cell}`
    const first = this.#firstValues.getOrInsert(key, value)
    const isKnown = value === first && (value === 0 || write?.cell === cell)
    this.world.expect(isKnown, 'integrity', `Cell ${cell} began with ${first}, and later had the older value ${value}.`)
    const earlier = this.#generations.slice(0, this.#generations.indexOf(generation))
    const isReplaced = [...this.#writes.values()].some(
      (each) =>
        each.isFlushed && each.cell === cell && earlier.includes(each.generation) && each.began > (write?.ended ?? 0),
    )
    this.world.expect(!isReplaced, 'durability', `Cell ${cell} went back to ${value}, which a flush had replaced.`)
    return null
  }
}
