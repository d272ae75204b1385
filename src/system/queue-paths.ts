/** Finds queues by their paths from the system's root. It reads the directory's rows, so it needs only the engine. */
import { BoundedMap } from '../base/bounded-map.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import type { Participant } from '../core/store/participant.ts'
import { enterQueue, isQueueEntered } from '../work/queues/client.ts'
import { namesToRow } from '../core/naming/directory/client.ts'
import { resourceAt } from '../core/naming/resources/creation.ts'

/** How long a queue's id is cached. Members cache their look-ups for the same time. */
const trustedMs = 1_000
const queuesKnownMax = 1_024

export class QueuePaths {
  readonly #member: Participant
  readonly #root: () => Promise<Capability>
  readonly #queues = new BoundedMap<string, { readonly id: Promise<string>; readonly atMs: number }>(queuesKnownMax)

  constructor(member: Participant, root: () => Promise<Capability>) {
    this.#member = member
    this.#root = root
  }

  /** Creates the queue if need be. */
  idOf(given: string): Promise<string> {
    const { engine, clock } = this.#member
    const path = `/${namesToRow(given).join('/')}`
    const cached = this.#cachedIdOf(path)
    if (cached !== undefined) return cached
    const id = this.#root().then(async (root) => {
      const found = await resourceAt(this.#member, root, path, 'queue')
      await enterQueue(engine, found)
      return found.id
    })
    this.#queues.set(path, { id, atMs: clock.now() })
    id.catch(() => this.#queues.delete(path))
    return id
  }

  /** Undefined if `idOf` might create the queue. @param path - in its normal form. */
  async knownIdOf(path: string): Promise<string | undefined> {
    const { engine, clock } = this.#member
    const cached = this.#cachedIdOf(path)
    if (cached !== undefined) return await cached
    const atMs = clock.now()
    const { id } = await resourceAt(this.#member, await this.#root(), path, 'queue')
    if (!(await isQueueEntered(engine, id))) return undefined
    this.#queues.set(path, { id: Promise.resolve(id), atMs })
    return id
  }

  #cachedIdOf(path: string): Promise<string> | undefined {
    const known = this.#queues.get(path)
    return known !== undefined && this.#member.clock.now() - known.atMs < trustedMs ? known.id : undefined
  }
}
