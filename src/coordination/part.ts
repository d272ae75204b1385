/** Connects locks, semaphores, events, leaders, topics, groups and tuple spaces to a member. */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { invalidOption } from '../base/cardumen-error.ts'
import { Lazy } from '../base/lazy.ts'
import { checkTarget, type ResourceTarget } from '../core/naming/resources/client.ts'
import type { Describers, Removers } from '../core/naming/resources/interface.ts'
import type { Closable, CorePart, Part } from '../core/part.ts'
import type { CloseOptions } from '../kernel/closing-time.ts'
import type { Waits } from '../kernel/task-waits.ts'
import type { Groups } from './groups/client.ts'
import type { Group } from './groups/interface.ts'
import { Leaders } from './leaders/client.ts'
import { LockClient, type Locking, WaitQueues } from './locks/client.ts'
import { EventClient, SemaphoreClient } from './signalling/client.ts'
import { Counters } from './signalling/stored-counters.ts'
import { removeTopic, Topics } from './topics/client.ts'
import type { TupleSpaces } from './tuples/client.ts'
import type { TupleSpace } from './tuples/interface.ts'

/** The code that this part imports at its first use. */
export interface CoordinationCode {
  readonly Groups: typeof Groups
  readonly TupleSpaces: typeof TupleSpaces
}

export class CoordinationPart implements Part {
  readonly removers = {
    lock: undefined,
    semaphore: undefined,
    leader: undefined,
    'signalling semaphore': (id, removeResource) => this.counters.remove(id, removeResource),
    event: (id, removeResource) => this.counters.remove(id, removeResource),
    topic: (id, removeResource) => removeTopic(this.#core.member.engine, id, removeResource),
    group: async (id) => (await this.#groups.get()).remove(id),
    space: async (id, removeResource) => (await this.#tupleSpaces.get()).remove(id, removeResource),
  } satisfies Partial<Removers>
  readonly describers: Describers = { space: async (id) => (await this.#tupleSpaces.get()).info(id) }
  readonly #core: CorePart
  readonly #preloaded: CoordinationCode | undefined
  readonly #latest: () => CoordinationPart
  readonly #tupleSpaces = new Lazy(async () => {
    const Loaded = this.#preloaded?.TupleSpaces ?? (await import('./tuples/client.ts')).TupleSpaces
    return new Loaded(this.#core.member, this.#core.resources)
  })
  readonly #groups = new Lazy(async () => {
    const Loaded = this.#preloaded?.Groups ?? (await import('./groups/client.ts')).Groups
    return new Loaded(this.#core.member, this.#core.resources)
  })
  #waitQueues: WaitQueues | undefined
  #counters: Counters | undefined
  #leaders: Leaders | undefined
  #topics: Topics | undefined
  #isLeaving = false

  /** @param latest - returns the part of the system's current member, for the clients that outlive this member. */
  constructor(core: CorePart, preloaded: CoordinationCode | undefined, latest: () => CoordinationPart) {
    this.#core = core
    this.#preloaded = preloaded
    this.#latest = latest
  }

  get topics(): Topics {
    const core = this.#core
    return (this.#topics ??= new Topics(core.member, core.resources, () => core.staged()))
  }

  get leaders(): Leaders {
    this.#leaders ??= new Leaders(this.#core.member, this.#core.resources, this.waiting)
    if (this.#isLeaving) void this.#leaders.close({})
    return this.#leaders
  }

  /** The queues in which this member waits for locks, semaphores and leaderships. */
  get waiting(): WaitQueues {
    return (this.#waitQueues ??= new WaitQueues(this.#core.member))
  }

  /** The stored counters behind events, and behind semaphores that signal. */
  get counters(): Counters {
    return (this.#counters ??= new Counters(this.#core.member, this.#core.resources))
  }

  /** The services that this member has used, and must therefore close. */
  get inUse(): Readonly<Record<'topics' | 'counters', Closable | undefined>> {
    return { topics: this.#topics, counters: this.#counters }
  }

  lock(target: ResourceTarget, kind: 'lock' | 'semaphore', units: number): LockClient {
    const locking = (): Locking => {
      const latest = this.#latest()
      const { member, resources } = latest.#core
      return { clock: member.clock, resources, queues: latest.waiting }
    }
    return new LockClient(locking, target, kind, units)
  }

  signallingSemaphore(target: ResourceTarget, initial: number): SemaphoreClient {
    return new SemaphoreClient(() => this.#latest().counters, target, initial)
  }

  event(target: ResourceTarget): EventClient {
    return new EventClient(() => this.#latest().counters, target)
  }

  tuples(target: ResourceTarget, schema: StandardSchemaV1): TupleSpace {
    checkTarget(target, 'space')
    if (!('~standard' in Object(schema)))
      throw invalidOption('The schema of a tuple space', schema, 'a Standard Schema, such as one of zod')
    const space = async (): Promise<TupleSpace> => (await this.#tupleSpaces.get()).open(target, schema)
    return {
      out: async (tuple, options) => (await space()).out(tuple, options),
      in: async (pattern, options) => (await space()).in(pattern, options),
      rd: async (pattern, options) => (await space()).rd(pattern, options),
      tryIn: async (pattern, options) => (await space()).tryIn(pattern, options),
      tryRd: async (pattern, options) => (await space()).tryRd(pattern, options),
      describe: async (options) => (await space()).describe(options),
      async *failed(options) {
        yield* (await space()).failed(options)
      },
      retry: async (id, options) => (await space()).retry(id, options),
      cancel: async (id, options) => (await space()).cancel(id, options),
    }
  }

  group(target: ResourceTarget): Group {
    checkTarget(target, 'group')
    return {
      join: async (options) => {
        this.#core.member.reach.beginServing()
        return await (await this.#groups.get()).join(target, options)
      },
      members: async (options) => (await this.#groups.get()).members(target, options),
      send: async (message, options) => (await this.#groups.get()).send(target, message, options),
      sendToOne: async (message, options) => (await this.#groups.get()).sendToOne(target, message, options),
    }
  }

  addWaits(to: Waits): void {
    this.#waitQueues?.addWaits(to)
  }

  /** Resolves when the member leads nothing any more, and is in no group. */
  withdraw(options: CloseOptions): Promise<unknown> | undefined {
    this.#isLeaving = true
    this.#counters?.limitClosing(options)
    this.#topics?.limitClosing(options)
    const resigned = this.#leaders?.close(options)
    const left = this.#groups.started?.then((groups) => groups.close(options))
    return left === undefined ? resigned : Promise.all([resigned, left])
  }
}
