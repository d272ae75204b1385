/**
 * The network of one world: streams between members' lives, over links that a fault script can slow down, cut and
 * break.
 *
 * It also does what the operating systems below the members would do. Connections are accepted while the program is
 * paused. The connections of a dead process are reset; those of a dead machine stay silent until the member's next life
 * refuses what still arrives. Idle connections, idle listeners and cuts without traffic cost no events. A host that is
 * switched off is a dead machine for each of its members.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Connection, Endpoint, Listener, Network } from '../../platform/network.ts'
import type { NetworkConditions } from '../faults/network-conditions.ts'
import { randomStream } from '../random-streams.ts'
import { VirtualConnection } from './virtual-network-connection.ts'
import type { Flow, NetworkEventHook } from './virtual-network-flow.ts'
import { nextTryAtMs, VirtualLink } from './virtual-network-link.ts'
import type { Ended, ProcessTimeline, VirtualProcess } from './virtual-process.ts'

export interface VirtualNetworkOptions {
  readonly timeline: ProcessTimeline
  readonly conditions: NetworkConditions
  readonly seed: number
  /** Given in a world with hosts, where links between them have heartbeats. */
  readonly hostOf?: ((member: string) => string) | undefined
  /** Receives the events of connections, for a trace. Costs nothing if omitted. */
  readonly onEvent?: NetworkEventHook | undefined
}

interface VirtualListener {
  readonly process: VirtualProcess
  readonly onConnection: (connection: Connection) => void
}

export class VirtualNetwork {
  readonly timeline: ProcessTimeline
  readonly onEvent: NetworkEventHook | undefined
  /** Flows that are waiting for an answer; retried when the network changes. */
  readonly stalled = new Set<Flow>()
  /** Flows with slow data in transit; told when their link gains bandwidth. */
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
  forLife(process: VirtualProcess): Network {
    this.#lives.set(process.name, process)
    this.#connections.set(process, new Set())
    process.onEnded((how) => this.#onProcessEnded(process, how))
    this.#retryStalled()
    const { hostOf } = this.#options
    return {
      isRemote: ([endpoint = '']) => hostOf?.(memberAt(endpoint)) !== hostOf?.(process.name),
      listen: (_name, onConnection) => Promise.resolve(this.#listen({ process, onConnection })),
      dial: (endpoint, { timeoutMs }) => this.#dial(process, endpoint, timeoutMs),
    }
  }

  /** Whether the process's machine is down, so that nothing refuses what is sent to it. */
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
  #accept(dialler: VirtualProcess, endpoint: Endpoint): VirtualConnection | undefined {
    const listener = this.#listeners.get(endpoint)
    if (listener === undefined) return undefined
    const { process } = listener
    this.#connected++
    const near = new VirtualConnection(this, dialler, process)
    this.#connections.get(dialler)?.add(near)
    this.#connections.get(process)?.add(near.peer)
    process.post(this.timeline.nowMs, () => listener.onConnection(near.peer))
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

  /**
   * Repeats the request until something answers or the time is up. Both directions must be open when it is sent; a later
   * cut does not stop it.
   */
  #dial(process: VirtualProcess, endpoint: Endpoint, timeoutMs: number): Promise<Connection> {
    const peer = memberAt(endpoint)
    if (!this.#lives.has(peer))
      return Promise.reject(new CardumenError('unreachable', `${JSON.stringify(endpoint)} is not an endpoint.`))
    const { timeline } = this
    const [there, back] = [this.link(process.name, peer), this.link(peer, process.name)]
    const isSilent = (): boolean => this.#lives.get(peer)?.ended === 'machine'
    const startedMs = timeline.nowMs
    let isOver = false
    return new Promise((resolve, reject) => {
      const end = (connection?: Connection): void => {
        if (isOver) return connection?.destroy()
        isOver = true
        cancelTimeout()
        this.onEvent?.(connection === undefined ? 'refused' : 'connected', { peer }, process.name)
        if (connection === undefined) reject(new CardumenError('unreachable', `No answer from ${endpoint}.`))
        else resolve(connection)
      }
      const ask = (): void => {
        if (isOver || !process.isAlive) return
        const arrivesMs = there.isCut || back.isCut || isSilent() ? undefined : there.send(0, timeline.nowMs)
        if (arrivesMs === undefined) timeline.enter(nextTryAtMs(startedMs, timeline.nowMs), ask)
        else timeline.enter(arrivesMs, onArrived)
      }
      const onArrived = (): void => {
        if (isOver || !process.isAlive) return
        if (isSilent()) return ask()
        const connection = this.#accept(process, endpoint)
        process.post(timeline.nowMs + back.drawDelayMs(), () => end(connection))
      }
      const cancelTimeout = process.after(timeoutMs, end)
      ask()
    })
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

function memberAt(endpoint: Endpoint): string {
  return /^sim:(.+)\.\d+$/.exec(endpoint)?.[1] ?? ''
}
