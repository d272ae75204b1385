/**
 * One life of an algorithm's machine on a live member, with the member's links and timers, and a log of records on its disk.
 *
 * It keeps the contract of `src/base/machine.ts`, except that a failing disk ends the run. `live-contracts.ts` says why every
 * effect is reported before it is executed.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { decode, encode } from '../../base/codec/codec.ts'
import { type Address, incarnationOf, instant, memberOf } from '../../base/identifiers.ts'
import type { Effects, Input } from '../../base/machine.ts'
import type { Random } from '../../base/random.ts'
import { messageOf } from '../../base/thrown.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { afterAnyDelay, type Cancel } from '../../platform/clock.ts'
import type { Disk } from '../../platform/disk.ts'
import type { System } from '../../system/system.ts'
import { dataKey } from '../../simulator/explorer/canonical-text.ts'
import { clonePlain } from '../../simulator/explorer/plain-data.ts'
import { randomStream } from '../../simulator/random-streams.ts'
import type { Asker } from '../../core/store/retry.ts'
import { HostedMachine, type HostedState, isNotice, type Notice } from '../protocol/hosted-machine.ts'
import type { Variant } from '../protocol/variant.ts'
import { RecordLog } from '../record-log/record-log.ts'
import { Conductor, type Given, Participant, type Reported, type MemberSetup } from './live-contracts.ts'
import { Outbox } from './ordered-sender.ts'

type AnyInput = Input<unknown, unknown, unknown, unknown>

/** Enters the run. Disposing of the result stops the machine at once. */
export async function takePart(
  system: System,
  variant: Variant,
  setup: MemberSetup,
  disk: Disk,
): Promise<AsyncDisposable> {
  await using owned = new AsyncDisposableStack()
  const log = owned.use(await RecordLog.open(disk, `${memberOf(setup.life)}.log`))
  const member = new LiveMember(system, variant, setup, log)
  const served = await system.serve(Participant, {
    meet: (lives) => member.meet(lives),
    give: (batch) => batch.forEach((bytes) => member.take(decode(bytes) as Given)),
  })
  owned.defer(() => served.close({ timeoutMs: 0 }))
  owned.defer(() => member.close())
  const entry = { life: setup.life, capability: served.capability, records: log.recovered.length }
  await system.open(Conductor, setup.conductor).enter(entry)
  return owned.move()
}

class LiveMember implements Effects<unknown, unknown, unknown, unknown> {
  readonly #system: System
  readonly #self: Address
  readonly #machine: HostedMachine
  readonly #hasDetector: boolean
  readonly #log: RecordLog
  readonly #random: Random
  readonly #asker: Asker
  readonly #reports: Outbox<Reported>
  /** The latest life of each other member. */
  readonly #peers = new Map<string, { readonly life: Address; readonly outbox: Outbox<Given> }>()
  readonly #timers = new Map<string, Cancel>()
  /** Messages from members that started a moment earlier. */
  readonly #early: AnyInput[] = []
  /** For each record that is not on disk yet, the sends and outcomes that followed it. */
  readonly #heldBack: Reported[][] = []
  #state: HostedState | undefined
  #originMs = 0
  #isBroken = false
  #isClosed = false

  constructor(system: System, variant: Variant, { life, members, seed, conductor }: MemberSetup, log: RecordLog) {
    this.#system = system
    this.#self = life
    this.#machine = new HostedMachine(variant, members)
    this.#hasDetector = variant.algorithm.detector
    this.#log = log
    this.#random = randomStream(seed, life)
    this.#asker = { clock: system.clock, hasLeft: () => this.#isClosed }
    const client = system.open(Conductor, conductor)
    this.#reports = new Outbox(this.#asker, async (batch, options) => {
      if (!(await client.report({ life, batch }, options))) return this.close()
      for (const bytes of batch) this.#attempt(() => this.#execute(decode(bytes) as Reported))
    })
  }

  async meet(lives: Readonly<Record<Address, Capability>>): Promise<void> {
    const linked = (Object.entries(lives) as [Address, Capability][]).map(async ([life, capability]) => {
      if (life === this.#self || this.#peers.get(memberOf(life))?.life === life) return
      const { give } = this.#system.open(Participant, capability)
      this.#peers.set(memberOf(life), { life, outbox: new Outbox(this.#asker, give) })
      await give([])
    })
    await Promise.all(linked)
  }

  take(given: Given | AnyInput): void {
    if (given.kind === 'probe') return this.#attempt(() => this.#reports.add(given))
    this.#attempt(() => (given.kind === 'start' ? this.#start(given.originMs) : this.#step(given)))
  }

  close(): void {
    this.#isClosed = true
    for (const cancel of this.#timers.values()) cancel()
  }

  send(to: Address, message: unknown): void {
    this.#afterRecords({ kind: 'send', to, message })
  }

  outcome(outcome: unknown): void {
    this.#afterRecords({ kind: 'outcome', outcome })
  }

  persist(record: unknown): void {
    this.#reports.add({ kind: 'persist', record })
    this.#heldBack.push([])
  }

  setTimer(given: unknown, delayMs: number): void {
    const timer = clonePlain(given)
    this.clearTimer(timer)
    const { clock } = this.#system
    const dueMs = clock.now() + delayMs
    const wait = (): void =>
      void this.#timers.set(dataKey(timer), afterAnyDelay(clock, Math.max(0, Math.ceil(dueMs - clock.now())), fire))
    const fire = (): void => {
      // Node's timers can be a millisecond early, which a machine would see in `context.now`.
      if (clock.now() < dueMs) return wait()
      this.clearTimer(timer)
      this.take({ kind: 'timer', timer })
    }
    if (delayMs !== Number.POSITIVE_INFINITY) wait()
  }

  clearTimer(timer: unknown): void {
    const key = dataKey(timer)
    this.#timers.get(key)?.()
    this.#timers.delete(key)
  }

  #attempt(act: () => void): void {
    if (this.#isClosed || this.#isBroken) return
    try {
      act()
    } catch (error) {
      this.#isBroken = true
      const isUnsent = isCardumenError(error, 'cannot-travel') || isCardumenError(error, 'too-large')
      const where = isUnsent ? `A step of ${memberOf(this.#self)} cannot run live: ` : ''
      this.#reports.add({ kind: 'broke', text: where + messageOf(error) })
    }
  }

  #start(originMs: number): void {
    const { clock } = this.#system
    // All members count from the start of the run, so that time does not go back with a restart.
    this.#originMs = clock.now() - (clock.wallMs() - originMs)
    const peers = Array.from(this.#peers.values(), ({ life }) => life)
    this.#state = this.#machine.initial(this.#self, [this.#self, ...peers])
    if (incarnationOf(this.#self) === 1) this.#step({ kind: 'call', call: { kind: 'life starts' } satisfies Notice })
    else this.#step({ kind: 'recovered', records: this.#log.recovered.map(decode) })
    for (const input of this.#early.splice(0)) this.#step(input)
  }

  #step(input: AnyInput): void {
    if (this.#state === undefined) return void this.#early.push(input)
    if (input.kind === 'call' && !isNotice(input.call)) this.#reports.add(input)
    const now = instant(this.#system.clock.now() - this.#originMs)
    this.#machine.step(this.#state, input, { now, random: this.#random }, this)
    this.#reports.add({ kind: 'stepped', state: this.#state.inner })
  }

  #afterRecords(effect: Reported): void {
    const held = this.#heldBack.at(-1)
    if (held === undefined) this.#reports.add(effect)
    else held.push(clonePlain(effect))
  }

  #execute(effect: Reported): void {
    if (effect.kind === 'persist')
      this.#log.append(encode(effect.record)).then(
        () => this.#attempt(() => this.#onPersisted(effect.record)),
        (error: unknown) => this.#onDiskFailed(error),
      )
    if (effect.kind !== 'send') return
    const peer = this.#peers.get(memberOf(effect.to))
    if (this.#hasDetector && peer?.life !== effect.to) return
    peer?.outbox.add({ kind: 'message', from: this.#self, message: effect.message })
  }

  #onPersisted(record: unknown): void {
    for (const effect of this.#heldBack.shift() ?? []) this.#reports.add(effect)
    this.#step({ kind: 'persisted', record })
  }

  #onDiskFailed(error: unknown): void {
    this.#attempt(() => this.#reports.add({ kind: 'disk-failed', text: messageOf(error) }))
    this.#isBroken = true
  }
}
