/** Durable objects for one member: serves, creates, calls and destroys them. */
import { encode } from '../../base/codec.ts'
import { unlessPrinted } from '../../base/logged.ts'
import { checkOptions } from '../../kernel/calls/call-binding.ts'
import { defaultTimeoutMs } from '../../kernel/calls/calls.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { Owned } from '../../kernel/ownership.ts'
import { type CallOptions, clientOf, type ObjectService, type Operations, type Service } from '../../kernel/service.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { encodeRow, endQuietly } from '../durable/client.ts'
import {
  checkTarget,
  claimKeyOf,
  type ClaimRow,
  Owners,
  type Places,
  type PlaceTarget,
  type PlaceUse,
  readClaim,
} from '../places/client.ts'
import type { Place } from '../places/interface.ts'
import { CallNumbers } from './call-numbers.ts'
import { ObjectOwner, type ObjectOwners } from './interface.ts'
import { checkCallOptions, checkOptionNames, type ObjectOperation, operationsOf, resultOf } from './operations.ts'
import { removeObject } from './rows.ts'
import { type OwnerParts, serveObjects } from './server.ts'
import type { ObjectCallOptions, ObjectClient, ObjectServeOptions, ServedObjects } from './types.ts'

const sortPrefix = 'object:'
/** After this long, `destroy` looks whether the owner has died. */
const releaseMsMax = 1_000
const creation: PlaceUse = { rights: 0, operation: 'create' }
const noOptions: ObjectCallOptions = {}

type Parts = Omit<OwnerParts, 'service' | 'handlers'> & { readonly places: Places }

export function hasState<Ops extends Operations>(service: Service<Ops>): service is ObjectService<Ops> {
  return (service as Partial<ObjectService>).objects?.state !== undefined
}

export class Objects {
  readonly #parts: Parts
  readonly #numbers: CallNumbers
  readonly #owners = new Map<string, ObjectOwners>()

  constructor(parts: Parts) {
    this.#parts = parts
    this.#numbers = new CallNumbers(parts.member.address)
  }

  ownersOf(service: string): ObjectOwners {
    let owners = this.#owners.get(service)
    if (owners === undefined)
      this.#owners.set(service, (owners = new Owners(this.#parts.member, ObjectOwner, sortPrefix + service)))
    return owners
  }

  serve(service: ObjectService, handlers: object, options: ObjectServeOptions = {}): Promise<ServedObjects> {
    const parts = { ...this.#parts, service, handlers: handlers as OwnerParts['handlers'] }
    return serveObjects(this.ownersOf(service.name), parts, options)
  }

  open<Ops extends Operations>(service: Service<Ops>, target: PlaceTarget): ObjectClient<Ops> {
    checkTarget(target, 'object')
    const owners = this.ownersOf(service.name)
    const functions = operationsOf(service).map((operation) => {
      const subject = operation.refusal.subject + (typeof target === 'string' ? ` of ${target}` : '')
      const call = (input: unknown, options = noOptions): Promise<unknown> =>
        this.#call(owners, target, operation, subject, input, options)
      return [operation.operation, unlessPrinted(operation.operation, call)] as const
    })
    return clientOf(service, functions) as ObjectClient<Ops>
  }

  async create(service: Service, path: string, options: CallOptions = {}): Promise<Capability> {
    if (!hasState(service))
      throw new CardumenError(
        'option-invalid',
        `The service ${service.name} has no durable objects; define it with { state }.`,
      )
    checkOptionNames('createObject', options, ['signal', 'timeoutMs'])
    checkOptions(options)
    const [{ id, object, capability }, rest] = await this.#lookUp(path, creation, options)
    await this.ownersOf(service.name).ask(id, `Creating ${service.name} ${path}`, rest, (owner, each) =>
      owner.wake({ id, object }, each),
    )
    return capability
  }

  /** The place goes first, so that no call opens the object again. Its rows are then deleted under its claim. */
  async destroy(id: string, removePlace: () => Promise<unknown>): Promise<void> {
    const { engine, ownership, address } = this.#parts.member
    const claim = { key: claimKeyOf(id), value: encodeRow({ address, sort: 'destroying' } satisfies ClaimRow) }
    await removePlace()
    for (;;) {
      const sort = (await readClaim(engine, id))?.sort
      if (sort?.startsWith(sortPrefix) === true)
        await this.ownersOf(sort.slice(sortPrefix.length))
          .ask(id, 'destroy', { timeoutMs: releaseMsMax }, (owner, options) => owner.release(id, options))
          .catch(endQuietly)
      const owned = await ownership.tryClaim(claim)
      if (owned instanceof Owned) return await removeObject(engine, id).finally(() => owned.release())
    }
  }

  async #call(
    owners: ObjectOwners,
    target: PlaceTarget,
    operation: ObjectOperation,
    subject: string,
    argument: unknown,
    given: ObjectCallOptions,
  ): Promise<unknown> {
    if (given !== noOptions) checkCallOptions(subject, given)
    const input = encode(argument)
    let place = this.#parts.places.cached(target, 'object', operation)
    let options: CallOptions = given
    if (place === undefined) [place, options] = await this.#lookUp(target, operation, given)
    const { id, object } = place
    const number = operation.reads || given.key !== undefined ? undefined : this.#numbers.take(id)
    const request = [
      id,
      object,
      operation.operation,
      input,
      operation.reads ? null : (given.key ?? number ?? null),
    ] as const
    try {
      const [result] = await owners.ask(id, subject, options, (owner, each) => owner.call(request, each))
      return resultOf(operation, result)
    } finally {
      if (number !== undefined) this.#numbers.free(id, number)
    }
  }

  /** Also returns the options with the time that is left. */
  async #lookUp(target: PlaceTarget, use: PlaceUse, options: CallOptions): Promise<[Place, CallOptions]> {
    const { member, places } = this.#parts
    const { signal, timeoutMs = defaultTimeoutMs } = options
    const deadline = member.clock.now() + timeoutMs
    const place = await places.open(target, 'object', use, { signal, timeoutMs })
    return [place, { ...options, timeoutMs: Math.max(0, deadline - member.clock.now()) }]
  }
}
