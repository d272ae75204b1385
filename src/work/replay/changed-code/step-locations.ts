/**
 * Notes the *location* of each step that a durable function asks for: the outcome after which it came, and a hash of
 * its callback or of its item in a `step.map`. The location is stored with the step's journal entries. After a change
 * of code, `record-match.ts` uses it to tell steps of the same name apart.
 */
import { unmarked } from '../../../base/codec/buffer-marks.ts'
import { encodeWithin } from '../../../base/codec/codec.ts'
import { comparableForm } from '../../../base/codec/comparable-form.ts'
import { met } from '../../../base/codec/sendable.ts'
import { attempt } from '../../../base/thrown.ts'
import type { StepIdentity, StepLocation } from '../../model/journal.ts'
import { dataOfItem } from './item-data.ts'
import type { StepRequest } from '../step-requests.ts'
import { bodySourceKey, unhashedKey, type WithSource } from '../step.ts'

export type Location = { -readonly [Field in keyof StepLocation]: StepLocation[Field] } & { after: string }

/** A larger item has no hash. */
const itemBytesMax = 64 * 1_048_576
const itemFieldsMax = 16
const fieldCharactersMax = 256
const bytesHashedMax = 4_096
const none: readonly never[] = []

export interface Located {
  readonly identity: StepIdentity
  readonly request: StepRequest
  readonly location: Location
}

export class StepLocations<Step extends Located> {
  /** The id of the outcome that the function got last. Empty at its start. */
  after = ''
  /** How often it has asked for each name. */
  readonly #counts = new Map<string, number>()
  #turn: Step[] | undefined
  /** For each body that was edited, by `hashKeyOf` its new hash: the hash that the journal has for it. */
  #recordedHashes: Map<string, number> | undefined

  /** This is also the occurrence of the next step of that name. */
  countOf(name: string): number {
    return this.#counts.get(name) ?? 0
  }

  /**
   * A call, a sleep or a `receive` has no callback, and gets no hash. An ordinary step gets a hash of its callback's
   * text. An item of a `step.map` gets two: `hash` covers its first fields, and `item` all of its data.
   */
  locationOf(body: WithSource | undefined): Location {
    if (body === undefined) return { after: this.after }
    const source = body[bodySourceKey] ?? body
    if (unhashedKey in source) return { after: this.after }
    if (!Array.isArray(source)) return { after: this.after, hash: hashOf(Function.prototype.toString.call(source)) }
    const [hash, bytes] = [hashOf(itemTextOf(source[0])), bytesOfItem(source[0])]
    return { after: this.after, hash, item: bytes === undefined ? hash : hashOf(unmarked(bytes)) }
  }

  onAsked(step: Step): void {
    this.#counts.set(step.identity.name, step.identity.occurrence + 1)
    ;(this.#turn ??= []).push(step)
  }

  /**
   * Completes the locations of the steps that were asked for since the last call, and returns those steps. If several
   * steps of one name were asked for together, `upTo` tells each but the last how far their count went.
   */
  endTurn(): readonly Step[] {
    const steps = this.#turn ?? none
    this.#turn = undefined
    for (const step of steps) {
      const { name, occurrence } = step.identity
      const count = steps.length < 2 ? occurrence + 1 : this.countOf(name)
      if (count > occurrence + 1) step.location.upTo = count
    }
    return steps
  }

  /** The step has taken a record with another hash. Calls and items are not bodies, and keep their own hashes. */
  onEdited({ identity, location: { hash, item } }: Step, recordedHash: number): void {
    if (hash === undefined || item !== undefined) return
    this.#recordedHashes ??= new Map()
    this.#recordedHashes.set(hashKeyOf(identity, hash), recordedHash)
  }

  /**
   * Makes the entries of an edited body repeat the hash that the journal has. With both hashes in the journal, the next replay
   * would see two bodies that have changed places. Call this after the steps have been compared with their records.
   */
  keepRecordedHashes(steps: readonly Step[]): void {
    if (this.#recordedHashes === undefined) return
    for (const { identity, location } of steps) {
      const hash = this.#recordedHashes.get(hashKeyOf(identity, location.hash))
      if (hash !== undefined) location.hash = hash
    }
  }
}

/** Combines a hash with a step's name. The index is removed, so that all items of one `step.map` count as one name. */
export function hashKeyOf({ name }: StepIdentity, hash: number | undefined): string {
  return `${hash} ${name.replace(/\.\d+$/, '')}`
}

function bytesOfItem(item: unknown): Uint8Array | undefined {
  const arraysBefore = met.arraysWithFields
  const bytes = attempt(() => encodeWithin(item, itemBytesMax) ?? 'too-large')
  if (bytes === 'too-large') return undefined
  return bytes !== undefined && met.arraysWithFields === arraysBefore
    ? bytes
    : attempt(() => encodeWithin(dataOfItem(item), itemBytesMax))
}

/** An item's value, or its first plain fields. Older entries have only this. */
function itemTextOf(item: unknown): string {
  if (typeof item !== 'object' || item === null) return fieldTextOf(item)
  if (ArrayBuffer.isView(item)) return ''
  const keys = Array.isArray(item) ? item.slice(0, itemFieldsMax).keys() : Object.keys(item).slice(0, itemFieldsMax)
  return Array.from<string | number, string>(keys, (key) =>
    fieldTextOf(Object.getOwnPropertyDescriptor(item, key)?.value),
  ).join()
}

function fieldTextOf(value: unknown): string {
  if (typeof value === 'string') return value.slice(0, fieldCharactersMax)
  return typeof value === 'number' || typeof value === 'bigint' || typeof value === 'boolean' ? String(value) : ''
}

/** The hash of a child's function and arguments. It is not stored, since the child's entry has the call itself. */
export function hashOfCall({ functionName, value }: { functionName: string; value: Uint8Array }): number {
  const bytes = comparableForm(value)
  return hashOf(`${functionName} ${bytes.length} ${bytes.subarray(0, bytesHashedMax).join()}`)
}

/** FNV-1a, cut to a small integer. Hashes are stored, so this must not change. */
function hashOf(data: string | Uint8Array): number {
  let hash = 0x81_1c_9d_c5 | 0
  for (let index = 0; index < data.length; index++)
    hash = Math.imul(
      hash ^ (typeof data === 'string' ? data.charCodeAt(index) : (data[index] as number)),
      0x01_00_01_93,
    )
  return hash >>> 2
}
