/** Durable objects for one member: serves, creates, calls and destroys them. */
import { reportAs } from '../../base/background-errors.ts'
import { encode } from '../../base/codec/codec.ts'
import { unlessPrinted } from '../../base/logged.ts'
import { checkOptionNames } from '../../base/option-checks.ts'
import { signalSource } from '../../base/signal.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { checkOptions } from '../../kernel/calls/call-binding.ts'
import { defaultTimeoutMs } from '../../kernel/calls/calls.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import { Owned } from '../../kernel/ownership.ts'
import {
  type CallOptions,
  clientOf,
  hasState,
  type ObjectService,
  type Operations,
  type Service,
} from '../../kernel/service.ts'
import type { Waits } from '../../kernel/task-waits.ts'
import { retryInBackground } from '../../core/store/retry.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import type { Discarded, Discarding } from '../../core/members/discard-report.ts'
import {
  checkTarget,
  claimKeyOf,
  type ClaimRow,
  Owners,
  type ResourceTarget,
  type ResourceUse,
  readClaim,
} from '../../core/naming/resources/client.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'
import { unlessUnreadable } from '../runs/client.ts'
import { CallNumbers } from './call-numbers.ts'
import { type ObjectOwners, ownerContractOf, refOf } from './interface.ts'
import {
  type Call,
  checkCallOptions,
  checkHasState,
  type ObjectOperation,
  operationsOf,
  resultOf,
} from './operation-checks.ts'
import { copyOf, Replicas } from './replicas.ts'
import {
  alarmPrefix,
  crashedPrefix,
  forgetCrashes,
  type ObjectRow,
  readObject,
  removeAlarms,
  removeObject,
} from './rows.ts'
import { type OwnerParts, serveObjects } from './server.ts'
import { Transactions } from './transactions.ts'
import type { ObjectCallOptions, ObjectClient, ObjectServeOptions, ServedObjects } from './object-types.ts'
import { WaitingCalls } from './waiting-calls.ts'
import { callingRun, checkWrite } from '../replay/step.ts'

export { objectKeyOf } from './rows.ts'
export type { ObjectHandlers, ObjectServeOptions } from './object-types.ts'

const sortPrefix = 'object:'
/** After this long, `destroy` looks whether the owner has died. */
const releaseMsMax = 1_000
const creation: ResourceUse = { rights: 0, operation: 'create' }
const noOptions: ObjectCallOptions = {}

type Parts = Omit<OwnerParts, 'service' | 'handlers' | 'waitingCalls'>

export class Objects {
  readonly transactions: Transactions
  readonly #parts: Parts
  readonly #numbers: CallNumbers
  readonly #waitingCalls = new WaitingCalls()
  readonly #owners = new Map<string, ObjectOwners>()
  /** The replicas of each replicated service that this member serves, by its name. */
  readonly #replicas = new Map<string, Replicas>()

  constructor(parts: Parts) {
    this.#parts = parts
    this.#numbers = new CallNumbers(parts.member.address)
    this.transactions = new Transactions({
      ...parts,
      ownersOf: (service) => this.ownersOf(service),
      onSeen: (id) => this.#onSeen(id),
    })
  }

  addWaits(to: Waits): void {
    for (const object of this.#waitingCalls.busy) object.addWaits(to)
  }

  ownersOf(service: string): ObjectOwners {
    const known = this.#owners.get(service)
    if (known !== undefined) return known
    const owners = new Owners(this.#parts.member, ownerContractOf(service), sortPrefix + service)
    this.#owners.set(service, owners)
    return owners
  }

  async serve(service: ObjectService, handlers: object, options: ObjectServeOptions = {}): Promise<ServedObjects> {
    const parts = { ...this.#parts, service, handlers: handlers as OwnerParts['handlers'] }
    const owners = this.ownersOf(service.name)
    const { served, closing } = await serveObjects(owners, { ...parts, waitingCalls: this.#waitingCalls }, options)
    if (service.objects.replicated !== true || closing.aborted) return served
    const replicas = new Replicas(parts, options)
    this.#replicas.set(service.name, replicas)
    closing.addEventListener('abort', () => {
      this.#replicas.delete(service.name)
      replicas.close()
    })
    return served
  }

  open<Ops extends Operations>(service: Service<Ops>, target: ResourceTarget): ObjectClient<Ops> {
    checkTarget(target, 'object')
    const owners = this.ownersOf(service.name)
    const isReplicated = hasState(service) && service.objects.replicated === true
    const functions = operationsOf(service).map((operation) => {
      const subject = operation.refusal.subject + (typeof target === 'string' ? ` of ${target}` : '')
      const call = (input: unknown, options = noOptions): Promise<unknown> =>
        this.#call(owners, target, operation, subject, input, options)
      const chosen = isReplicated && operation.reads ? this.#readerOf(service, target, operation, call) : call
      return [operation.operation, unlessPrinted(operation.operation, chosen)] as const
    })
    return clientOf(service, functions) as ObjectClient<Ops>
  }

  async create(
    service: Service,
    path: string,
    options: Pick<CallOptions, 'signal' | 'timeoutMs'> = {},
  ): Promise<Capability> {
    checkHasState(service)
    checkOptionNames('createObject', options, ['signal', 'timeoutMs'])
    checkOptions(options)
    const [resource, rest] = await this.#lookUp(path, creation, options)
    const owners = this.ownersOf(service.name)
    const ref = refOf(owners, resource)
    await owners.ask(ref.id, `Creating ${service.name} ${path}`, rest, (owner, each) => owner.wake(ref, each))
    return resource.capability
  }

  /** The resource goes first, so that no call opens the object again. Its rows are then deleted under its claim. */
  async destroy(id: string, removeResource: () => Promise<unknown>): Promise<void> {
    // Without the resource, the caller could not try again.
    await retryInBackground(this.#parts.member.clock, signalSource().signal, () =>
      removeResource().then(() => this.#remove(id)),
    )
  }

  /** Clears the alarms of all objects, whose states stay as they are. */
  async *discardAlarms(isDryRun: boolean): Discarding {
    const { engine } = this.#parts.member
    const discard = async (id: string): Promise<Discarded[]> => {
      // The first release keeps an interrupted call from leaving an owner that alone remembers an alarm.
      if (!isDryRun) await this.#askToRelease(id, 'discard')
      const row = await (isDryRun ? readObject : removeAlarms)(engine, id).catch(unlessUnreadable)
      if (!isDryRun) await this.#askToRelease(id, 'discard')
      const operations = Object.keys(row?.alarms ?? {})
      return operations.map((operation) => ({ kind: 'alarms', name: `${row?.path} ${operation}` }))
    }
    const seen = new Set<string>()
    for (const prefix of [crashedPrefix, alarmPrefix])
      for await (const { entries } of pagesOf(engine, prefix)) {
        const ids = entries.map(({ key }) => key.slice(key.lastIndexOf('/') + 1)).filter((id) => !seen.has(id))
        if (prefix === crashedPrefix) for (const id of ids) seen.add(id)
        yield (await Promise.all(ids.map(discard))).flat()
      }
  }

  /** Lets an alarm or a migration that is set aside begin again. Resolves to the row as it was. */
  async retryCrashed(id: string): Promise<ObjectRow | undefined> {
    const row = await forgetCrashes(this.#parts.member.engine, id)
    await this.#askToRelease(id, 'retry')
    return row
  }

  async #askToRelease(id: string, subject: string): Promise<void> {
    const { engine } = this.#parts.member
    const sort = (await readClaim(engine, id))?.sort
    if (sort?.startsWith(sortPrefix) !== true) return
    await this.ownersOf(sort.slice(sortPrefix.length))
      .ask(id, subject, { timeoutMs: releaseMsMax }, (owner, options) => owner.release(id, options))
      .catch(reportAs(engine, 'ask an owner to release an object', anyOutage))
  }

  async #remove(id: string): Promise<void> {
    const { engine, ownership, address } = this.#parts.member
    const claim = { key: claimKeyOf(id), value: encodeRow({ address, sort: 'destroying' } satisfies ClaimRow) }
    for (;;) {
      await this.#askToRelease(id, 'destroy')
      const owned = await ownership.tryClaim(claim)
      if (!(owned instanceof Owned)) continue
      try {
        return await removeObject(engine, id)
      } finally {
        await owned.release()
      }
    }
  }

  async #call(
    owners: ObjectOwners,
    target: ResourceTarget,
    operation: ObjectOperation,
    subject: string,
    argument: unknown,
    given: ObjectCallOptions,
  ): Promise<unknown> {
    if (given !== noOptions) checkCallOptions(subject, given)
    if (!operation.reads && given.key === undefined) checkWrite('object', operation.operation)
    const input = encode(argument)
    const run = given.key === undefined ? undefined : callingRun()
    let resource = this.#parts.resources.cached(target, 'object', operation)
    let options: CallOptions = given
    if (resource === undefined) [resource, options] = await this.#lookUp(target, operation, given)
    const { id, object, newPath } = refOf(owners, resource)
    const number = operation.reads || given.key !== undefined ? undefined : this.#numbers.take(id)
    const once = operation.reads ? null : (given.key ?? number ?? null)
    const request = [id, object, operation.operation, input, once, resource.rights, newPath, run] as const
    try {
      const result = await owners.ask(id, subject, options, (owner, each) => owner.call(request, each))
      return resultOf(operation, result)
    } finally {
      if (number !== undefined) this.#numbers.free(id, number)
      if (this.#replicas.size > 0) this.#onSeen(id)
    }
  }

  /** A member that is cut off from the engine stops reading from memory, because its look-up of the resource expires. */
  #readerOf({ name }: Service, target: ResourceTarget, operation: ObjectOperation, askOwner: Call): Call {
    const read = (resource: Resource, argument: unknown, options: CallOptions): unknown => {
      const replicas = this.#replicas.get(name)
      return replicas === undefined
        ? askOwner(argument, options)
        : replicas.read(resource, { operation, argument, options, askOwner })
    }
    return async (given, options = noOptions) => {
      if (options !== noOptions) checkCallOptions(operation.refusal.subject, options)
      const argument = copyOf(given)
      const cached = this.#parts.resources.cached(target, 'object', operation)
      if (cached !== undefined) return read(cached, argument, options)
      const [resource, rest] = await this.#lookUp(target, operation, options)
      this.#onSeen(resource.id)
      return read(resource, argument, rest)
    }
  }

  /** The program may know a newer state of this object than its replica does; without an id, of any object. */
  #onSeen(id?: string): void {
    for (const replicas of this.#replicas.values()) replicas.invalidate(id)
  }

  /** Also returns the options with the time that is left. */
  async #lookUp(target: ResourceTarget, use: ResourceUse, options: CallOptions): Promise<[Resource, CallOptions]> {
    const { member, resources } = this.#parts
    const { signal, timeoutMs = defaultTimeoutMs } = options
    const deadline = member.clock.now() + timeoutMs
    const resource = await resources.open(target, 'object', use, { signal, timeoutMs })
    return [resource, { ...options, timeoutMs: Math.max(0, deadline - member.clock.now()) }]
  }
}
