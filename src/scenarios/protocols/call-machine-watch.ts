/**
 * Detects wasteful behaviour of the call machine that no program would notice: sending a large body again while the
 * first copy may still be in transit, and dropping a reply when it is sent although there is room to keep it.
 *
 * Both only cost time or make calls fail unnecessarily, so they must be detected in what the machine sends and keeps.
 */
import type { Address } from '../../base/identifiers.ts'
import type { CallOf, Message } from '../../protocols/rpc/messages.ts'
import type { Limits, State } from '../../protocols/rpc/state.ts'

export class CallMachineWatch {
  readonly #limits: Limits
  /** For each sender and receiver, and each message: when its body was last sent, by the sender's clock. */
  readonly #sent = new Map<string, Map<string, number>>()
  #replied: { readonly member: Address; readonly call: CallOf<'reply'> } | undefined

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /** Returns what is wrong with sending this message, if anything. */
  onSent(from: Address, to: Address, message: Message, clockMs: number): string | undefined {
    if (message.kind !== 'REQ' && message.kind !== 'REP') return undefined
    const sent = this.#sentOn(from, to)
    const key = `${message.kind} ${message.slot} ${message.sequence}`
    const before = sent.get(key)
    sent.set(key, clockMs)
    const { enquireAfterMs, slowestBytesPerMs, largeBytes } = this.#limits
    const sizeBytes = message.body.length
    if (before === undefined || sizeBytes <= largeBytes) return undefined
    if (clockMs - before >= enquireAfterMs + sizeBytes / slowestBytesPerMs) return undefined
    return `${from} sends ${key} to ${to} again ${(clockMs - before).toFixed(1)} ms later, with ${sizeBytes} bytes`
  }

  /** Forgets what was sent on the earlier link, since it may be lost. */
  onRelinked(member: Address, peer: Address): void {
    this.#sent.delete(`${member} ${peer}`)
  }

  onReply(member: Address, call: CallOf<'reply'>): void {
    this.#replied = { member, call }
  }

  /** Called after each step. Returns what is wrong if the step dropped the reply that caused it. */
  onStepped(member: Address, state: State): string | undefined {
    const replied = this.#replied
    this.#replied = undefined
    if (replied?.member !== member) return undefined
    const { caller, slot: number, sequence } = replied.call
    const slot = state.callers.get(caller)?.slots[number]
    if (slot?.sequence !== sequence || slot.phase !== 'replied' || slot.reply !== undefined) return undefined
    return `${member} does not keep its reply to ${caller}, slot ${number}, sequence ${sequence}`
  }

  #sentOn(from: Address, to: Address): Map<string, number> {
    const way = `${from} ${to}`
    return this.#sent.getOrInsertComputed(way, () => new Map<string, number>())
  }
}
