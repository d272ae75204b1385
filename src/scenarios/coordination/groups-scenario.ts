/**
 * The scenario `groups`: every member is in one group, sends bursts of small and large messages, sometimes leaves, and
 * joins again whenever it is out. The resilience follows from the seed.
 *
 * The drawn faults may fail more members than the resilience allows; then only the survivors must agree. After calm,
 * rounds fail r members in the middle of a burst, often the sequencer, and nothing may be lost. With r = 0 they fail one,
 * and only what that one has delivered may be lost.
 */
import type { JoinedGroup } from '../../coordination/groups/interface.ts'
import type { System } from '../../system/system.ts'
import { scenarioFactory, persistently, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'
import type { Violation } from '../../simulator/scenario.ts'

const path = '/groups/board'
const timeLimitMs = 1_000
const settleMs = 120_000
/** Larger than one frame, so that small messages overtake it. */
const padding = new Uint8Array(20_000)

/** `no-tentative`: the members ask for no resilience, so numbers are final at once, but the checks expect it. */
export type GroupsVariant = 'right' | 'no-tentative'
type Note = readonly [text: string, padding?: Uint8Array]

/** One membership, from its join to its end. */
interface Stay {
  readonly name: string
  readonly system: System
  /** The state that it got, followed by its own deliveries. Messages and views are texts that differ from each other. */
  list: string[]
  /** Its own messages that were acknowledged. */
  readonly acknowledged: string[]
  /** True: all that it has delivered or had acknowledged must have survived, because at most r members failed. */
  isBinding: boolean
  joined?: JoinedGroup<Note>
  isOver: boolean
  sent: number
}

export const groupsScenario = scenarioFactory(() => GroupsRun, {
  name: 'groups',
  about: 'the members of a group deliver one order, which survives r failures, and newcomers get the state first',
  members: 4,
  membersMin: 4,
  hosts: 3,
  durationMs: 8_000,
})

class GroupsRun extends SystemRun<GroupsVariant> {
  readonly #stays: Stay[] = []
  #resilience: number | undefined

  protected override program(system: System): void {
    if (this.#resilience !== undefined) void persistently(system, () => this.#attend(system))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const resilience = this.pick([0, 1, 1, 2])
    this.#resilience = resilience
    for (const name of world.names) void world.on(name, (system) => this.program(system)).catch(tolerate)
    await this.runClients({ perMember: 1, gapMsMax: 600 }, ({ member }) => this.#act(member))
    await world.calm()
    if (!(await this.#settle())) return
    for (let round = 0; round < 2; round++) {
      await this.#failDuringBurst(resilience)
      if (!(await this.#settle())) return
    }
  }

  async #attend(system: System): Promise<never> {
    for (;;) {
      const name = `${system.name}/${this.#stays.length}`
      const stay: Stay = { name, system, list: [], acknowledged: [], isBinding: false, isOver: false, sent: 0 }
      this.#stays.push(stay)
      try {
        stay.joined = await this.#join(stay)
        this.count((await stay.joined.ended)?.code ?? 'left')
      } finally {
        stay.isOver = true
      }
    }
  }

  #join(stay: Stay): Promise<JoinedGroup<Note>> {
    const { world } = this
    const lastOf = new Map<string, number>()
    let last: number | undefined
    const add = (text: string, number: number): Promise<void> | undefined => {
      world.expect(number === (last ?? number - 1) + 1, 'total-order', `${stay.name} got ${number} after ${last}`)
      last = number
      stay.list.push(text)
      return world.random.below(20) === 0 ? stay.system.sleep(world.random.below(50)) : undefined
    }
    return stay.system.group<Note, string[]>(path).join({
      resilience: this.variant === 'no-tentative' ? 0 : this.#resilience,
      timeLimitMs,
      getState: () => stay.list,
      setState: (list) => {
        world.expect(stay.list.length === 0, 'state-first', `${stay.name} got the state after a delivery`)
        stay.list = list
        this.count('state received')
      },
      onView: ({ number, members }) => {
        const isWhole = stay.list.length === number - 1
        world.expect(isWhole, 'state-first', `${stay.name} has ${stay.list.length} entries before view ${number}`)
        return add(`view ${number}: ${members.map(({ id }) => id).join()}`, number)
      },
      onMessage: ([text], { number, from }) => {
        const count = Number(text.split('#')[1])
        world.expect(count === (lastOf.get(from.id) ?? count - 1) + 1, 'sender-order', `${text} is out of order`)
        lastOf.set(from.id, count)
        return add(text, number)
      },
    })
  }

  /** The stays of live processes that have joined and not ended. */
  #current(): Stay[] {
    const systems = this.systems()
    return this.#stays.filter(({ system, joined, isOver }) => joined && !isOver && systems.includes(system))
  }

  async #act(member: string): Promise<void> {
    const stay = this.#current().find(({ system }) => system.name === member)
    if (stay === undefined) return
    if (this.world.random.below(20) === 0) await this.world.on(member, () => stay.joined?.leave()).catch(tolerate)
    else await this.#burst(stay, this.pick([1, 1, 3, 8]))
  }

  async #burst(stay: Stay, length: number): Promise<void> {
    const sendOne = async (): Promise<void> => {
      const text = `${stay.name}#${++stay.sent}`
      await stay.joined?.send(this.world.random.below(8) === 0 ? [text, padding] : [text], { timeoutMs: 10_000 })
      stay.acknowledged.push(text)
      this.world.expect(true, 'acknowledged', text)
    }
    await this.world.on(stay.system.name, () => Promise.all(Array.from({ length }, sendOne))).catch(tolerate)
  }

  /** A member that is paused or cut off is put out, which counts as a failure like a crash. */
  async #failDuringBurst(resilience: number): Promise<void> {
    const { world } = this
    const stays = this.#current()
    const bySeniority = stays[0]?.joined?.view.members.map(({ name }) => name) ?? []
    const spared = [...bySeniority]
    const victims = Array.from({ length: Math.max(1, resilience) }, () =>
      spared.splice(this.pick([0, 0, 0, 1]), 1),
    ).flat()
    for (const stay of stays) stay.isBinding = resilience > 0 || !victims.includes(stay.system.name)
    // Often the next sequencer lags, so that it has to fetch what others have.
    const delay = { kind: 'constant', ms: this.pick([1, 100]) } as const
    const repairs: (() => unknown)[] = [world.inject({ kind: 'delay', to: spared[0] ?? '', delay, atMs: 0 })]
    const bursts = Promise.all(stays.map((stay) => this.#burst(stay, 4)))
    for (const name of victims) {
      await world.sleep(world.random.next() * this.pick([0.1, 2, 10, 150]))
      // A sequencer that is cut off would put out all the others, which is more than r failures.
      const mayBeCut = bySeniority.indexOf(name) > bySeniority.indexOf(spared[0] ?? '')
      const how = this.pick(['process', 'machine', 'pause', mayBeCut ? 'cut' : 'pause'])
      if (how === 'pause') world.pause(name)
      else if (how === 'process' || how === 'machine') world.crash(name, how)
      else repairs.push(this.#isolate(name))
      if (how !== 'cut') repairs.push(() => (how === 'pause' ? world.resume(name) : this.#restart(name)))
    }
    const others = stays.filter(({ system }) => !victims.includes(system.name))
    const isWithoutVictims = (): boolean => others.every(({ joined }) => joined?.view.members.length === others.length)
    await this.#expectSoon(isWithoutVictims, `${victims.join()} failed, and the others did not continue without them`)
    for (const repair of repairs) await repair()
    await bursts
  }

  #isolate(name: string): () => void {
    const others = this.world.names.filter((other) => other !== name)
    return this.world.partition([name], others)
  }

  async #restart(name: string): Promise<void> {
    await this.world.restart(name).catch(tolerate)
  }

  /** Waits until all are members and have a last message, then checks everything so far. */
  async #settle(): Promise<boolean> {
    const { world } = this
    const isSettled = (): boolean => {
      const stays = this.#current()
      const isAlike = ({ list, joined }: Stay): boolean =>
        joined?.view.members.length === stays.length && list.length === stays[0]?.list.length
      return stays.length === world.names.length && stays.every(isAlike)
    }
    // A member that was silent at the end of the faults is put out a little later.
    await world.sleep(3 * timeLimitMs)
    if (!(await this.#expectSoon(isSettled, 'the group did not become whole again'))) return false
    const senders = this.#current()
    await Promise.all(senders.map((stay) => this.#burst(stay, 1)))
    await world.sleep(timeLimitMs)
    if (!(await this.#expectSoon(isSettled, 'the members did not all get the last messages'))) return false
    const survivors = this.#current()
    for (const stay of survivors) stay.isBinding = true
    for (const stay of senders.filter((sender) => survivors.includes(sender))) {
      const last = `${stay.name}#${stay.sent}`
      world.expect(stay.acknowledged.includes(last), 'progress', `${last} was sent after calm, and never acknowledged`)
    }
    for (const { claim, text } of checkGroupOrder(this.#stays, survivors)) world.expect(false, claim, text)
    return true
  }

  async #expectSoon(condition: () => boolean, otherwise: string): Promise<boolean> {
    const { world } = this
    for (const endMs = world.nowMs + settleMs; !condition() && world.nowMs < endMs;) await world.sleep(100)
    world.expect(condition(), 'progress', otherwise)
    return condition()
  }
}

/**
 * Checks what the members have delivered: one order, nothing twice, nothing lost within the resilience.
 * @param survivors - the members at the end, when nothing is under way.
 */
function checkGroupOrder(stays: readonly Stay[], survivors: readonly Stay[]): Violation[] {
  const broken: Violation[] = []
  const final = survivors[0]?.list ?? []
  const kept = new Set(final)
  for (const stay of stays) {
    const { name, list, acknowledged, isBinding } = stay
    if (new Set(list).size < list.length) broken.push({ claim: 'no-duplicates', text: `${name} got a message twice` })
    if (!isBinding) continue
    const at = list.findIndex((text, index) => text !== final[index])
    if (at >= 0) broken.push({ claim: 'total-order', text: `${name} has ${list[at]} where others have ${final[at]}` })
    if (survivors.includes(stay) && list.length < final.length)
      broken.push({ claim: 'all-or-none', text: `${name} never got ${final[list.length]}` })
    const lost = acknowledged.find((text) => !kept.has(text))
    if (lost !== undefined) broken.push({ claim: 'resilience', text: `${lost} was acknowledged to ${name}, and lost` })
  }
  return broken
}
