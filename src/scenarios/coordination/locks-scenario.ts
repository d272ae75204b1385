/**
 * The scenario `locks`: `system.lock` and `system.semaphore` under every fault.
 *
 * A member whose lease has ended may still believe that it holds. So a use counts as valid if the engine confirms
 * afterwards that the lease still exists. Valid uses must exclude each other, and a store that checks tokens must accept
 * their writes. The others may do anything, except get a write accepted out of order.
 */
import type { Hold, SystemSemaphore } from '../../coordination/locks/interface.ts'
import type { System } from '../../system/system.ts'
import { checkExclusion, type StoreWrite, type Tenure } from '../../simulator/checkers/check-exclusion.ts'
import type { Counts } from '../../simulator/result-counts.ts'
import type { MemberScenarioOptions } from '../../simulator/members/world.ts'
import type { Scenario } from '../../simulator/scenario.ts'
import { SystemRun, systemScenario, tolerate } from '../../simulator/runs/system-run.ts'

const unitsOf = { lock: 1, semaphore: 3 } as const
/** Long enough for a request to be known everywhere, when there are no faults. */
const settleMs = 1_000

type Kind = keyof typeof unitsOf
type Variant = 'right' | 'unfenced'

/** Its times count events, because many grants happen in one instant. */
interface Use extends Tenure {
  readonly kind: Kind
  readonly count: number
  untilMs: number
  isValid: boolean
}

export function locksScenario(
  variant: Variant = 'right',
  counts?: Counts,
  layout: Pick<MemberScenarioOptions, 'hosts'> = { hosts: 3 },
): Scenario {
  return systemScenario(
    {
      name: 'locks',
      about: 'locks and semaphores exclude, their tokens fence former holders, and waiting is fair',
      members: 4,
      durationMs: 20_000,
      ...layout,
    },
    () => new LocksRun(variant, counts),
  )
}

class LocksRun extends SystemRun<Variant> {
  readonly #uses: Use[] = []
  readonly #writes: StoreWrite[] = []
  #fence = 0
  #events = 0

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 2, gapMsMax: this.pick([300, 3_000]) }, ({ member }) =>
      world.on(member, (system) => this.#work(system)),
    )
    this.#checkLock()
    this.#checkSemaphore()
    for (const kind of ['lock', 'semaphore'] as const) {
      for (const member of world.names)
        await this.expectSuccess(`the ${kind} on ${member}`, async () => (await this.#takeAll(member, kind)).release())
      await this.expectSuccess(`a queue at the ${kind}`, () => this.#checkFairness(kind))
    }
  }

  async #work(system: System): Promise<void> {
    const kind = this.pick(['lock', 'lock', 'semaphore'])
    const uses: Use[] = []
    for (let left = this.pick([1, 1, 3]); left > 0; left--) {
      const count = 1 + this.world.random.below(unitsOf[kind])
      const timeoutMs = this.pick([0, 3, 100, 15_000, 15_000])
      const hold = await open(system, kind).holdAsync({ count, timeoutMs }).catch(tolerate)
      if (hold === undefined) this.count('gave up')
      else uses.push(await this.#use(system, hold, kind, count))
    }
    const { engine, ownership } = system.internals.member
    const row = await engine.get(`member/${system.name}`)
    for (const use of uses) use.isValid = row?.lease === ownership.leaseId
  }

  async #use(system: System, hold: Hold, kind: Kind, count: number): Promise<Use> {
    const { token } = hold
    const use = { holder: system.name, kind, count, token, fromMs: ++this.#events, untilMs: Infinity, isValid: false }
    this.#uses.push(use)
    this.count(kind)
    if (kind === 'lock') this.#write(token)
    // A second write is delayed on its way, and may arrive after its member has released, stopped or died.
    if (kind === 'lock') void this.world.sleep(this.pick([10, 200])).then(() => this.#write(token))
    await system.sleep(this.pick([1, 20, 300]))
    use.untilMs = ++this.#events
    hold.release()
    return use
  }

  #write(token: number): void {
    const isAccepted = token >= this.#fence || this.variant === 'unfenced'
    if (isAccepted) this.#fence = token
    else this.count('refused')
    this.#writes.push({ token, atMs: ++this.#events, isAccepted })
  }

  #checkLock(): void {
    const uses = this.#uses.filter(({ kind }) => kind === 'lock')
    const valid = uses.filter(({ isValid }) => isValid)
    const refused = this.#writes.filter(({ isAccepted }) => !isAccepted)
    this.world.check(checkExclusion({ tenures: valid }))
    this.world.check(checkExclusion({ tenures: uses.map(inTokenOrder), writes: this.#writes }))
    for (const { holder, token, untilMs } of valid) {
      const wasRefused = refused.some((write) => write.token === token && write.atMs < untilMs)
      this.world.expect(!wasRefused, 'exclusion', `The store refused token ${token} while ${holder} held the lock.`)
    }
  }

  #checkSemaphore(): void {
    const uses = this.#uses.filter(({ kind }) => kind === 'semaphore')
    const valid = uses.filter(({ isValid }) => isValid)
    this.world.check(checkExclusion({ tenures: uses.map(inTokenOrder), writes: [] }))
    for (const { holder, fromMs } of valid) {
      const beside = valid.filter((other) => other.fromMs <= fromMs && fromMs < other.untilMs)
      const taken = beside.reduce((sum, { count }) => sum + count, 0)
      this.world.expect(taken <= unitsOf.semaphore, 'exclusion', `${taken} units were held after a grant to ${holder}.`)
    }
  }

  async #checkFairness(kind: Kind): Promise<void> {
    const { world } = this
    const first = await this.#takeAll(this.pick(world.names), kind)
    const order: number[] = []
    const requests: Promise<void>[] = []
    for (let number = 1; number <= 6; number++) {
      const onGranted = (hold: Hold): void => {
        order.push(number)
        hold.release()
      }
      requests.push(this.#takeAll(this.pick(world.names), kind).then(onGranted, tolerate))
      await world.sleep(settleMs)
    }
    first.release()
    await Promise.all(requests)
    world.expect(
      order.join('') === '123456',
      'fairness',
      `Requests 1 to 6 got the ${kind} in the order ${order.join(', ')}.`,
    )
  }

  #takeAll(member: string, kind: Kind): Promise<Hold> {
    return this.world.on(member, (system) =>
      open(system, kind).holdAsync({ count: unitsOf[kind], timeoutMs: this.withinMs }),
    )
  }
}

function open(system: System, kind: Kind): SystemSemaphore {
  return kind === 'lock' ? system.lock('/locks/store') : system.semaphore('/locks/pool', unitsOf.semaphore)
}

/** For checking only that no token was granted twice. */
function inTokenOrder({ holder, token }: Use): Tenure {
  return { holder, token, fromMs: token }
}
