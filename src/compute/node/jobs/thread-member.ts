/**
 * The one member that all jobs of a thread share. It joins at its first use, and again after it has ended, for example
 * because the thread was blocked for longer than its lease.
 */
import { type Random, seededRandom } from '../../../base/random.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { capabilitySet, type CapabilitySet } from '../../../core/naming/environment.ts'
import { System } from '../../../system/system.ts'
import { hostCrypto } from '../../../core/node/platform/host-crypto.ts'
import { locationAt, stateFolderOf, type SystemLocation } from '../../../core/node/local/state-folder.ts'
import type { JobThread } from './job-thread.ts'
import { notJoinedYet, standInsFor } from './stand-in.ts'
import type { MemberOptions } from '../../../kernel/member.ts'

/** Those of `join`. */
type JoinOptions = SystemLocation & MemberOptions & { readonly capabilities?: CapabilitySet }

/** One attempt to join, and the member that comes of it. */
interface Membership {
  readonly joined: Promise<System>
  readonly standIn: (key: string | symbol) => unknown
  system?: System
}

export class ThreadMember {
  readonly #thread: JobThread
  readonly #join: (options: JoinOptions, thread: JobThread) => Promise<System>
  readonly #unjoined = new Proxy(Object.create(System.prototype) as System, { get: (_, key) => this.#early(key) })
  #membership: Membership | undefined
  /** Of the current member, or else of the next. */
  #name: string | undefined
  #random: Random | undefined
  #hasJoined = false

  constructor(thread: JobThread, join: (options: JoinOptions, thread: JobThread) => Promise<System>) {
    this.#thread = thread
    this.#join = join
  }

  /** The options with which the member joins, as far as its owner decides them. */
  get options(): JoinOptions {
    const { owner } = this.#thread
    return owner === undefined ? {} : { ...owner.options, ...locationAt(owner.stateFolder) }
  }

  /** The system, or what stands in for it until it has joined. Only a property that needs the member makes it join. */
  get system(): System {
    return this.#live()?.system ?? this.#unjoined
  }

  joined(): Promise<System> {
    return this.#current().joined
  }

  #live(): Membership | undefined {
    const member = this.#membership?.system?.internals.member
    if (member !== undefined && (member.isClosing || member.endError !== undefined)) this.#forget()
    return this.#membership
  }

  #forget(): void {
    this.#membership = undefined
    this.#name = undefined
  }

  #current(): Membership {
    return (this.#membership = this.#live() ?? this.#begin())
  }

  #begin(): Membership {
    if (!this.#hasJoined) this.#thread.onJoining(() => this.#leave())
    this.#hasJoined = true
    const { owner } = this.#thread
    const capabilities = this.#capabilities()
    // Like a command, it is short-lived, so other members give it no role if they can help it.
    const own = { role: 'command', command: 'job thread', tags: owner ? { owner: owner.name } : {} } as const
    const joined = this.#join(
      { ...this.options, name: this.#ownName(), ...own, ...(capabilities && { capabilities }) },
      this.#thread,
    )
    const membership: Membership = { joined, standIn: standInsFor(joined) }
    joined.then(
      (system) => (membership.system = system),
      () => this.#forget(),
    )
    return membership
  }

  async #leave(): Promise<void> {
    await (await this.#membership?.joined)?.close({ timeoutMs: 0 })
  }

  /** A property of the system before its member has joined. */
  #early(key: string | symbol): unknown {
    const { prototype } = System
    if (!Object.hasOwn(prototype, key) && key !== 'environment') return Reflect.get(prototype, key)
    switch (key) {
      case 'constructor':
        return System
      case 'name':
        return this.#ownName()
      case 'stateFolder':
        return stateFolderOf(this.options)
      case 'clock':
        return this.#thread.clock
      case 'random':
        return (this.#random ??= seededRandom(new DataView(hostCrypto.randomBytes(4).buffer).getUint32(0)))
      case 'environment':
        return this.#capabilities() ?? this.#current().standIn(key)
      case 'members':
        return () => {
          this.#current()
          throw notJoinedYet('The list of members')
        }
      default:
        return this.#current().standIn(key)
    }
  }

  #ownName(): string {
    return (this.#name ??= `thread-${hostCrypto.randomBytes(4).toHex()}`)
  }

  #capabilities(): CapabilitySet | undefined {
    const texts = this.#thread.owner?.capabilities
    return texts && capabilitySet(Object.fromEntries(texts.map(([name, text]) => [name, Capability.parse(text)])))
  }
}
