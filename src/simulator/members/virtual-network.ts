/**
 * The network of one world: streams between members' lives, over links that a fault script can slow down, cut and
 * break.
 *
 * It also does what the operating systems below the members would do. Connections are accepted while the program is
 * paused. The connections of a dead process are reset; those of a dead machine stay silent until the member's next life
 * refuses what still arrives. Idle connections, idle listeners and cuts without traffic cost no events. Each member has
 * its own machine, so a member's name also identifies its machine.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Connection, Endpoint, Listener, Network } from '../../platform/network.ts'
import type { NetworkConditions } from '../faults/network-conditions.ts'
import { randomStream } from '../random-streams.ts'
import { connectionPair, type ConnectionWorld, type VirtualConnection } from './virtual-network-connection.ts'
import { Dial } from './virtual-network-dial.ts'
import type { Flow, NetworkEventHook } from './virtual-network-flow.ts'
import { VirtualLink } from './virtual-network-link.ts'
import type { Ended, ProcessTimeline, VirtualProcess } from './virtual-process.ts'

export interface VirtualNetworkOptions {
  readonly timeline: ProcessTimeline
  readonly conditions: NetworkConditions
  readonly seed: number
  /** Receives the events of connections, for a trace. Costs nothing if omitted. */
  readonly onEvent?: NetworkEventHook | undefined
}

interface VirtualListener {
  readonly process: VirtualProcess
  readonly onConnection: (connection: Connection) => void
}

export class VirtualNetwork implements ConnectionWorld {
  readonly timeline: ProcessTimeline
  readonly onEvent: NetworkEventHook | undefined
  readonly stalled = new Set<Flow>()
  readonly late = new Set<Flow>()
  readonly #options: VirtualNetworkOptions
  readonly #links = new Map<string, VirtualLink>()
  /** The latest life of each member. */
  readonly #lives = new Map<string, VirtualProcess>()
  readonly #connections = new Map<VirtualProcess, Set<VirtualConnection>>()
  readonly #listeners = new Map<Endpoint, VirtualListener>()
  readonly #listened = new Map<string, number>()
  #connected = 0

  constructor(options: VirtualNetworkOptions) {
    this.#options = options
    this.timeline = options.timeline
    this.onEvent = options.onEvent
    options.conditions.onChanged(() => this.#onConditionsChanged())
  }

  /** The number of connections ever made. */
  get connections(): number {
    return this.#connected
  }

  /** Returns the `Network` interface for one life. Must be called once for each life, at its start. */
  edgeFor(process: VirtualProcess): Network {
    this.#lives.set(process.name, process)
    this.#connections.set(process, new Set())
    process.onEnded((how) => this.#onProcessEnded(process, how))
    this.#retryStalled()
    return {
      listen: (_name, onConnection) => Promise.resolve(this.#listen({ process, onConnection })),
      dial: (endpoint, { timeoutMs }) => this.#dial(process, endpoint, timeoutMs),
    }
  }

  isSilent(process: VirtualProcess): boolean {
    return process.ended === 'machine' && this.#lives.get(process.name) === process
  }

  onClosed(connection: VirtualConnection): void {
    this.#connections.get(connection.process)?.delete(connection)
  }

  /**
   * Creates a connection and returns the dialler's end, or undefined if the endpoint has no listener. The listener gets
   * its end in an event.
   */
  accept(dialler: VirtualProcess, endpoint: Endpoint): VirtualConnection | undefined {
    const listener = this.#listeners.get(endpoint)
    if (listener === undefined) return undefined
    const { process } = listener
    const links = [this.link(dialler.name, process.name), this.link(process.name, dialler.name)] as const
    this.#connected++
    const [near, far] = connectionPair(this, [dialler, process], links)
    this.#connections.get(dialler)?.add(near)
    this.#connections.get(process)?.add(far)
    process.post(this.timeline.nowMs, () => listener.onConnection(far))
    return near
  }

  link(from: string, to: string): VirtualLink {
    const key = `${from}>${to}`
    let link = this.#links.get(key)
    if (link === undefined) {
      const random = randomStream(this.#options.seed, `link ${key}`)
      link = new VirtualLink(from, to, this.#options.conditions, random)
      this.#links.set(key, link)
    }
    return link
  }

  #listen(listener: VirtualListener): Listener {
    const { name } = listener.process
    const number = (this.#listened.get(name) ?? 0) + 1
    this.#listened.set(name, number)
    const endpoint = `sim:${name}.${number}`
    if (listener.process.isAlive) this.#listeners.set(endpoint, listener)
    return {
      endpoints: [endpoint],
      close: () => {
        this.#listeners.delete(endpoint)
        return Promise.resolve()
      },
    }
  }

  #dial(process: VirtualProcess, endpoint: Endpoint, timeoutMs: number): Promise<Connection> {
    const [, name = ''] = /^sim:(.+)\.\d+$/.exec(endpoint) ?? []
    const target = this.#lives.get(name)
    if (target === undefined)
      return Promise.reject(new CardumenError('unreachable', `${JSON.stringify(endpoint)} is not an endpoint.`))
    return new Promise((settle, fail) => {
      new Dial(this, { process, endpoint, target: name, isSilent: () => this.#isSilentName(name) }, settle, fail).start(
        timeoutMs,
      )
    })
  }

  #isSilentName(name: string): boolean {
    return this.#lives.get(name)?.ended === 'machine'
  }

  #onProcessEnded(process: VirtualProcess, how: Ended): void {
    for (const [endpoint, listener] of this.#listeners)
      if (listener.process === process) this.#listeners.delete(endpoint)
    const connections = this.#connections.get(process)
    this.#connections.delete(process)
    for (const connection of connections ?? []) connection.onProcessEnded(how)
  }

  #onConditionsChanged(): void {
    for (const link of this.#links.values()) {
      const share = link.widen(this.timeline.nowMs)
      if (share < 1) for (const flow of [...this.late]) flow.hasten(link, share)
    }
    this.#retryStalled()
  }

  #retryStalled(): void {
    for (const flow of this.stalled) flow.retry()
  }
}
