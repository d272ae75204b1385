/**
 * The scenario `calls`: members call each other's services, by name and by capability, with every option a call can
 * have.
 *
 * Each member serves under a shared name and under its own. Calls differ in semantics, time limit, priority, size and
 * when they are cancelled. Streams are read to the end or abandoned. Several large calls share a link, which may break
 * during them. The checks are:
 *
 * - Calls run as often as their semantics say, and errors are truthful about whether they ran.
 * - Answers and items belong to their calls, byte for byte.
 * - Every call ends, and no member rejects what another sends.
 * - After the last fault, every member can reach every name again, with large calls too.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Random } from '../../base/random.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { CallOptions, Semantics } from '../../kernel/service.ts'
import type { System } from '../../system/system.ts'
import type { ExecutionPromise } from '../../simulator/checkers/executions.ts'
import { type Attempt, checkProgress } from '../../simulator/checkers/progress.ts'
import { answerTo, contentOf, isContentOf, Tally, tallyHandlers, type TallyVariant } from './calls-service.ts'
import { type End, endOf, ExecutionLedger } from '../compute/execution-ledger.ts'
import { abortAfter, type Client, scenarioFactory, persistently, SystemRun } from '../../simulator/runs/system-run.ts'

type Operation = 'append' | 'look' | 'fail' | 'count'

const timeoutMsMax = 6_000
/** How much longer than its time limit a call may take without faults. */
const slackMs = 2_000
const sharedName = 'tally'
/** The probability that a client makes several large calls at once. */
const burstChance = 0.06
const burstCallsMax = 6
const largeBytesMax = 400_000
/**
 * The size of a cell while small messages share the link. The last cell of each large message in a burst is smaller
 * than this.
 */
const cellBytes = 16_384
const cellRestBytesMin = 200
const cellRestBytesMax = 2_000
const burstCellsMax = 5
const breakMsMax = 3
/** Large calls made after the last fault: more than one link may have in progress at a time. */
const finalCalls = 40
const finalBursts = 2
/** How long until an unused link is closed. */
const idleMs = 90_000

export const callsScenario = scenarioFactory(() => CallsRun, {
  name: 'calls',
  about: 'calls by name and capability run as often as promised, report truthfully whether they ran, and end',
  members: 3,
  durationMs: 10_000,
})

function ownName(member: string): string {
  return `${sharedName}-${member}`
}

interface Order {
  readonly call: string
  readonly operation: Operation
  readonly target: string | Capability
  readonly delayMs: number
  readonly sizeBytes: number
}

interface Plan extends Order {
  readonly semantics: Semantics | undefined
  readonly options: CallOptions
  readonly givenUpAfterMs: number | undefined
  readonly items: number
}

class CallsRun extends SystemRun<TallyVariant> {
  readonly #ledger = new ExecutionLedger()
  readonly #corrupted: string[] = []
  readonly #capabilities = new Map<string, Capability>()
  readonly #attempts: Attempt[] = []
  #calls = 0

  protected override async program(system: System): Promise<void> {
    const handlers = tallyHandlers(system, this.#ledger, this.#corrupted, this.variant)
    const narrow = { name: ownName(system.name), concurrency: 2, mailbox: 4 }
    await persistently(system, () => system.serve(Tally, handlers, { name: sharedName }))
    const own = await persistently(system, () => system.serve(Tally, handlers, narrow))
    if (own !== undefined) this.#capabilities.set(system.name, own.capability)
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const working = this.runClients({ perMember: 3, gapMsMax: 400 }, (client) => this.#act(client))
    await world.calm()
    const faultsEndedMs = world.nowMs
    await working
    await this.#reachEveryone()
    await this.#sendLarge()
    await this.#breakUnderLarge()
    this.#checkRefusals()
    // Cancelled calls may still run and count too.
    await world.sleep(timeoutMsMax)
    this.#ledger.check(world)
    world.expect(
      this.#corrupted.length === 0,
      'own-content',
      `these calls arrived corrupted: ${this.#corrupted.join(', ')}`,
    )
    const withinMs = timeoutMsMax + slackMs
    world.check(checkProgress(this.#attempts, { faultsEndedMs, withinMs, endedMs: world.nowMs }))
    await this.#checkIdle()
  }

  #act(client: Client): Promise<void> {
    return this.world.random.next() < burstChance ? this.#burst(client) : this.#callOnce(client, this.#draw())
  }

  /** Makes several large calls to one member at once; the link may break during them. */
  async #burst(client: Client): Promise<void> {
    const { names, random } = this.world
    const to = this.pick(names)
    const plans = Array.from({ length: 2 + random.below(burstCallsMax - 1) }, (): Plan => {
      const operation = this.pick(['append', 'look'])
      const sizeBytes = drawLargeBytes(random)
      const drawn = { ...this.#draw(), operation, target: ownName(to), sizeBytes }
      return { ...drawn, delayMs: Math.min(drawn.delayMs, 5) }
    })
    if (this.world.faults.length > 0 && random.next() < 0.6) this.#breakSoon(client.member, to)
    await Promise.all(plans.map((plan) => this.#callOnce(client, plan)))
  }

  #breakSoon(one: string, other: string): void {
    const { random } = this.world
    const atMs = random.next() * breakMsMax
    const window = { atMs, untilMs: atMs + random.next() * breakMsMax }
    this.world.inject({ kind: 'break', from: one, to: other, rate: 0.5, ...window })
  }

  async #callOnce(client: Client, plan: Plan): Promise<void> {
    const promise = promiseOf(plan)
    const invokedMs = this.world.nowMs
    const end = await this.world.on(client.member, (system) => this.#call(system, plan)).catch(endOf)
    this.count(`${plan.operation} ${promise} ${end.how}`)
    this.#ledger.onTold(plan.call, promise, end)
    const operation = `${plan.call} (${plan.operation}, ${end.how})`
    this.#attempts.push({ operation, invokedMs, completedMs: this.world.nowMs })
  }

  #draw(): Plan {
    const { random } = this.world
    const operation = this.pick(['append', 'append', 'append', 'look', 'look', 'fail', 'count'])
    const semantics = this.pick([undefined, undefined, 'at-most-once', 'at-least-once', 'maybe'])
    const isLarge = random.next() < 0.03
    return {
      call: `call ${++this.#calls}`,
      operation,
      target: this.#drawTarget(),
      semantics,
      options: {
        timeoutMs: 20 + random.next() ** 3 * timeoutMsMax,
        priority: this.pick([0, 1, 2, 3]),
        ...(semantics !== undefined && { semantics }),
      },
      givenUpAfterMs: random.next() < 0.15 ? random.next() ** 3 * 1_000 : undefined,
      delayMs: Math.floor(random.next() ** 4 * 500),
      sizeBytes: isLarge ? random.below(largeBytesMax) : random.below(100),
      items: random.below(60),
    }
  }

  #drawTarget(): string | Capability {
    const member = this.pick(this.world.names)
    const target = this.pick(['shared', 'own', 'capability'])
    if (target === 'shared') return sharedName
    return (target === 'capability' && this.#capabilities.get(member)) || ownName(member)
  }

  async #call(system: System, plan: Plan): Promise<End> {
    using limit = abortAfter(system, plan.givenUpAfterMs, 'enough')
    const options = { ...plan.options, signal: limit.signal }
    return await (plan.operation === 'count' ? this.#read(system, plan, options) : this.#ask(system, plan, options))
  }

  async #ask(system: System, plan: Order, options: CallOptions): Promise<End> {
    const { call, operation, target, delayMs, sizeBytes } = plan
    if (operation === 'count') throw new CardumenError('option-invalid', 'A stream is read.')
    const tally = system.open(Tally, target)
    const answer = await tally[operation]({ call, delayMs, body: contentOf(call, sizeBytes) }, options)
    const { length } = answer.body
    const isRight = answer.call === call && length === sizeBytes && operation !== 'fail'
    this.world.expect(isRight, 'own-answer', `${call} was answered with ${length} bytes for ${answer.call}`)
    this.world.expect(
      isContentOf(answerTo(call), answer.body),
      'own-content',
      `the answer to ${call} arrived corrupted`,
    )
    return { how: 'ok', executed: 'yes' }
  }

  /** Reads a stream; one in four is abandoned before its end. */
  async #read(system: System, plan: Plan, options: CallOptions): Promise<End> {
    const { call, target, items, delayMs } = plan
    const leaveAt = this.world.random.next() < 0.25 ? this.world.random.below(items + 1) : items
    let read = 0
    const stream = system.open(Tally, target).count({ call, items, delayMs: Math.min(delayMs, 50) }, options)
    for await (const item of stream) {
      const isRight = item.call === call && item.number === read
      this.world.expect(isRight, 'stream-order', `item ${read} of ${call} is ${JSON.stringify(item)}`)
      read++
      if (read > leaveAt) return { how: 'left', executed: 'yes' }
    }
    this.world.expect(read === items, 'stream-order', `${call} ended after ${read} of ${items} items`)
    return { how: 'ok', executed: 'yes' }
  }

  async #reachEveryone(): Promise<void> {
    const { world } = this
    const targets = [sharedName, ...world.names.map(ownName)]
    const reach = (from: string, target: string): Promise<unknown> =>
      this.expectSuccess(`a call from ${from} to ${target}`, () => {
        const call = `call ${++this.#calls}`
        const input = { call, delayMs: 0, body: new Uint8Array(0) }
        return world.on(from, (system) => system.open(Tally, target).append(input, { timeoutMs: 5_000 }))
      })
    await Promise.all(world.names.flatMap((from) => targets.map((target) => reach(from, target))))
  }

  /** Makes large calls over one link, one after another. */
  async #sendLarge(): Promise<void> {
    const [from = '', to = from] = this.world.names
    for (let left = finalCalls; left > 0; left--) await this.#sendOneLarge(from, to)
  }

  /** Makes several large calls at once, during which the link breaks. */
  async #breakUnderLarge(): Promise<void> {
    const { names, faults } = this.world
    if (faults.length === 0) return
    const burst = async (from: string, to: string): Promise<void> => {
      for (let left = finalBursts; left > 0; left--) {
        this.#breakSoon(from, to)
        await Promise.all(Array.from({ length: burstCallsMax }, () => this.#sendOneLarge(from, to)))
      }
    }
    await Promise.all(names.map((from, index) => burst(from, names[(index + 1) % names.length] ?? from)))
  }

  async #sendOneLarge(from: string, to: string): Promise<void> {
    const { random } = this.world
    const call = `call ${++this.#calls}`
    const order = {
      call,
      operation: 'append',
      target: ownName(to),
      sizeBytes: drawLargeBytes(random),
      delayMs: 0,
    } as const
    await this.expectSuccess(`the large ${call} from ${from} to ${to}`, () =>
      this.world.on(from, (system) => this.#ask(system, order, { timeoutMs: this.withinMs })),
    )
  }

  /** Checks that unused links are closed, which shows that neither side is still waiting for the rest of a message. */
  async #checkIdle(): Promise<void> {
    await this.world.sleep(idleMs)
    for (const name of this.world.names)
      for (const { peer, connections } of this.world.system(name).internals.member.status().links.peers)
        this.world.expect(connections === 0, 'links-idle', `${name} still has a link to ${peer}, which is unused`)
  }

  /** Checks that no member rejected a frame. All members run the same code, so none may send what another rejects. */
  #checkRefusals(): void {
    for (const name of this.world.names) {
      const { framesRefused } = this.world.system(name).internals.member.status().links
      this.world.expect(
        framesRefused === 0,
        'no-refusals',
        `${name} has rejected ${framesRefused} frames from other members`,
      )
    }
  }
}

function drawLargeBytes(random: Random): number {
  const restBytes = cellRestBytesMin + random.below(cellRestBytesMax - cellRestBytesMin)
  return cellBytes * (1 + random.below(burstCellsMax)) + restBytes
}

/** The semantics from the call's options or, by default, from its contract. */
function promiseOf({ operation, semantics }: Plan): ExecutionPromise {
  return semantics ?? (operation === 'look' ? 'at-least-once' : 'at-most-once')
}
