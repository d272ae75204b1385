/**
 * What a mount remembers of the system's names, under the directory's lease.
 *
 * An answer is kept only if its name has not changed since the question. The first miss in a folder reads a whole page of
 * its names. If those are all, every other name is known to be absent, and the folder is listed from memory.
 *
 * Some changes recall no name: `setModified`, which only makes listings be read again, the revocation of a file, and a
 * commit that lands after its failure was reported. So a folder is trusted for 30 seconds. Its next use then *rechecks*
 * it, together with other folders: one request compares what is remembered with the engine's rows.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { compareCodePoints } from '../../base/text.ts'
import { hasRights, rights } from '../../kernel/capabilities/rights.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Rechecked, Seen, SeenPage } from '../storage/client.ts'
import { rowNameOf } from '../storage/interface.ts'
import type { NameLease } from '../../core/naming/directory/client.ts'
import type { System } from '../../system/system.ts'
import { isOutage } from './outlast-outages.ts'
import { currentStore, type StoredFolder } from './stored-folder.ts'

const trustedMs = 30_000
/** For the times of a folder in which some changes cause no recall. */
const timesTrustedMs = 1_000
/** The bound of all folders together, by `weightOf`. Any one folder fits. */
const weightMax = 32_768
const knownPerFolderMax = 16_384
const listedPerFolderMax = 122_880
/** A folder with more names is read again instead, page by page as it is used. */
const namesPerRecheckMax = 4_096
/** In a larger folder, this many look-ups of existing names are followed by a page. It costs about as much as they did. */
const missesPerPage = 16
/** A path must stay usable during an outage, so after this long a folder shows the times that were read last. */
const timesMsMax = 1_000

interface Folder {
  readonly stored: StoredFolder
  /** Counts the changes of its names. */
  epoch: number
}

interface Known {
  readonly stat: Seen | undefined
  readonly epoch: number
}

/** What is remembered of one folder. */
interface Memory {
  readonly folder: Folder
  readonly known: BoundedMap<string, Known>
  /** If it was seen whole: the names that it had, and those that have changed since. */
  listed?: Set<string> | undefined
  /** The lease's `listingsEpoch` before the folder was last read whole. */
  listingsEpoch?: number | undefined
  checkedAtMs: number
  /** When this mount last changed one of its names. */
  changedAtMs: number
  weight: number
  /** The look-ups of existing names since a page was read. Undefined before the first page. */
  misses?: number | undefined
  reading?: Promise<void> | undefined
  rechecking?: Promise<void> | undefined
}

/** A request whose answer is still to come. */
interface Question extends Disposable {
  readonly folder: Folder
  readonly epoch: number
  readonly changedNames: Set<string>
  mayBeKept: boolean
}

export class KnownNames {
  readonly #system: System
  readonly #clock: Clock
  readonly #lease: NameLease
  readonly #onPage: (page: SeenPage) => void
  /** In the order in which they were first used, or last rechecked. */
  readonly #memories = new Map<Folder, Memory>()
  readonly #questions = new Set<Question>()
  #weight = 0

  constructor(system: System, lease: NameLease, onPage: (page: SeenPage) => void) {
    this.#system = system
    this.#clock = system.clock
    this.#lease = lease
    this.#onPage = onPage
  }

  has(folder: Folder, name: string): boolean {
    return this.#memories.get(folder)?.known.has(name) === true
  }

  /** What the name leads to in the system. */
  async stat(folder: Folder, name: string): Promise<Seen | undefined> {
    const known = this.#find(folder, name) ?? (await this.#readAhead(folder, name).then(() => this.#find(folder, name)))
    if (known !== undefined) return known.stat
    using question = await this.#ask(folder)
    const stat = await folder.stored.stat(name)
    const memory = this.#memories.get(folder)
    if (memory?.misses !== undefined && stat !== undefined) memory.misses++
    this.#keep(question, name, stat)
    return stat
  }

  /** Like `pages`, but from memory if every name is known. */
  async *list(folder: Folder): AsyncGenerator<SeenPage> {
    await this.#renew(folder)
    const page = this.#wholePageOf(folder)
    if (page === undefined) return yield* this.pages(folder)
    this.#onPage(page)
    yield page
  }

  async *pages(folder: Folder, after?: string): AsyncGenerator<SeenPage> {
    using question = await this.#ask(folder)
    const { listingsEpoch } = this.#lease
    const names: string[] = []
    for await (const page of folder.stored.pages(after)) {
      for (const { name, stat } of page.entries) {
        if (stat !== undefined) this.#keep(question, name, stat)
        else this.#memories.get(folder)?.known.delete(name)
        names.push(name)
      }
      if (page.isComplete) this.#keepListed(question, names, listingsEpoch)
      this.#onPage(page)
      yield page
    }
  }

  /**
   * Every change by this mount goes through here or `onChanged`. The result of `work` is what the name then leads to.
   * @param removes - true if the name is absent once `work` has succeeded.
   */
  async change<Result extends Seen | void>(
    folder: Folder,
    name: string,
    work: () => Promise<Result>,
    removes = false,
  ): Promise<Result> {
    using question = await this.#ask(folder)
    let stat: Result | undefined
    let isRemoved = false
    try {
      stat = await work()
      isRemoved = removes
      return stat
    } finally {
      this.#questions.delete(question)
      this.onChanged(folder, name)
      const memory = this.#memories.get(folder)
      if (stat !== undefined || (isRemoved && memory?.listed === undefined))
        this.#keep({ ...question, epoch: question.epoch + 1 }, name, stat ?? undefined)
      else if (isRemoved && question.mayBeKept && !question.changedNames.has(name)) memory?.listed?.delete(name)
      if (memory !== undefined) memory.changedAtMs = this.#clock.now()
    }
  }

  onChanged(folder: Folder, name: string): void {
    folder.epoch++
    for (const question of this.#questions) if (question.folder === folder) question.changedNames.add(name)
    const memory = this.#memories.get(folder)
    if (memory === undefined || name === '.') return
    memory.known.delete(name)
    memory.listed?.add(name)
    this.#weigh(memory)
  }

  forget(folder: Folder): void {
    this.#weight -= this.#memories.get(folder)?.weight ?? 0
    this.#memories.delete(folder)
    for (const question of this.#questions) if (question.folder === folder) question.mayBeKept = false
  }

  clear(): void {
    this.#memories.clear()
    this.#weight = 0
    for (const question of this.#questions) question.mayBeKept = false
  }

  hasCurrentTimes(folder: Folder): boolean {
    const { times, capability } = folder.stored
    if (times.ageMs < timesTrustedMs) return this.#lease.covers(capability)
    // Only an owner hears of every row.
    return times.ageMs < trustedMs && this.#isRecalledWhole(folder) && hasRights(capability.rights, rights.owner)
  }

  async refreshTimes(folder: Folder): Promise<void> {
    const read = async (): Promise<void> => {
      await this.#renew(folder)
      if (this.hasCurrentTimes(folder)) return
      using question = await this.#ask(folder)
      if (question.mayBeKept) this.#memoryOf(folder)
      if (await folder.stored.readTimes()) this.#keepListed(question, [])
    }
    await (folder.stored.times.latest === undefined ? read() : settlesWithin(this.#clock, timesMsMax, read()))
  }

  #find(folder: Folder, name: string): Pick<Known, 'stat'> | undefined {
    const memory = this.#memories.get(folder)
    if (memory === undefined || this.#ageMsOf(memory) >= trustedMs || this.#lease.leftMs === 0) return undefined
    const known = memory.known.get(name)
    if (known === undefined) return memory.listed?.has(name) === false ? { stat: undefined } : undefined
    // A change of one hard link changes the others too.
    const mayHaveChanged = known.stat?.kind === 'file' && known.stat.links !== undefined && known.epoch !== folder.epoch
    return mayHaveChanged ? undefined : known
  }

  #wholePageOf(folder: Folder): SeenPage | undefined {
    const memory = this.#memories.get(folder)
    if (memory?.listed === undefined || this.#ageMsOf(memory) >= trustedMs || !this.#isRecalledWhole(folder))
      return undefined
    if (memory.listed.size > 0 && memory.listingsEpoch !== this.#lease.listingsEpoch) return undefined
    const rows: { readonly name: string; readonly stat: Seen; readonly rowName: string }[] = []
    for (const name of memory.listed) {
      const stat = this.#find(folder, name)?.stat
      // A listing also has the names whose files are gone, which a look-up reports as absent.
      if (stat === undefined) return undefined
      rows.push({ name, stat, rowName: rowNameOf(name) })
    }
    return { entries: rows.sort((left, right) => compareCodePoints(left.rowName, right.rowName)), isComplete: true }
  }

  /** True if the mount also hears when the folder's times are set, or its capability stops working. */
  #isRecalledWhole({ stored: { capability } }: Folder): boolean {
    const lease = this.#lease
    return lease.leftMs > 0 && lease.covers(capability) && capability.expiresAtMs === undefined
  }

  /** Rechecks what is remembered of the folder if it is no longer trusted, or else drops it. */
  async #renew(folder: Folder): Promise<void> {
    const memory = this.#memories.get(folder)
    if (memory === undefined || this.#ageMsOf(memory) < trustedMs) return
    if (memory.rechecking !== undefined) return await memory.rechecking
    if (!this.#mayRecheck(memory)) return this.#expire(memory)
    const batch = this.#batchWith(memory)
    const rechecking = this.#recheck(batch).finally(() => {
      for (const each of batch) each.rechecking = undefined
    })
    for (const each of batch) each.rechecking = rechecking
    await rechecking
  }

  #mayRecheck(memory: Memory): boolean {
    return namesIn(memory) <= namesPerRecheckMax && this.#isRecalledWhole(memory.folder)
  }

  #expire(memory: Memory): void {
    const nowMs = this.#clock.now()
    // A folder stays known for as long as this mount is filling it.
    if (memory.listed === undefined || nowMs >= memory.changedAtMs + trustedMs) return this.forget(memory.folder)
    memory.known.clear()
    memory.checkedAtMs = memory.changedAtMs
    this.#weigh(memory)
  }

  /** A program tends to use the folders in the same order again, so those after `first` come before the others. */
  #batchWith(first: Memory): Memory[] {
    const all = [...this.#memories.values()]
    const at = all.indexOf(first)
    const batch = [first]
    let room = namesPerRecheckMax - namesIn(first)
    for (const memory of [...all.slice(at + 1), ...all.slice(0, at)]) {
      // Those that expire soon come along, or each would need a request of its own.
      const isDue = memory.rechecking === undefined && this.#ageMsOf(memory) >= trustedMs / 2
      if (!isDue || namesIn(memory) >= room || !this.#mayRecheck(memory)) continue
      batch.push(memory)
      room -= namesIn(memory) + 1
    }
    return batch
  }

  async #recheck(batch: readonly Memory[]): Promise<void> {
    const askedAtMs = this.#clock.now()
    const copies = batch.map((memory) => ({ memory, known: new Map(memory.known), listed: memory.listed }))
    const asked = copies.map(({ memory, known, listed = [] }) => ({
      folder: memory.folder.stored.capability,
      stats: new Map([...listed, ...known.keys()].map((name) => [name, known.get(name)?.stat])),
    }))
    const answering = currentStore(this.#system).then(({ seen }) => seen.recheck(asked))
    const learning = batch.map(({ folder }, at) =>
      folder.stored.times.learnFrom(async () => (await answering)[at]?.head),
    )
    try {
      await Promise.all(learning)
    } catch (error) {
      // A look-up meets any other error that concerns its own name.
      if (!isCardumenError(error) || isOutage(error)) throw error
      return batch.forEach(({ folder }) => this.forget(folder))
    }
    const answers = await answering
    for (const [at, { memory, known, listed }] of copies.entries()) {
      const answer = answers[at] as Rechecked
      if (this.#memories.get(memory.folder) !== memory) continue
      if (!answer.isComplete && memory.listed === listed) memory.listed = memory.misses = undefined
      this.#keepRechecked(memory, known, answer)
      memory.checkedAtMs = askedAtMs
      this.#memories.delete(memory.folder)
      this.#memories.set(memory.folder, memory)
      this.#weigh(memory)
    }
  }

  /** @param before - what was known when the recheck began. What has come since is newer than its answer. */
  #keepRechecked({ known, listed }: Memory, before: ReadonlyMap<string, Known>, { stats }: Rechecked): void {
    const entries: SeenPage['entries'][number][] = []
    for (const [name, entry] of before) {
      if (!stats.has(name)) listed?.add(name)
      if (known.get(name) !== entry) continue
      const stat = stats.get(name)
      if (stats.has(name)) known.set(name, { stat, epoch: entry.epoch })
      else known.delete(name)
      entries.push({ name, stat })
    }
    this.#onPage({ entries, isComplete: false })
  }

  async #readAhead(folder: Folder, name: string): Promise<void> {
    if (!(await this.#cover(folder))) return
    await this.#renew(folder)
    if (this.#find(folder, name) !== undefined) return
    const memory = this.#memoryOf(folder)
    if (memory.misses === undefined || memory.misses >= missesPerPage) {
      const after = memory.misses === undefined ? undefined : name
      memory.misses = 0
      memory.reading = this.#readPage(folder, after).finally(() => (memory.reading = undefined))
    }
    await memory.reading
  }

  async #readPage(folder: Folder, after: string | undefined): Promise<void> {
    try {
      for await (const _ of this.pages(folder, after)) break
    } catch (error) {
      // The look-up that follows meets any other error that concerns its own name.
      if (!isCardumenError(error) || isOutage(error)) throw error
    }
  }

  async #cover({ stored }: Folder): Promise<boolean> {
    if (this.#lease.covers(stored.capability)) return true
    const isCovered = await this.#lease.cover(stored.capability)
    // Times that were asked for without the lease must not be kept under it.
    stored.times.onChanged()
    return isCovered
  }

  async #ask(folder: Folder): Promise<Question> {
    const { stored } = folder
    const isCovered = await this.#cover(folder)
    const question: Question = {
      folder,
      epoch: folder.epoch,
      changedNames: new Set(),
      mayBeKept: isCovered && folder.stored === stored && this.#lease.covers(stored.capability),
      [Symbol.dispose]: () => this.#questions.delete(question),
    }
    this.#questions.add(question)
    return question
  }

  #keep({ folder, epoch, changedNames, mayBeKept }: Question, name: string, stat: Seen | undefined): void {
    // Another server's file can change under its name.
    if (mayBeKept && !changedNames.has(name) && (stat?.kind !== 'file' || stat.digest !== undefined)) {
      const memory = this.#memoryOf(folder)
      memory.known.set(name, { stat, epoch })
      if (stat !== undefined) memory.listed?.add(name)
      this.#weigh(memory)
    } else this.#memories.get(folder)?.known.delete(name)
  }

  #keepListed({ folder, changedNames, mayBeKept }: Question, seen: readonly string[], listingsEpoch?: number): void {
    if (!mayBeKept) return
    const memory = this.#memoryOf(folder)
    memory.listed = new Set([...seen, ...changedNames])
    memory.listingsEpoch = listingsEpoch
    memory.misses = 0
    this.#weigh(memory)
  }

  #memoryOf(folder: Folder): Memory {
    const present = this.#memories.get(folder)
    if (present !== undefined) return present
    const known = new BoundedMap<string, Known>(knownPerFolderMax)
    const memory = { folder, known, checkedAtMs: this.#clock.now(), changedAtMs: -Infinity, weight: 0 }
    this.#memories.set(folder, memory)
    this.#weigh(memory)
    return memory
  }

  /** Call it after a memory has grown. It drops the oldest others if they no longer fit. */
  #weigh(memory: Memory): void {
    if ((memory.listed?.size ?? 0) > listedPerFolderMax) memory.listed = undefined
    const weight = weightOf(memory)
    this.#weight += weight - memory.weight
    memory.weight = weight
    if (this.#weight <= weightMax) return
    for (const folder of this.#memories.keys()) {
      if (folder !== memory.folder) this.forget(folder)
      // Room for many, since finding the oldest steps over all that were dropped before.
      if (this.#weight <= weightMax - 512) return
    }
  }

  #ageMsOf({ checkedAtMs }: Memory): number {
    return this.#clock.now() - checkedAtMs
  }
}

/** A name with its attributes takes about eight times the memory of a bare one. */
function weightOf({ known, listed }: Memory): number {
  return 1 + known.size + (listed?.size ?? 0) / 8
}

function namesIn({ known, listed }: Memory): number {
  return Math.max(known.size, listed?.size ?? 0)
}
