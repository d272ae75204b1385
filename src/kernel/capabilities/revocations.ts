/**
 * A server's revocations: the current generation of each object, and the branches refused within it.
 *
 * A revocation takes effect as soon as it is requested. For a kept identity it is also written to the engine before it
 * is acknowledged, on condition that the row of the port is still this server's, so that a replaced server writes
 * nothing. If the write fails, the caller gets an error, and the revocation stays in effect until this server ends.
 * Branches of earlier generations no longer matter and are forgotten, as is a branch some time after its own expiry.
 */
import type { Condition, Engine, Operation } from '../../platform/engine.ts'
import { CardumenError, isCardumenError, restated, literalOf } from '../../base/cardumen-error.ts'
import type { Port, Revision } from '../../base/identifiers.ts'
import { pagesOf, unreadableRow } from '../engine-rows.ts'
import { objectMax } from './capability.ts'
import { identityRows } from './identity.ts'

/** Objects of one server that can have revocations. */
const revokedObjectsMax = 100_000
/** Branches of one object. Beyond this number, the whole generation must be revoked. */
const revokedBranchesMax = 1_024
/** How many of these can be revoked without the right `admin`; the rest is reserved for callers that have it. */
export const branchesOfHoldersMax = 512
const generationMax = 0xffff_ffff
/** How long a revoked branch is remembered after its own expiry, in case the clock is set back a little. */
const forgottenAfterMs = 3_600_000
/** The same where the next server may run on another host, whose clock can be a day behind this one. */
const forgottenOnHostsAfterMs = 25 * forgottenAfterMs
const deletesMax = 100
const noBranches: ReadonlyMap<string, number> = new Map()

/** Where the revocations of a kept identity are stored. */
export interface Keeping {
  readonly engine: Engine
  readonly identity: string
  readonly port: Port
  /** Revision of the port's row as this server wrote it. */
  readonly portRevision: Revision
}

/** All revocations of a server, as they are sent when it moves. */
export interface Revoked {
  readonly generations: readonly { readonly object: number; readonly generation: number }[]
  readonly branches: readonly { readonly object: number; readonly branch: string; readonly expiresAtMs: number }[]
}

export class Revocations {
  readonly #wallMs: () => number
  readonly #generations = new Map<number, number>()
  /** The revoked branches of each object, each with the time at which it expires by itself, or 0. */
  readonly #branches = new Map<number, Map<string, number>>()
  #keeping: Keeping | undefined

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs
  }

  /**
   * Reads the revocations of earlier servers of this identity. They can still change until the row of the port is
   * claimed, so call this after that and before serving.
   * @param only - the one object that the caller will ask about.
   */
  async load(keeping: Keeping, only?: number): Promise<void> {
    this.#keeping = keeping
    await this.#each('generation', only, (name, value) => this.#generations.set(Number(name), value))
    await this.#each('revoked', only, (name, value) => {
      const [object = '', branch = ''] = name.split('/')
      this.#branchesOf(Number(object)).set(branch, value)
    })
  }

  all(): Revoked {
    return {
      generations: [...this.#generations].map(([object, generation]) => ({ object, generation })),
      branches: [...this.#branches].flatMap(([object, branches]) =>
        [...branches].map(([branch, expiresAtMs]) => ({ object, branch, expiresAtMs })),
      ),
    }
  }

  /** Continues with the revocations of the server that has moved here. They include all that are stored. */
  inherit({ generations, branches }: Revoked): void {
    for (const { object, generation } of generations) this.#generations.set(object, generation)
    for (const { object, branch, expiresAtMs } of branches) this.#branchesOf(object).set(branch, expiresAtMs)
  }

  /** Stores further revocations, without reading the earlier ones. */
  keep(keeping: Keeping): void {
    this.#keeping = keeping
  }

  generationOf(object: number): number {
    return this.#generations.get(object) ?? 0
  }

  /** The revoked branches of the current generation. */
  branchesOf(object: number): ReadonlyMap<string, number> {
    return this.#branches.get(object) ?? noBranches
  }

  /**
   * @throws CardumenError `too-large`, `lease-lost` (another member serves the identity now), and what the engine
   * throws.
   */
  async revokeAll(object: number): Promise<void> {
    checkObject(object)
    const generation = this.generationOf(object) + 1
    const isFull = this.#generations.size >= revokedObjectsMax && !this.#generations.has(object)
    if (generation > generationMax || isFull) throw tooMany(`${revokedObjectsMax} objects`)
    this.#generations.set(object, generation)
    const branches = [...this.branchesOf(object).keys()]
    this.#branches.delete(object)
    const rows = this.#keeping
    if (rows === undefined) return
    const put = putNumber(`${identityRows(rows.identity, 'generation')}${object}`, generation)
    await this.#write(rows, [put, ...deletes(rows, object, branches.slice(0, deletesMax))])
    for (let at = deletesMax; at < branches.length; at += deletesMax) {
      await this.#write(rows, deletes(rows, object, branches.slice(at, at + deletesMax)))
    }
  }

  /**
   * @param expiresAtMs - when the capability of this branch expires by itself; 0 if never.
   * @throws CardumenError as `revokeAll`, and `option-invalid`.
   */
  async revokeBranch(object: number, branch: string, expiresAtMs = 0): Promise<void> {
    if (!/^[0-9a-f]{32}$/.test(branch)) {
      throw new CardumenError('option-invalid', 'A branch must have 32 hexadecimal digits.')
    }
    checkObject(object)
    const isFull = this.#branches.size >= revokedObjectsMax && !this.#branches.has(object)
    if (isFull) throw tooMany(`${revokedObjectsMax} objects`)
    const branches = this.#branchesOf(object)
    const expired = this.#forgetExpired(branches)
    if (branches.size >= revokedBranchesMax && !branches.has(branch))
      throw tooMany(`${revokedBranchesMax} branches of one object`)
    branches.set(branch, expiresAtMs)
    const rows = this.#keeping
    if (rows === undefined) return
    const put = branchWrite(rows.identity, object, branch, expiresAtMs)
    await this.#write(rows, [put, ...deletes(rows, object, expired)])
  }

  #branchesOf(object: number): Map<string, number> {
    return this.#branches.getOrInsertComputed(object, () => new Map<string, number>())
  }

  /** Returns the forgotten branches, so that their rows can be deleted. */
  #forgetExpired(branches: Map<string, number>): readonly string[] {
    const now = this.#wallMs()
    const afterMs = this.#keeping?.engine.isRemote === true ? forgottenOnHostsAfterMs : forgottenAfterMs
    const expired = [...branches].filter(([, endMs]) => endMs !== 0 && endMs + afterMs < now)
    const names = expired.slice(0, deletesMax).map(([branch]) => branch)
    for (const branch of names) branches.delete(branch)
    return names
  }

  async #write({ engine, port, portRevision }: Keeping, then: readonly Operation[]): Promise<void> {
    const isOurs: Condition = { kind: 'revision', key: `port/${port}`, equals: portRevision }
    const { succeeded } = await engine.transact({ conditions: [isOurs], then }).catch((error: unknown) => {
      throw notStored(error)
    })
    if (succeeded) return
    throw new CardumenError('lease-lost', 'Another server has taken over this identity; the revocation was not stored.')
  }

  async #each(
    of: 'generation' | 'revoked',
    only: number | undefined,
    take: (name: string, value: number) => void,
  ): Promise<void> {
    const { engine, identity } = this.#keeping as Keeping
    const prefix = identityRows(identity, of)
    for await (const { entries } of pagesOf(engine, `${prefix}${only ?? ''}`))
      for (const { key, value } of entries) take(key.slice(prefix.length), numberIn(key, value))
  }
}

/** An invalid object number would revoke nothing, but look as if it had. */
function checkObject(object: number): void {
  if (Number.isInteger(object) && object >= 0 && object <= objectMax) return
  throw new CardumenError('option-invalid', `${literalOf(object)} is not a valid object number.`)
}

function tooMany(what: string): CardumenError {
  return new CardumenError('too-large', `A server stores revocations for at most ${what}.`)
}

/**
 * The revocation is in effect here whether or not the engine stored it, so the error must not say that it did not run.
 */
function notStored(error: unknown): unknown {
  if (!isCardumenError(error) || error.executed !== 'no') return error
  const message = `The revocation was not stored and only lasts until this server ends: ${error.message}`
  return restated(error, { message, executed: 'unknown' })
}

function deletes({ identity }: Keeping, object: number, branches: readonly string[]): readonly Operation[] {
  return branches.map((branch) => ({ kind: 'delete', key: branchKeyOf(identity, object, branch) }))
}

export function branchKeyOf(identity: string, object: number, branch: string): string {
  return `${identityRows(identity, 'revoked')}${object}/${branch}`
}

export function branchWrite(identity: string, object: number, branch: string, expiresAtMs: number): Operation {
  return putNumber(branchKeyOf(identity, object, branch), expiresAtMs)
}

function putNumber(key: string, value: number): Operation {
  const bytes = new Uint8Array(8)
  new DataView(bytes.buffer).setFloat64(0, value)
  return { kind: 'put', key, value: bytes }
}

/** An unreadable row must not count as "nothing revoked". */
function numberIn(key: string, value: Uint8Array): number {
  // A later format of 8 bytes begins with 0x9_, as only negative numbers very close to zero do.
  if (value.length === 8 && (value[0] ?? 0) >> 4 !== 0x9)
    return new DataView(value.buffer, value.byteOffset).getFloat64(0)
  throw unreadableRow(key, value)
}
