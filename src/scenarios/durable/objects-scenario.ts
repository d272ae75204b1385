/**
 * The scenarios `objects` and `transactions`: clients use the accounts of `bank.ts` while members and the engine fail.
 *
 * Scripted faults seldom hit the millisecond of a commit. So afterwards the director makes bursts of calls and aims
 * faults at them, and last a burst without faults, in which every order must succeed.
 */
import { messageOf } from '../../base/thrown.ts'
import { sleep } from '../../kernel/sleep.ts'
import { objectKeyOf } from '../../work/objects/client.ts'
import type { System } from '../../system/system.ts'
import type { Counts } from '../../simulator/result-counts.ts'
import { pick } from '../../simulator/random-streams.ts'
import type { Scenario } from '../../simulator/scenario.ts'
import { BankRecords, bookingsOf, isMeantToFail, type Teller } from './bank-records.ts'
import { execute, isReplicated, type Order, type Receipts, receiptsOf, serveAccounts } from './bank.ts'
import { persistently, SystemRun, systemScenario, tolerate } from '../../simulator/runs/system-run.ts'

/** Only on hosts does an owner keep running without its lease. Calls on one machine are part of `transactions`. */
const variants = {
  objects: {
    about: 'durable objects are linearizable, and their keys, starts, alarms and replicas survive every move',
    hosts: 3,
  },
  transactions: { about: 'transactions and calls are strictly serialisable, and the total of a bank stays constant' },
}
type Name = keyof typeof variants

interface Trap {
  readonly moment: 'before' | 'after'
  readonly delayMs: number
  resolve(member: string): void
}

export const blows = ['crash', 'pause', 'engine-unreachable', 'lease-expiry', 'partition', 'lost answers'] as const
const receiptsUrl = 'file:///simulated/receipts.ts'
const ordersPerBurst = 24
const burstMs = 100
/** A commit is held up for so long, and the fault comes half-way. */
const trappedMs = 40
/** Some commits come after the owners have stopped waiting for the transaction. */
const lateMs = 12_000
const watchLagMsMax = 10
/** Longer than a lease or an alarm, and than every time limit of a call or a transaction. */
const settleMs = 20_000

export function objectsScenario(name: Name, counts?: Counts): Scenario {
  return systemScenario({ name, ...variants[name], members: 3, durationMs: 10_000 }, () => new ObjectsRun(name, counts))
}

class ObjectsRun extends SystemRun<Name> {
  protected override readonly runnable = {
    modules: { 'receipts.ts': () => ({ receipt: (entry) => Promise.resolve(entry) }) satisfies Receipts },
  }
  #isAuditing = false
  #trap: Trap | undefined
  #records: BankRecords | undefined

  protected override async program(system: System): Promise<void> {
    this.#observeCommits(system)
    this.#delayReplicas(system)
    // Some members give objects up all the time.
    const options = pick(system.random, [{}, { idleMs: 200 }, { idleMs: 1_000, activeMax: 2 }])
    await persistently(system, () => system.offerRun({ threads: 1 }))
    await serveAccounts(system, receiptsUrl, options)
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const clients: Promise<void>[] = []
    await this.runClients({ perMember: 1, gapMsMax: 800 }, async () => void clients.push(this.#use(this.#draw())))
    await world.calm()
    for (let burst = 0; burst < 2; burst++) {
      await Promise.all([this.#burst((order) => this.#use(order)), this.#strike()])
      await world.calm()
    }
    await Promise.all(clients)
    await world.sleep(settleMs)
    await world.calm()
    await this.#burst((order) => this.#expectAnswer(order))
    await this.#expectAlarms()
    this.#isAuditing = true
    const tellers = world.names.map((name) => this.#tellerOn(name))
    const listReceipts = () => world.on('m1', (system) => receiptsOf(system, this.#bank.name))
    await this.expectSuccess('the audit', () => this.#bank.audit(tellers, listReceipts))
    for (const verdict of this.#bank.judge()) world.check(verdict)
  }

  get #bank(): BankRecords {
    this.#records ??= new BankRecords('bank', this.world.random)
    return this.#records
  }

  #draw(): Order {
    const isTransaction = this.variant === 'transactions' && this.world.random.below(3) > 0
    return isTransaction ? this.#bank.drawTransaction() : this.#bank.drawCall()
  }

  #tellerOn(member: string): Teller {
    return (order) =>
      this.world.on(member, async (system) => ({
        life: system.internals.member.address,
        states: await execute(system, order),
      }))
  }

  async #attempt(order: Order): Promise<void> {
    const teller = this.#tellerOn(this.pick(this.world.names))
    await this.#bank.attempt(order, teller)
    this.count(order.kind)
    for (const { extra } of bookingsOf(order)) this.count(extra)
    // The member must see its own changes, also in a replica.
    for (const { account, booking } of order.steps)
      if (booking !== undefined && isReplicated(account)) await this.#bank.attempt(this.#bank.readOf(account), teller)
  }

  /** An order with a key is repeated: at once, or when its object may have moved. */
  async #use(order: Order): Promise<void> {
    const delaysMs = order.hasKey ? [0, this.pick([0, 5, 500, 8_000])] : [0]
    await Promise.all(delaysMs.map((ms) => this.world.sleep(ms).then(() => this.#attempt(order).catch(tolerate))))
  }

  async #expectAnswer(order: Order): Promise<void> {
    if (isMeantToFail(order) || bookingsOf(order).some(({ extra }) => extra === 'guard')) return await this.#use(order)
    const failure = await this.#attempt(order).catch(messageOf)
    this.world.expect(failure === undefined, 'progress', `${order.name} failed without a fault: ${String(failure)}`)
  }

  /** No call wakes the accounts before their alarms must have rung. */
  async #expectAlarms(): Promise<void> {
    await this.world.sleep(settleMs + this.clockJumpsMs)
    for (const account of this.#bank.accounts) {
      const [state] = await this.#bank.attempt(this.#bank.readOf(account), this.#tellerOn('m1'))
      this.world.expect(state?.armed === 0, 'alarms', `The alarm of ${account} has not rung.`)
    }
  }

  async #burst(use: (order: Order) => Promise<void>): Promise<void> {
    const { world } = this
    await Promise.all(
      Array.from({ length: ordersPerBurst }, () =>
        world.sleep(world.random.next() * burstMs).then(() => use(this.#draw())),
      ),
    )
  }

  /** Resolves to a member just before it commits an object, or just before it learns that it has. */
  async #nextWriter(): Promise<string | undefined> {
    const { promise, resolve } = Promise.withResolvers<string>()
    this.#trap = { moment: this.pick(['before', 'after']), delayMs: this.pick([trappedMs, trappedMs, lateMs]), resolve }
    return (await Promise.race([promise, this.world.sleep(burstMs)])) ?? undefined
  }

  #observeCommits(system: System): void {
    const { engine } = system.internals.member
    const transact = engine.transact.bind(engine)
    const pass = async (moment: Trap['moment']): Promise<void> => {
      if (this.#trap?.moment !== moment) return
      const { delayMs } = this.#trap
      this.#trap.resolve(system.name)
      this.#trap = undefined
      await sleep(system.internals.member.clock, delayMs, undefined)
    }
    engine.transact = async (transaction) => {
      if (!transaction.then.some(({ key }) => key.startsWith(objectKeyOf('')))) return await transact(transaction)
      await pass('before')
      const result = await transact(transaction)
      await pass('after')
      return result
    }
  }

  /** Otherwise a change would always reach a replica before its answer reaches the caller. */
  #delayReplicas({ random, internals }: System): void {
    const { engine, clock } = internals.member
    const watch = engine.watch.bind(engine)
    const lagMs = (): number => (this.#isAuditing ? 0 : random.below(watchLagMsMax))
    const lagging: typeof watch = async function* (prefix, options) {
      for await (const batch of watch(prefix, options)) {
        await sleep(clock, lagMs(), undefined)
        yield batch
      }
    }
    engine.watch = (prefix, options) => (prefix.startsWith(objectKeyOf('')) ? lagging : watch)(prefix, options)
  }

  async #strike(): Promise<void> {
    const { world } = this
    const blow = this.pick([...blows, 'crash', 'pause'])
    this.count(blow)
    if (blow === 'lost answers') return await this.interruptEngine(world.names, 3 * burstMs)
    await world.sleep((world.random.next() * burstMs) / 2)
    const writer = await this.#nextWriter()
    await world.sleep(trappedMs / 2)
    const member = world.random.below(4) > 0 && writer !== undefined ? writer : this.pick(world.names)
    if (blow === 'crash') {
      world.crash(member, this.pick(['process', 'machine']))
      return void (await world.restart(member))
    }
    const others = world.names.filter((name) => name !== member)
    if (blow === 'partition' && others.length === 0) return
    const heal =
      blow === 'partition' ? world.partition([member], others) : world.inject({ kind: blow, member, atMs: 0 })
    const untilMs = world.nowMs + this.pick([300, 3_000, 15_000, 15_000])
    const clients: Promise<unknown>[] = []
    while (world.nowMs < untilMs) {
      clients.push(this.#use(this.#draw()))
      await world.sleep(world.random.below(1_000))
    }
    // It may still believe that it owns some accounts.
    for (const account of this.#bank.accounts)
      clients.push(this.#bank.attempt(this.#bank.readOf(account), this.#tellerOn(member)).catch(tolerate))
    heal()
    await Promise.all(clients)
  }
}
