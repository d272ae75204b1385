/**
 * The current state of the network between any two members: the normal options, changed by the faults in force.
 *
 * Links look their conditions up again whenever a fault has begun or ended. If two faults of the same
 * kind overlap, the later one applies; partitions add up. Each world decides what a loss or a cut means: a machine's
 * message is lost, while a stream's segment is retransmitted.
 */
import { checkNumber, checkOptionNames } from '../../base/option-checks.ts'
import { CardumenError, literalOf } from '../../base/cardumen-error.ts'
import { Interconnect, type Traffic } from '../topologies/interconnect.ts'
import { checkTopology, type TopologyOptions } from '../topologies/topology.ts'
import { isDistribution } from './check-script.ts'
import type { Distribution, LinkFault, NetworkFault, PartitionFault } from './fault.ts'

/** The virtual network's delay and bandwidth in the absence of faults. */
export interface NetworkOptions extends TopologyOptions {
  /** The delay of one message in one direction. */
  readonly delay: Distribution
  /** The bandwidth of each link in each direction; Infinity means no limit. */
  readonly bytesPerMs: number
  /** With a topology, how long a message occupies each link of its route, beside the time for its bytes. Default 0.1. */
  readonly hopMs?: number
}

const hopMsDefault = 0.1

/** A quiet local network. */
export const usualNetwork: NetworkOptions = {
  delay: { kind: 'uniform', minMs: 0.2, maxMs: 0.6 },
  bytesPerMs: 100_000,
}

/**
 * @param hasStreams - true for whole members, and false for the machines of a protocol.
 * @throws CardumenError `option-invalid`.
 */
export function checkedNetwork(given: Partial<NetworkOptions> = {}, hasStreams = true): NetworkOptions {
  checkOptionNames('network', given, ['delay', 'bytesPerMs', 'hopMs', 'topology', 'multicast'])
  const network = { ...usualNetwork, ...given }
  if (!isDistribution(network.delay))
    throw new CardumenError(
      'option-invalid',
      'network.delay is not a distribution, such as { kind: "constant", ms: 1 }.',
    )
  if (typeof network.bytesPerMs !== 'number' || !(network.bytesPerMs > 0))
    throw new CardumenError(
      'option-invalid',
      `network.bytesPerMs is ${literalOf(network.bytesPerMs)}, but must be above 0.`,
    )
  checkHops(network, hasStreams)
  return network
}

function checkHops(network: NetworkOptions, hasStreams: boolean): void {
  const { hopMs = hopMsDefault } = network
  checkTopology(network, hasStreams)
  checkNumber('network.hopMs', hopMs, { kind: 'number' })
}

/** The conditions for messages from one member to another. */
export interface LinkConditions {
  readonly isCut: boolean
  readonly lossRate: number
  readonly duplicateRate: number
  readonly reorderRate: number
  readonly laterMsMax: number
  readonly breakRate: number
  readonly delay: Distribution
  readonly bytesPerMs: number
}

export class NetworkConditions {
  readonly #options: NetworkOptions
  readonly #names: readonly string[]
  readonly #inForce = new Set<NetworkFault>()
  readonly #listeners: (() => void)[] = []
  readonly #interconnect: Interconnect | undefined
  #changes = 0

  /** @param names - all members, in the order that a `ring` partition and a topology use. */
  constructor(options: NetworkOptions, names: readonly string[]) {
    this.#options = options
    this.#names = names
    checkHops(options, false)
    this.#interconnect = options.topology && new Interconnect(options.topology, names.length)
  }

  /** Undefined without a topology. */
  get traffic(): Traffic | undefined {
    return this.#interconnect?.traffic
  }

  /**
   * Sends a message through the topology, and returns how long that takes: 0 without one.
   * @param content - given with multicast, and equal for the copies of one message.
   */
  cross(from: string, to: string, sizeBytes: number, nowMs: number, content?: string): number {
    if (this.#interconnect === undefined || from === to) return 0
    const { hopMs = hopMsDefault, bytesPerMs } = this.#options
    const ends = { from: this.#names.indexOf(from), to: this.#names.indexOf(to) }
    return this.#interconnect.cross({ ...ends, nowMs, hopMs: hopMs + sizeBytes / bytesPerMs, content })
  }

  /** Calls the listener after every change, for example to resume what waited for a partition to end. */
  onChanged(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** The number of changes so far. Results of `between` are valid until it increases. */
  get changes(): number {
    return this.#changes
  }

  setFault(fault: NetworkFault, isOn: boolean): void {
    if (isOn) this.#inForce.add(fault)
    else if (!this.#inForce.delete(fault)) return
    this.#changes++
    for (const listener of this.#listeners) listener()
  }

  between(from: string, to: string): LinkConditions {
    const { delay, bytesPerMs } = this.#options
    const conditions = {
      isCut: false,
      lossRate: 0,
      duplicateRate: 0,
      reorderRate: 0,
      laterMsMax: 0,
      breakRate: 0,
      delay,
      bytesPerMs,
    }
    if (from === to) return conditions
    for (const fault of this.#inForce) {
      if (fault.kind === 'partition') conditions.isCut ||= isCut(fault, from, to, this.#names)
      else if ((fault.from ?? from) === from && (fault.to ?? to) === to) Object.assign(conditions, changeOf(fault))
    }
    return conditions
  }
}

function changeOf(fault: LinkFault): Partial<LinkConditions> {
  switch (fault.kind) {
    case 'loss':
      return { lossRate: fault.rate }
    case 'duplicate':
      return { duplicateRate: fault.rate }
    case 'reorder':
      return { reorderRate: fault.rate, laterMsMax: fault.laterMsMax }
    case 'delay':
      return { delay: fault.delay }
    case 'bandwidth':
      return { bytesPerMs: fault.bytesPerMs }
    case 'break':
      return { breakRate: fault.rate }
  }
}

function isCut(fault: PartitionFault, from: string, to: string, names: readonly string[]): boolean {
  const [first, second] = fault.sides
  const crosses = first.includes(from) && second.includes(to)
  const crossesBack = second.includes(from) && first.includes(to)
  switch (fault.shape) {
    case 'one-way':
      return crosses
    case 'both-ways':
      return crosses || crossesBack
    case 'bridge':
      return (crosses || crossesBack) && from !== first[0] && to !== first[0]
    case 'ring': {
      const apart = Math.abs(names.indexOf(from) - names.indexOf(to))
      return apart !== 1 && apart !== names.length - 1
    }
  }
}
