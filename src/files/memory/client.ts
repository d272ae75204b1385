/** `system.segments` and `system.map`. As with locks, the member checks a capability itself, at most a second before each use. */
import { BoundedMap } from '../../base/bounded-map.ts'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { checkCount, checkOneOf } from '../../base/option-checks.ts'
import { defaultTimeoutMs } from '../../kernel/calls/calls.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import type { Member } from '../../kernel/member.ts'
import { request } from '../../core/store/engine-request.ts'
import type { Contents } from '../../core/contents/client.ts'
import type { FileStat } from '../storage/interface.ts'
import { blockBytes } from '../../core/members/content-operations.ts'
import { checkTarget, resourceIs, type Resources, type ResourceUse } from '../../core/naming/resources/client.ts'
import { mayBeFile } from '../../core/naming/file-objects.ts'
import type { System } from '../../core/system-type.ts'
import { type Reads, readsOf, WritableFile, type Writes, writesOf } from './backings.ts'
import { describeSegment } from './inspect.ts'
import {
  type CreateSegmentOptions,
  type RegionOptions,
  type MemoryOptions,
  type Region,
  residentBytesDefault,
  type Segment,
  segmentBytesMax,
  type Segments,
} from './interface.ts'
import { MemberPager } from './pager.ts'
import type { Pager, SegmentSource, Source } from './pager-protocol.ts'
import { checkOptions, copyOf, limited, MappedRegion, rangeIn } from './region.ts'
import { headPrefix, isLost, putHead, readState, removeSegment, segmentUnknown } from './rows.ts'

export type { Pager } from './pager-protocol.ts'

const pageBytesDefault = 65_536
const pageSizes = Array.from({ length: 9 }, (_, power) => 4_096 * 2 ** power)
/** The widest element of a typed array. */
const alignmentBytes = 8
const createdKnownMax = 4_096
const reading: ResourceUse = { rights: rights.read, operation: 'read' }
const writing: ResourceUse = { rights: rights.modify, operation: 'write' }

export interface MemoryParts {
  readonly member: Member
  readonly system: System
  readonly contents: Contents
  readonly resources: Resources
  /** For the member of a job's thread: the pager of the member that runs the thread. */
  readonly pager: Pager | undefined
}

interface Opened {
  readonly source: Source
  readonly capability: Capability
  readonly file?: FileStat
}

interface KnownSegments {
  readonly opened: WeakMap<object, Opened>
  /** The ids of the segments for which this program has called `create`. */
  readonly created: BoundedMap<string, true>
}

/** Keyed by system, since a segment outlives the member that has opened it. */
const knownBySystem = new WeakMap<object, KnownSegments>()

export class SharedMemory implements Segments {
  readonly pager: Pager
  readonly #parts: MemoryParts

  constructor(parts: MemoryParts) {
    this.#parts = parts
    this.pager = parts.pager ?? new MemberPager(parts.member, parts.contents)
  }

  async create(path: string, options: CreateSegmentOptions): Promise<Segment> {
    checkOptions(options, 'segments.create', ['sizeBytes', 'pageBytes', 'ownerBytesMax'])
    const { sizeBytes, pageBytes = pageBytesDefault, ownerBytesMax, ...limits } = options
    checkCount('sizeBytes', sizeBytes, 1, segmentBytesMax)
    checkOneOf('pageBytes', pageBytes, pageSizes)
    if (ownerBytesMax !== undefined) checkCount('ownerBytesMax', ownerBytesMax, pageBytes)
    const { member, resources } = this.#parts
    const resource = await resources.open(path, 'segment', writing, withDefault(limits))
    const { id, object, capability } = resource
    const head = { path: resource.path, sizeBytes, pageBytes, generation: this.#draw(), isDirty: false, blocks: [] }
    await request(member, { subject: resource.path, ...limits }, (guard) =>
      guard.transact({
        conditions: [resourceIs(object, resource), { kind: 'absent', key: headPrefix + id }],
        then: [putHead(id, ownerBytesMax === undefined ? head : { ...head, ownerBytesMax })],
      }),
    )
    const segment = await this.open(capability, limits)
    this.#known.created.set(id, true)
    if (segment.sizeBytes === sizeBytes && segment.pageBytes === pageBytes) return segment
    const shape = `${segment.sizeBytes} bytes in pages of ${segment.pageBytes}`
    throw new CardumenError('name-exists', `The segment ${resource.path} exists already, with ${shape}.`)
  }

  open(target: string | Capability, options: MemoryOptions = {}): Promise<Segment> {
    return this.#open(target, options, false)
  }

  restore(target: string | Capability, options: MemoryOptions = {}): Promise<Segment> {
    return this.#open(target, options, true)
  }

  async map(target: Segment | string | Capability, options: RegionOptions = {}): Promise<Region> {
    checkOptions(options, 'map', ['offset', 'sizeBytes', 'protection', 'paging', 'residentBytesMax'])
    const { offset = 0, sizeBytes: wantedBytes, protection = 'read', paging = 'demand', ...others } = options
    const { residentBytesMax = residentBytesDefault, ...limits } = others
    checkCount('residentBytesMax', residentBytesMax, 1)
    checkOneOf('protection', protection, ['read', 'read-write'])
    checkOneOf('paging', paging, ['demand', 'whole'])
    if (offset % alignmentBytes !== 0) throw invalidOption('offset', offset, `a multiple of ${alignmentBytes}`)
    const opened = await this.#resolve(target, limits)
    const { source, capability } = opened
    const sizeBytes = wantedBytes ?? Math.max(0, source.sizeBytes - offset)
    const range = rangeIn(source.sizeBytes, offset, sizeBytes)
    const mayRead = (given: MemoryOptions): Promise<unknown> | undefined =>
      source.kind === 'file' ? undefined : this.#check(capability, reading, given)
    await mayRead(limits)
    // The range may begin and end inside a page.
    const wholeBytes = sizeBytes + 2 * (source.kind === 'file' ? blockBytes : source.pageBytes)
    const budgetBytes = Math.max(residentBytesMax, paging === 'whole' ? wholeBytes : 0)
    const { reads, writes } =
      protection === 'read'
        ? { reads: await readsOf(this.pager, { source, budgetBytes }), writes: undefined }
        : await this.#writable(target, opened, budgetBytes, limits)
    const mayWrite = async (given: MemoryOptions): Promise<Writes> => {
      if (writes === undefined)
        throw new CardumenError('right-missing', "The region is read-only; map it with protection: 'read-write'.")
      if (source.kind === 'segment') await this.#check(capability, writing, given)
      return writes
    }
    const { system, resources } = this.#parts
    const region = new MappedRegion({
      reads,
      offset,
      sizeBytes,
      mayRead,
      mayWrite,
      takeLock: async (lock, given) => ({
        id: (await resources.open(lock, 'lock', 'modify', withDefault(given))).id,
        hold: await system.lock(lock).holdAsync(withDefault(given)),
      }),
    })
    try {
      if (paging === 'whole') await reads.view(range, limits)
      return region
    } catch (error) {
      await region.close()
      throw error
    }
  }

  describe(id: string): Promise<string> {
    return describeSegment(this.#parts.member, id)
  }

  /** Deletes what a segment has stored, when it is destroyed. */
  remove(id: string): Promise<void> {
    return removeSegment(this.#parts.member.engine, id)
  }

  /** Flushes and gives up the segments whose writes this member keeps. */
  async handOver(): Promise<void> {
    if (this.pager instanceof MemberPager) await this.pager.handOver()
  }

  async #writable(
    target: unknown,
    { source, capability, file }: Opened,
    budgetBytes: number,
    options: MemoryOptions,
  ): Promise<{ readonly reads: Reads; readonly writes: Writes }> {
    const { member, system } = this.#parts
    if (source.kind === 'segment') {
      await this.#check(capability, writing, options)
      const claims = this.#known.created.get(source.id) === true
      return {
        reads: await readsOf(this.pager, { source, budgetBytes, claims }, options),
        writes: writesOf(this.pager, source),
      }
    }
    if (typeof target !== 'string' || file === undefined)
      throw new CardumenError('right-missing', 'A capability names one version of a file; map its path to write to it.')
    // Checks the right to edit.
    await system.files.edit(target)
    const open = async (stat: FileStat): Promise<Reads> =>
      await readsOf(this.pager, { source: await sourceOf(system, stat), budgetBytes })
    const writable = new WritableFile(
      { member, files: system.files.withoutHashing(), path: target, open },
      file,
      await open(file),
    )
    return { reads: writable, writes: writable }
  }

  async #open(target: string | Capability, options: MemoryOptions, restores: boolean): Promise<Segment> {
    checkTarget(target, 'segment')
    checkOptions(options)
    const { member, resources } = this.#parts
    return await request(member, { subject: 'Opening a segment', ...options }, async (guard) => {
      const { id, capability } = await resources.existing(target, ['segment'])
      if (restores) await this.#check(capability, writing, options)
      for (;;) {
        const state = await readState(member.engine, id)
        if (state === undefined) throw segmentUnknown()
        const { sizeBytes, pageBytes, generation } = state.head
        if (!restores || !isLost(state))
          return this.#segmentOf({ kind: 'segment', id, generation, sizeBytes, pageBytes }, capability)
        const restored = { ...state.head, generation: this.#draw(), isDirty: false }
        await guard.transact({ conditions: [state.unchanged], then: [putHead(id, restored)] })
      }
    })
  }

  get #known(): KnownSegments {
    const { memberships } = this.#parts.system
    const known = knownBySystem.get(memberships) ?? { opened: new WeakMap(), created: new BoundedMap(createdKnownMax) }
    knownBySystem.set(memberships, known)
    return known
  }

  #segmentOf(source: SegmentSource, capability: Capability): Segment {
    const { sizeBytes, pageBytes, generation } = source
    const allow = async (use: ResourceUse, options: MemoryOptions): Promise<Pager> => {
      checkOptions(options)
      const { system } = this.#parts
      const internals = await system.memberships.gate.call(options, () => Promise.resolve(system.internals))
      const memory = internals.member === this.#parts.member ? this : await internals.files.memory.get()
      await memory.#check(capability, use, options)
      return memory.pager
    }
    const segment: Segment = {
      capability,
      sizeBytes,
      pageBytes,
      generation,
      async read(offset, wantedBytes, options = {}) {
        const range = limited(rangeIn(sizeBytes, offset, wantedBytes))
        const pager = await allow(reading, options)
        return await pager.read({ source, ...range }, options)
      },
      async write(offset, elements, options = {}) {
        const bytes = copyOf(elements)
        rangeIn(sizeBytes, offset, bytes.length)
        const pager = await allow(writing, options)
        await pager.commit({ source, changes: [{ offset, bytes }] }, options)
      },
      async flush(options = {}) {
        const pager = await allow(writing, options)
        await pager.flush(source, options)
      },
      destroy: () => this.#parts.system.standard(capability).destroy(),
    }
    this.#known.opened.set(segment, { source, capability })
    return segment
  }

  async #resolve(target: Segment | string | Capability, options: MemoryOptions): Promise<Opened> {
    if (typeof target !== 'string' && !(target instanceof Capability)) {
      const opened = this.#known.opened.get(target)
      if (opened !== undefined) return opened
      throw invalidOption(
        'What to map',
        typeof target,
        'a path, a capability, or a segment that this member has opened',
      )
    }
    const { system } = this.#parts
    const files = system.files.withoutHashing()
    const stat = typeof target === 'string' || mayBeFile(target) ? await files.stat(target) : undefined
    if (stat?.kind !== 'file') return await this.#resolve(await this.open(stat?.capability ?? target, options), options)
    return { source: await sourceOf(system, stat), capability: stat.capability, file: stat }
  }

  /** Checks the rights. Returns undefined instead of a promise if the answer is cached. */
  #check(capability: Capability, use: ResourceUse, options: MemoryOptions): Promise<unknown> | undefined {
    const { resources } = this.#parts
    if (resources.cached(capability, 'segment', use) !== undefined) return undefined
    return resources.open(capability, 'segment', use, withDefault(options))
  }

  #draw(): string {
    return this.#parts.member.crypto.randomBytes(8).toHex()
  }
}

/** Checks the right to read. */
async function sourceOf(system: System, stat: FileStat): Promise<Source> {
  if (stat.digest === undefined)
    throw new CardumenError('wrong-kind', 'A file of another server can change, so it cannot be mapped.', {
      hint: 'Copy it into the system with files.copy.',
    })
  const { records } = await system.internals.files.store()
  const { digest, sizeBytes, layers } = (await records.open(stat.capability, 'read')).record
  return { kind: 'file', digest, sizeBytes, layers }
}

function withDefault({ signal, timeoutMs = defaultTimeoutMs }: MemoryOptions): MemoryOptions {
  return { signal, timeoutMs }
}
