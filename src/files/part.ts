/** Connects files and shared memory to a member. Their code is imported when a program first uses them. */
import { reportAs } from '../base/background-errors.ts'
import { Lazy } from '../base/lazy.ts'
import { signalSource } from '../base/signal.ts'
import { engineOutage } from '../base/temporary-errors.ts'
import type { WaitQueues } from '../coordination/locks/client.ts'
import type { Describers, Removers } from '../core/naming/resources/interface.ts'
import type { Closable, CorePart, Part } from '../core/part.ts'
import type { System } from '../core/system-type.ts'
import type { OpenLocalFile } from '../platform/local-file.ts'
import type { Pager, SharedMemory } from './memory/client.ts'
import type { FileStore } from './storage/client.ts'

/** The code that this part imports at its first use. */
export interface FilesCode {
  readonly FileStore: typeof FileStore
  readonly SharedMemory: typeof SharedMemory
}

/** What this part needs from the member's machine. */
export interface FilesEnvironment {
  readonly preloaded?: FilesCode
  /** Left out in a simulation. */
  readonly openLocalFile?: OpenLocalFile
  /** Set on a job's thread, whose member shares the pager of the member that runs the job. */
  readonly pagerOfProcess?: (() => Promise<Pager>) | undefined
}

/** What this part needs from the others. */
interface Neighbours {
  readonly system: System
  queues(this: void): WaitQueues
}

const upkeepDelayMs = 30_000

export class FilesPart implements Part {
  readonly removers = {
    segment: async (id) => (await this.memory.get()).remove(id),
  } satisfies Partial<Removers>
  readonly describers: Describers = { segment: async (id) => (await this.memory.get()).describe(id) }
  readonly memory: Lazy<SharedMemory>
  readonly #core: CorePart
  readonly #store: Lazy<FileStore>
  #isLeaving = false

  constructor(core: CorePart, machine: FilesEnvironment, { system, queues }: Neighbours) {
    const { member, contents, resources, directories } = core
    const { preloaded, openLocalFile, pagerOfProcess } = machine
    this.#core = core
    this.#store = new Lazy(async () => {
      const Loaded = preloaded?.FileStore ?? (await import('./storage/client.ts')).FileStore
      return new Loaded({ member, contents, resources, queues, directories, openLocalFile })
    })
    this.memory = new Lazy(async () => {
      const Loaded = preloaded?.SharedMemory ?? (await import('./memory/client.ts')).SharedMemory
      return new Loaded({ member, system, contents, resources, pager: await pagerOfProcess?.() })
    })
  }

  /** The store of files, if this member has used it and must therefore close it. */
  get inUse(): Closable | undefined {
    return this.#store.started && { close: async () => await (await this.store()).close() }
  }

  store(): Promise<FileStore> {
    return this.#store.get()
  }

  /** A member that only calls leaves the upkeep of its files to the members that serve, which may use no file themselves. */
  offerUpkeepLater(): void {
    const { member } = this.#core
    const offered = signalSource()
    const pass = async (): Promise<void> => {
      if (this.#isLeaving || member.reach.isCaller) return
      offered.abort()
      await this.store().catch(reportAs(member, 'offer the upkeep of files', engineOutage))
    }
    void member.periodic.repeat({ firstAfterMs: upkeepDelayMs, everyMs: upkeepDelayMs, signal: offered.signal, pass })
  }

  /** Resolves when the member has flushed its segments of shared memory. */
  withdraw(): Promise<unknown> | undefined {
    this.#isLeaving = true
    return this.memory.started?.then(
      (memory) => memory.handOver(),
      () => undefined,
    )
  }
}
