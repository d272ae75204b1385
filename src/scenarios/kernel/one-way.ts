/**
 * The scenario `one-way`: members send each other one-way calls, whose handlers are slow or throw, or whose name has no
 * server. The checks are:
 *
 * - A sender neither waits nor gets an error, whatever becomes of its call.
 * - No call runs twice.
 * - After the last fault every call runs, even if its sender leaves right after sending it.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { objectOf, text, truth, wholeNumber } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'
import type { System } from '../../system/system.ts'
import { persistently, scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'
import { ExecutionLedger } from '../compute/execution-ledger.ts'

/** `awaits-answer`: the senders' contract is not one-way. */
type Variant = 'right' | 'runs-twice' | 'awaits-answer'

const timeoutMs = 3_000
const delayMsMax = 300

const note = objectOf({ call: text(100), delayMs: wholeNumber(delayMsMax), fails: truth() })
const Notes = defineService('notes', { note: { input: note, oneWay: true }, ping: { idempotent: true } })
const AnsweredNotes = defineService('notes', { note: { input: note } })

export const oneWayScenario = scenarioFactory(() => OneWayRun, {
  name: 'one-way',
  about: 'one-way calls never hold up or fail their sender, never run twice, and all run once the faults are over',
  members: 3,
  durationMs: 5_000,
})

class OneWayRun extends SystemRun<Variant> {
  readonly #ledger = new ExecutionLedger()
  readonly #sent: string[] = []

  protected override async program(system: System): Promise<void> {
    const onNote = async ({ call, delayMs, fails }: { call: string; delayMs: number; fails: boolean }) => {
      this.#ledger.note(call)
      if (this.variant === 'runs-twice') this.#ledger.note(call)
      await system.sleep(delayMs)
      if (fails) throw new RangeError('no')
    }
    const options = { name: `notes-${system.name}`, concurrency: 2, mailbox: 2 }
    await persistently(system, () => system.serve(Notes, { note: onNote, ping: () => undefined }, options))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 2, gapMsMax: 200 }, async ({ member }) => {
      const to = this.pick([...world.names, 'absent'])
      await world.on(member, (system) => this.#send(system, to, world.random.below(delayMsMax)))
    })
    await world.sleep(timeoutMs + delayMsMax)
    for (const call of this.#sent) this.count(this.#ledger.executionsOf(call) === 0 ? 'lost' : 'ran')
    await this.#sendAndLeave()
    this.#ledger.check(world)
  }

  async #send(system: System, to: string, delayMs: number): Promise<string> {
    const { world } = this
    const call = `call ${this.#sent.length + 1}`
    this.#sent.push(call)
    this.#ledger.onTold(call, 'at-most-once', { how: 'nothing', executed: 'unknown' })
    const notes = system.open(this.variant === 'awaits-answer' ? AnsweredNotes : Notes, `notes-${to}`)
    const sentMs = world.nowMs
    await notes.note({ call, delayMs, fails: world.random.next() < 0.2 }, { timeoutMs }).catch((error: unknown) => {
      tolerate(error)
      const isOwnEnd = isCardumenError(error, 'closed') || isCardumenError(error, 'lease-lost')
      world.expect(isOwnEnd, 'no-notice', `the sender of ${call} was told: ${String(error)}`)
    })
    world.expect(world.nowMs === sentMs, 'no-wait', `the sender of ${call} waited ${world.nowMs - sentMs} ms`)
    return call
  }

  async #sendAndLeave(): Promise<void> {
    const { world } = this
    for (const to of world.names)
      await this.expectAnywhere(`a call to ${to}`, (system) => system.open(Notes, `notes-${to}`).ping())
    const sender = world.system('m1')
    const calls = await Promise.all(world.names.slice(1).map((to) => this.#send(sender, to, 0)))
    await sender.close()
    for (const call of calls)
      world.expect(this.#ledger.executionsOf(call) > 0, 'progress', `${call} was lost when its sender left`)
  }
}
