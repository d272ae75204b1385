/**
 * Checks the capabilities of files, and reads and changes their records.
 *
 * The member checks a capability itself, since it also reads the contents itself. It trusts an answer for a second, so
 * that a file can be read again without a message; a revocation or a destruction takes that long to apply.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import { packBytes } from '../../base/bytes.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { Lazy } from '../../base/lazy.ts'
import type { Grant } from '../../kernel/capabilities/authority.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { Issuer } from '../../kernel/capabilities/issuer.ts'
import { hasRights, rights, rightsText } from '../../kernel/capabilities/rights.ts'
import { refusalAfter } from '../../kernel/member-ending.ts'
import type { Member } from '../../kernel/member.ts'
import type { Operation } from '../../platform/engine.ts'
import { mayBeFile, objectIn } from '../../core/naming/file-objects.ts'
import { filesIdentity } from './interface.ts'
import { decodeRecord, encodeRecord, type FileRecord, recordKeyOf } from './rows.ts'

const trustedMs = 1_000
const filesKnownMax = 4_096

/** The right that each use needs, by its name in a capability that is limited to operations. */
const neededRights = {
  stat: rights.read,
  read: rights.read,
  edit: rights.read | rights.modify,
  commit: rights.create,
  setCopies: rights.modify,
  setModified: rights.modify,
  link: 0,
  'std.touch': 0,
} as const

export type FileUse = keyof typeof neededRights

export interface KnownFile {
  readonly object: number
  readonly record: FileRecord
  readonly grant: Grant
  readonly untilMs: number
}

interface Check {
  readonly verify: Lazy<Issuer['verify']>
  readonly untilMs: number
}

export class Records {
  readonly #member: Member
  readonly #known = new BoundedMap<string, KnownFile>(filesKnownMax)
  readonly #issuer = new Lazy(() => this.#member.issuer(filesIdentity))
  /** Set once the checks are shared. */
  #check: Check | undefined

  constructor(member: Member) {
    this.#member = member
  }

  issuer(): Promise<Issuer> {
    return this.#issuer.get()
  }

  /** From now on, the files that are opened within a second share one search for revocations. */
  shareChecks(): void {
    this.#check ??= this.#newCheck()
  }

  /** Whether the capability has the port of this system's files. It may still be forged. */
  async isOwn(capability: Capability): Promise<boolean> {
    return mayBeFile(capability) && Capability.portOf(capability) === (await this.issuer()).port
  }

  /** @throws CardumenError `object-unknown`, `right-missing`, and the `capability-*` errors. */
  async open(capability: Capability, use: FileUse): Promise<KnownFile> {
    const { clock, endError } = this.#member
    if (endError !== undefined) throw refusalAfter(endError, 'files')
    const key = packBytes(Capability.toBytes(capability))
    let known = this.#known.get(key)
    if (known === undefined || clock.now() >= known.untilMs) {
      known = await this.#verify(capability)
      this.#known.set(key, known)
    }
    checkUse(known.grant, use)
    return known
  }

  /** Opens the files of a listing without caching them, which would evict others. Each promise fails as `open` does. */
  async openMany(capabilities: readonly Capability[], use: FileUse = 'stat'): Promise<Promise<FileRecord>[]> {
    if (capabilities.length === 0) return []
    const verify = await (this.#sharedCheck() ?? this.#newCheck()).verify.get()
    return capabilities.map(async (capability) => {
      const [grant, record] = await Promise.all([verify(capability), this.read(objectIn(capability))])
      if (record === undefined) throw unknownFile()
      checkUse(grant, use)
      return record
    })
  }

  async read(object: number): Promise<FileRecord | undefined> {
    const entry = await this.#member.engine.get(recordKeyOf(object))
    return entry && decodeRecord(entry)
  }

  /**
   * Changes a record, and takes back its condemnation.
   * @throws CardumenError `object-unknown`.
   */
  async touch(object: number, changes: Partial<Pick<FileRecord, 'copies' | 'modifiedMs'>> = {}): Promise<void> {
    await this.change(object, { ...changes, touchedMs: this.#member.clock.wallMs(), condemnedMs: undefined })
  }

  /** Changes a record by compare-and-set. @throws CardumenError `object-unknown`. */
  async change(object: number, changes: Partial<FileRecord>, also: readonly Operation[] = []): Promise<void> {
    const { engine } = this.#member
    const key = recordKeyOf(object)
    let entry = await engine.get(key)
    while (entry !== undefined) {
      const record = { ...decodeRecord(entry), ...changes }
      const { succeeded, reads } = await engine.transact({
        conditions: [{ kind: 'revision', key, equals: entry.revision }],
        then: [{ kind: 'put', key, value: encodeRecord(record) }, ...also],
        otherwise: [{ kind: 'get', key }],
      })
      if (succeeded) return this.forget(object)
      entry = reads[0]
    }
    throw unknownFile()
  }

  async destroy(object: number): Promise<void> {
    await this.#member.engine.delete(recordKeyOf(object))
    this.forget(object)
  }

  forget(object: number): void {
    for (const [key, known] of this.#known) if (known.object === object) this.#known.delete(key)
  }

  #newCheck(): Check {
    return {
      verify: new Lazy(async () => (await this.issuer()).verifier()),
      untilMs: this.#member.clock.now() + trustedMs,
    }
  }

  #sharedCheck(): Check | undefined {
    if (this.#check !== undefined && this.#member.clock.now() >= this.#check.untilMs) this.#check = this.#newCheck()
    return this.#check
  }

  async #verify(capability: Capability): Promise<KnownFile> {
    const { clock } = this.#member
    const shared = this.#sharedCheck()
    const untilMs = shared?.untilMs ?? clock.now() + trustedMs
    const issuer = await this.issuer()
    const verifying = shared?.verify.get().then((verify) => verify(capability)) ?? issuer.verify(capability)
    const object = objectIn(capability)
    const [grant, record] = await Promise.all([verifying, this.read(object)])
    if (record === undefined) throw unknownFile()
    return { object, record, grant, untilMs: Math.min(untilMs, clock.now() + grant.expiresAtMs - clock.wallMs()) }
  }
}

function checkUse({ rights: held, operations }: Grant, use: FileUse): void {
  const needed = neededRights[use]
  if (!hasRights(held, needed))
    throw new CardumenError(
      'right-missing',
      `The operation "${use}" of a file needs the rights ${rightsText(needed)}; you have ${rightsText(held)}.`,
    )
  if (use !== 'link' && operations?.includes(use) === false)
    throw new CardumenError('right-missing', `The capability of this file leaves out the operation "${use}".`)
}

export function isRefusal(error: CardumenError): boolean {
  return error.code === 'right-missing' || leadsNowhere(error)
}

/** Whether the object is gone, or the capability is forged, expired or revoked. */
export function leadsNowhere(error: unknown): boolean {
  return isCardumenError(error) && (error.code === 'object-unknown' || error.code.startsWith('capability-'))
}

export function unknownFile(): CardumenError {
  return new CardumenError('object-unknown', 'This file was destroyed or collected.')
}
