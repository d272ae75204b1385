/**
 * The scenario `register`: clients on all members read, write and compare-and-set a register by name. Their results
 * must be linearizable, whatever happens to the servers, the links and the engine.
 *
 * Two members serve it. Reads may be repeated; changes are made at most once. A change whose handler failed may still
 * have been committed, so it counts as unknown, as does one whose server died.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { System } from '../../system/system.ts'
import { pairEvents } from '../../simulator/checkers/read-history.ts'
import { checkLinearizable } from '../../simulator/checkers/linearizable.ts'
import { kv } from '../../simulator/checkers/models/kv-model.ts'
import { Register, registerHandlers, type RegisterVariant } from './register-service.ts'
import { scenarioFactory, persistently, SystemRun } from '../../simulator/runs/system-run.ts'

const serviceName = 'register'
const servers = ['m1', 'm2']
const keys = ['a', 'b', 'c'] as const
const timeoutMs = 4_000

export const registerScenario = scenarioFactory(() => RegisterRun, {
  name: 'register',
  about: 'reads, writes and compare-and-sets of a service that two members serve are linearizable',
  members: 4,
  durationMs: 10_000,
})

class RegisterRun extends SystemRun<RegisterVariant> {
  /** The value last seen by clients for each key, so that a compare-and-set has a chance to match. */
  readonly #lastSeen = new Map<string, string | undefined>()
  #values = 0

  protected override async program(system: System): Promise<void> {
    if (!servers.includes(system.name)) return
    const handlers = registerHandlers(system.internals.member.engine, this.variant)
    await persistently(system, () => system.serve(Register, handlers, { name: serviceName }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 2, gapMsMax: 300 }, (client) => this.#operate(client.name, client.member))
    for (const name of world.names)
      for (const key of keys)
        await this.expectSuccess(`a read of ${key} from ${name}`, () => this.#read(`${name}, last`, name, key))
    world.check(checkLinearizable(pairEvents(this.history.events, kv), kv))
  }

  async #operate(client: string, member: string): Promise<void> {
    const key = this.pick(keys)
    switch (this.pick(['read', 'read', 'write', 'cas'])) {
      case 'read':
        await this.#read(client, member, key)
        return
      case 'write':
        return this.#write(client, member, key)
      case 'cas':
        return this.#compareAndSet(client, member, key)
    }
  }

  async #read(client: string, member: string, key: string): Promise<void> {
    const run = async (system: System): Promise<string | null> =>
      (await system.open(Register, serviceName).read({ key }, { timeoutMs })) ?? null
    const found = await this.history.record(client, { f: 'get', key }, () => this.world.on(member, run))
    this.#lastSeen.set(key, found ?? undefined)
    this.count('read')
  }

  async #write(client: string, member: string, key: string): Promise<void> {
    const value = `v${++this.#values}`
    await this.history.record(client, { f: 'put', key, value }, () =>
      this.world.on(member, (system) => system.open(Register, serviceName).write({ key, value }, { timeoutMs })),
    )
    this.#lastSeen.set(key, value)
    this.count('write')
  }

  async #compareAndSet(client: string, member: string, key: string): Promise<void> {
    const expected = this.#lastSeen.get(key)
    const next = `v${++this.#values}`
    const run = async (system: System): Promise<void> => {
      const isDone = await system.open(Register, serviceName).cas({ key, expected, next }, { timeoutMs })
      if (!isDone) throw new CardumenError('option-invalid', 'It did not match.')
    }
    await this.history.record(client, { f: 'cas', key, value: [expected ?? null, next] }, () =>
      this.world.on(member, run),
    )
    this.#lastSeen.set(key, next)
    this.count('cas')
  }
}
