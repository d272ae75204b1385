/**
 * A resource manager that only grants requests that leave a safe state, so its clients cannot deadlock over the
 * resources: the banker's algorithm (`src/protocols/deadlock/banker.ts`) for threads, awaiting tasks and other
 * processes.
 *
 * Each client first declares the most it will need. A request that might keep some client from ever finishing has to
 * wait, even if the units are available. The price is lost concurrency: the more the claims exceed the actual needs,
 * the less can run at the same time.
 *
 * The bank lives in the service thread of the process that created the manager (`resource-bank.ts`). Claims and
 * requests wait for an answer of that thread; releases are only sent. Clients must release what they hold eventually,
 * because the banker relies on it.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionalName, checkOptionNames } from '../../base/option-checks.ts'
import { type Amounts, bankLimits, openBank } from '../../protocols/deadlock/banker.ts'
import { self } from '../memory/parties.ts'
import { askService, askServiceNow, tell } from '../running/service-client.ts'
import { type Remote, serve } from '../sending/remote.ts'
import type { Unpack } from '../sending/shareable.ts'
import { block, blockAsync, type Waiting } from '../waiting/block.ts'
import { holdingSlot, knownSlot } from '../waiting/holdings.ts'
import { existing, type NamedOptions, newHandle, Primitive, Site } from '../waiting/site.ts'
import { type AsyncWaitOptions, cancelled, deadlineOf, isAborted, type WaitOptions } from '../waiting/wait-options.ts'
import {
  accepted,
  answers,
  atBank,
  type BankOrder,
  type BankPayload,
  type RequestOrder,
  type ResourceReport,
  type ResourceState,
} from './resource-bank.ts'
import { ResourceClient } from './resource-client.ts'

/** The options of a `ResourceManager`. */
export interface ResourceManagerOptions extends NamedOptions {
  /** How many requests may wait at once; further ones are refused with `capacity-reached`. */
  readonly waitingMax?: number
}

/** Limit for an answer of the service thread; only a stuck one takes this long. */
const answerMsMax = 5_000
/** Number of a message that needs no answer. Questions to the service thread are numbered from 1. */
const noAnswerWanted = 0
/** Request numbers wrap around here; a client never has this many waiting requests. */
const requestNumbersMax = 2 ** 30

/** The argument of an operation requested by another process. */
interface ServedArgument {
  readonly client: number
  readonly amounts: Amounts
}

interface ServedClaim {
  readonly most: Amounts
  readonly name?: string
}

/** Avoids deadlocks with the banker's algorithm: it grants units only while every claim can still be met. */
export class ResourceManager extends Primitive {
  readonly #site: Site<ResourceState>
  #requests = 0

  /** `units`: how many units of each kind exist. @throws CardumenError `option-invalid`, `capacity-reached` */
  constructor(units: Amounts, options: ResourceManagerOptions = {}) {
    const site = new Site('resources', options, ['name', 'waitingMax'], () => newResources(units, options))
    super('resources', site)
    this.#site = site
  }

  /**
   * Creates a client, with the most that it will hold at any one time. It belongs to the calling thread and leaves when
   * that thread ends.
   * @throws CardumenError `claim-exceeded` if the claim exceeds the existing units, `capacity-reached`,
   * `option-invalid`, `closed`, `interrupted`
   */
  claim(most: Amounts, options: { readonly name?: string } = {}): ResourceClient {
    checkOptionNames('claim', options, ['name'])
    checkOptionalName(options.name)
    const { remote } = this.#site
    if (remote !== undefined) return this.#remoteClient(remote, most, remote.askNow('claim', { most, ...options }))
    const client = this.#newClient()
    try {
      this.#askNow({ kind: 'claim', client, most, name: options.name ?? `client ${client}` })
    } catch (error) {
      // The claim may have been registered despite the error.
      this.#tell({ kind: 'leave', client })
      throw error
    }
    return new ResourceClient(this.#open().units, most, {
      request: (amounts, wait, onGranted) => this.#request(this.#newRequest(client, amounts), wait, onGranted),
      requestAsync: (amounts, wait, onGranted) =>
        this.#requestAsync(this.#newRequest(client, amounts), wait, onGranted),
      release: (amounts) => {
        this.#site.assertOpen()
        this.#note(self(), -sumOf(amounts))
        this.#tell({ kind: 'release', client, amounts })
      },
      leave: (held) => {
        this.#note(self(), -sumOf(held))
        this.#tell({ kind: 'leave', client })
      },
    })
  }

  /** @throws CardumenError `closed`, `interrupted` */
  report(): ResourceReport {
    const { remote } = this.#site
    return (remote?.askNow('report') ?? this.#askNow({ kind: 'report' })) as ResourceReport
  }

  override [serve](party: number, operation: string, argument: unknown, options: AsyncWaitOptions): unknown {
    switch (operation) {
      case 'claim':
        return this.#claimFor(party, argument as ServedClaim)
      case 'request':
        return this.#requestFor(party, argument as ServedArgument, options)
      case 'release':
        return this.#releaseFor(party, argument as ServedArgument)
      case 'leave':
        return this.#note(party, -Number(atBank(this.#open(), party, { kind: 'leave', client: clientOf(argument) })))
      case 'report':
        return atBank(this.#open(), party, { kind: 'report' })
      default:
        return super[serve](party, operation, argument, options)
    }
  }

  #remoteClient(remote: Remote, most: Amounts, client: unknown): ResourceClient {
    return new ResourceClient(most, most, {
      request: (amounts, wait, onGranted) => {
        this.#site.assertMayBlock('request')
        remote.askBlocking('request', { client, amounts }, wait)
        onGranted()
      },
      requestAsync: async (amounts, wait, onGranted) => {
        await remote.ask('request', { client, amounts }, wait)
        onGranted()
      },
      release: (amounts) => void remote.askNow('release', { client, amounts }),
      leave: () => void remote.askNow('leave', { client }),
    })
  }

  #claimFor(party: number, { most, name }: ServedClaim): number {
    const client = this.#newClient()
    atBank(this.#open(), party, { kind: 'claim', client, most, name: String(name ?? `client ${client}`) })
    return client
  }

  async #requestFor(party: number, { client, amounts }: ServedArgument, options: AsyncWaitOptions): Promise<void> {
    const order = this.#newRequest(client, amounts)
    try {
      atBank(this.#open(), party, { kind: 'request', ...order })
      if (!isGranted(order)) await blockAsync(party, this.#waiting(order), options)
      this.#note(party, sumOf(amounts))
    } catch (error) {
      if (this.#site.isOpen) atBank(this.#open(), party, { kind: 'give-up', ...order })
      throw error
    }
  }

  #releaseFor(party: number, { client, amounts }: ServedArgument): void {
    atBank(this.#open(), party, { kind: 'release', client, amounts })
    this.#note(party, -sumOf(amounts))
  }

  #request(order: RequestOrder, options: WaitOptions | undefined, onGranted: () => void): void {
    this.#site.assertMayBlock('request')
    deadlineOf(options)
    try {
      this.#askNow({ kind: 'request', ...order })
      if (!isGranted(order)) block(self(), this.#waiting(order), options)
      this.#take(order, onGranted)
    } catch (error) {
      this.#tell({ kind: 'give-up', ...order })
      throw error
    }
  }

  async #requestAsync(order: RequestOrder, options: AsyncWaitOptions = {}, onGranted: () => void): Promise<void> {
    deadlineOf(options)
    if (isAborted(options.signal)) throw cancelled(this.#site.text, options.signal)
    try {
      await askService('resources', this.#payload({ kind: 'request', ...order }), { timeoutMs: answerMsMax })
      if (!isGranted(order)) await blockAsync(self(), this.#waiting(order), options)
      this.#take(order, onGranted)
    } catch (error) {
      this.#tell({ kind: 'give-up', ...order })
      throw error
    }
  }

  /** The slot is claimed first, since nothing may fail after the client's account has the units. */
  #take({ amounts }: RequestOrder, onGranted: () => void): void {
    const { handle, words } = this.#site
    const slot = holdingSlot(self(), handle)
    onGranted()
    Atomics.add(words, slot, sumOf(amounts))
  }

  #waiting({ number, answer }: RequestOrder): Waiting {
    const attempt = (): boolean => {
      const given = Atomics.load(answer, 0)
      if (given === answers.left) throw new CardumenError('closed', 'The client left while it waited.')
      return given === answers.granted
    }
    // A request that gives up notifies the bank, which then serves others.
    return this.#site.waiting(attempt, { mode: number, passOn: () => undefined })
  }

  #newRequest(client: number, amounts: Amounts): RequestOrder {
    this.#requests = (this.#requests + 1) % requestNumbersMax
    return { client, number: this.#requests, amounts, answer: new Int32Array(new SharedArrayBuffer(4)) }
  }

  #newClient(): number {
    const { words, at } = this.#site
    this.#site.assertOpen()
    return Atomics.add(words, at, 1) + 1
  }

  /**
   * Records a change of the party's holdings for reports and deadlock detection (`holdings.ts`); the bank itself does
   * not need this.
   */
  #note(party: number, change: number): void {
    const { handle, words } = this.#site
    const slot = change > 0 ? holdingSlot(party, handle) : knownSlot(party, handle)
    if (slot !== undefined) Atomics.add(words, slot, change)
  }

  #askNow(order: BankOrder): unknown {
    return askServiceNow('resources', this.#payload(order), { timeoutMs: answerMsMax })
  }

  /**
   * Sends an order without waiting for an answer, which a busy thread would only receive late. Orders are executed
   * in sequence.
   */
  #tell(order: BankOrder): void {
    tell({ kind: 'ask', ask: noAnswerWanted, operation: 'resources', payload: this.#payload(order), isBlocking: false })
  }

  #payload(order: BankOrder): BankPayload {
    return { state: this.#open(), order }
  }

  #open(): ResourceState {
    if (this.#site.state === undefined) throw new TypeError(`${this.#site.text} lives in another process`)
    return this.#site.state
  }
}

export const unpackResourceManager: Unpack = (source) => new ResourceManager({}, existing(source))

function newResources(
  units: Amounts,
  { name, waitingMax = bankLimits.waitingMax }: ResourceManagerOptions,
): ResourceState {
  checkCount('waitingMax', waitingMax, 1, Number.MAX_SAFE_INTEGER)
  accepted(openBank(units))
  return { handle: newHandle('resources', name), units: { ...units }, waitingMax }
}

function isGranted({ answer }: RequestOrder): boolean {
  return Atomics.load(answer, 0) === answers.granted
}

function clientOf(argument: unknown): number {
  return (argument as ServedArgument).client
}

function sumOf(amounts: Amounts): number {
  return Object.values(amounts).reduce((sum, units) => sum + units, 0)
}
