/** Rewrites the rows in which the system itself keeps capabilities. Each step can be repeated after any failure. */
import { concatBytes, equalBytes } from '../../../../base/bytes.ts'
import { Capability } from '../../../../kernel/capabilities/capability.ts'
import { capabilitiesIn, type Reissued } from '../../../../kernel/capabilities/key-change.ts'
import { branchKeyOf, branchWrite } from '../../../../kernel/capabilities/revocations.ts'
import { entriesAt } from '../../../../kernel/engine-rows.ts'
import { hostClock } from '../../../../os/host-clock.ts'
import { type Engine, type Entry, type Operation, operationsPerTransactionMax } from '../../../../platform/engine.ts'
import { serviceRowPrefix } from '../../../../compute/keeper/inspect.ts'
import { reissuedPrefix } from '../../../../compute/detached/inspect.ts'
import { conflictPrefix } from '../../../../files/storage/client.ts'
import {
  decodeHead,
  decodeRow,
  directoryOfRow,
  encodeHead,
  headKeyOf,
  removedPrefix,
  rowsPrefix,
  rowsPrefixOf,
} from '../../../../core/naming/directory/client.ts'
import { Scanner } from '../../../../core/store/scanner.ts'
import type { ChangingIdentities } from './identities.ts'

/** The directory, what `undelete` can bring back, the folders of conflicts, and the environments of kept services and programs. */
export const reissuedPrefixes = [rowsPrefix, removedPrefix, conflictPrefix, serviceRowPrefix, reissuedPrefix]

const batchBytesMax = 262_144

export type Write = (operations: readonly Operation[]) => Promise<void>

export class Reissuing {
  readonly #engine: Engine
  readonly #identities: ChangingIdentities
  readonly #write: Write
  /** The keys of the revocations under the new keys. */
  readonly #carried = new Set<string>()
  readonly #batch = new Map<string, Operation>()
  #batchBytes = 0

  constructor(engine: Engine, identities: ChangingIdentities, write: Write) {
    this.#engine = engine
    this.#identities = identities
    this.#write = write
  }

  /** Afterwards the rows and the revocations fit only the new keys. */
  async run(): Promise<void> {
    const scanner = new Scanner({ engine: this.#engine, clock: hostClock })
    for (const prefix of reissuedPrefixes)
      for await (const entries of scanner.pages(prefix)) {
        for (const entry of entries) await this.#reissue(entry)
        await this.#flush()
      }
    for (const { name, change } of this.#identities.values()) {
      const { branches } = change.revocations.all()
      for (const object of new Set(branches.map((each) => each.object))) await this.#carry(name, change.mint(object))
      for (const { object, branch } of branches) {
        const key = branchKeyOf(name, object, branch)
        if (!this.#carried.has(key)) await this.#add([{ kind: 'delete', key }])
      }
    }
    await this.#flush()
  }

  async #reissue(entry: Entry): Promise<void> {
    if (this.#batch.has(entry.key)) return
    const own = await this.#putsOf([entry])
    if (own.length === 0) return
    if (!entry.key.startsWith(rowsPrefix)) return await this.#add(own)
    // As in any change of a directory, the hard links of a file and the head get the same revision.
    const directory = directoryOfRow(entry.key)
    const links = (decodeRow(entry).links ?? []).map((name) => rowsPrefixOf(directory) + name)
    const puts = [...own, ...(await this.#putsOf(await entriesAt(this.#engine, links)))]
    const key = headKeyOf(directory)
    await this.#add([...puts, ...(this.#batch.has(key) ? [this.#batch.get(key) as Operation] : await this.#head(key))])
  }

  async #head(key: string): Promise<Operation[]> {
    const head = await this.#engine.get(key)
    return head === undefined ? [] : [{ kind: 'put', key, value: encodeHead({ ...decodeHead(head), changes: [] }) }]
  }

  async #putsOf(entries: readonly Entry[]): Promise<Operation[]> {
    const puts: Operation[] = []
    for (const { key, value } of entries) {
      const copy = concatBytes([value])
      for (const found of capabilitiesIn(value, this.#identities)) {
        const identity = this.#identities.get(Capability.portOf(found.capability))
        const reissued = identity?.change.reissue(found.capability, Date.now())
        if (identity === undefined || reissued === undefined) continue
        await this.#carry(identity.name, reissued)
        found.replaceIn(copy, reissued.capability)
      }
      if (!equalBytes(copy, value)) puts.push({ kind: 'put', key, value: copy })
    }
    return puts
  }

  async #carry(identity: string, { capability, revoked }: Reissued): Promise<void> {
    for (const [branch, expiresAtMs] of revoked) {
      const put = branchWrite(identity, Capability.partsOf(capability).object, branch, expiresAtMs)
      if (!this.#carried.has(put.key)) await this.#add([put])
      this.#carried.add(put.key)
    }
  }

  /** The operations share a transaction. */
  async #add(operations: readonly Operation[]): Promise<void> {
    const bytes = operations.reduce((sum, each) => sum + (each.kind === 'put' ? each.value.length : 0), 0)
    if (this.#batch.size + operations.length > operationsPerTransactionMax || this.#batchBytes + bytes > batchBytesMax)
      await this.#flush()
    for (const each of operations) this.#batch.set(each.key, each)
    this.#batchBytes += bytes
  }

  async #flush(): Promise<void> {
    if (this.#batch.size > 0) await this.#write([...this.#batch.values()])
    this.#batch.clear()
    this.#batchBytes = 0
  }
}
