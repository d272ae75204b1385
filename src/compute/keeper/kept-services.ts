/** What `System` has of kept services. It loads the rest at first use, so that joining does not pay for it. */
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { LookupOptions } from '../../kernel/ports/route.ts'
import type { Service } from '../../kernel/service.ts'
import type { KeeperParts, ServiceClient } from './client.ts'
import type { ServiceLogLine, ServiceLogsOptions, Services } from './interface.ts'
import type { Contract, ReadyRow } from './rows.ts'

export class KeptServices {
  readonly #parts: KeeperParts
  /** Set in a process that is a copy. */
  readonly #copy: string | undefined
  readonly #Client: typeof ServiceClient | undefined
  #served: Omit<ReadyRow, 'address'> & { readonly contracts: readonly Contract[] } = { contracts: [] }
  #lastReport = Promise.resolve()

  constructor(parts: KeeperParts, copy: string | undefined, Client: typeof ServiceClient | undefined) {
    this.#Client = Client
    this.#parts = parts
    this.#copy = copy
  }

  readonly services: Services = {
    list: async (...given) => (await this.client()).list(...given),
    describe: async (...given) => (await this.client()).describe(...given),
    whenRunning: async (...given) => (await this.client()).whenRunning(...given),
    upgrade: async (...given) => (await this.client()).upgrade(...given),
    restart: async (...given) => (await this.client()).restart(...given),
    rollback: async (...given) => (await this.client()).rollback(...given),
    remove: async (...given) => (await this.client()).remove(...given),
    output: async (...given) => (await this.client()).output(...given),
    logs: (...given) => this.#logs(...given),
    reportReady: () => this.reportReady(),
  }

  async client(): Promise<ServiceClient> {
    return new (this.#Client ?? (await import('./client.ts')).ServiceClient)(this.#parts)
  }

  /** Undefined if the capability is not that of a kept service. */
  async copiesAt(capability: Capability, options: LookupOptions): Promise<Capability[] | undefined> {
    const found = await this.#parts.resources.keptService(capability)
    return found && (await import('./serving-copies.ts')).findCopies(this.#parts.member, found, options)
  }

  /** In a copy, the first capability becomes the one that the service's path leads to. Durable objects have none. */
  reportReady(service?: Service, capability?: Capability, concurrency?: number): Promise<void> {
    const copy = this.#copy
    const hasPath = capability !== undefined
    if (copy === undefined || (hasPath && this.#served.capability !== undefined)) return this.#lastReport
    const others = this.#served.contracts.filter((each) => each.hasPath || each.service !== service?.name)
    const added = service ? [{ service: service.name, operations: Object.keys(service.operations), hasPath }] : []
    const served = { ...(hasPath ? { capability, concurrency } : this.#served), contracts: [...others, ...added] }
    this.#served = served
    return (this.#lastReport = this.#lastReport.then(async () =>
      (await import('./serving-copies.ts')).writeReady(this.#parts.member, copy, served),
    ))
  }

  async *#logs(path: string, options?: ServiceLogsOptions): AsyncGenerator<ServiceLogLine> {
    yield* (await this.client()).logs(path, options)
  }
}
