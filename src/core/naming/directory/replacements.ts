/**
 * Replaces any number of rows, all or none. A mount stores the files of a program in this way.
 *
 * Rows that exceed one transaction go through a redo log. The server checks them and stores them in parts, commits by
 * writing a mark, and then applies and deletes each part. Meanwhile, changes of their directories wait, and so do the
 * answers that show one of the rows. A new server finishes what is committed before it answers any call.
 *
 *     replacement/<id>/          empty; the mark
 *     replacement/<id>/<part>    the caller, and the rows of one transaction
 */
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { decodeCopy, encode } from '../../../base/codec/codec.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { CallContext } from '../../../kernel/service.ts'
import type { Served } from '../../../kernel/serving.ts'
import { type Condition, type Entry, operationsPerTransactionMax } from '../../../platform/engine.ts'
import type { Retry } from '../../store/retry.ts'
import { planEdit } from './edits.ts'
import { type Replacement, rootObject } from './interface.ts'
import { homeViewOf } from './home-view.ts'
import { nameOf } from './row-names.ts'
import { Plan, type Target } from './transaction-plan.ts'
import { encodeHead, replacementsPrefix, rowKeyOf } from './rows.ts'
import type { RowLocation } from './walk.ts'
import {
  attemptsMax,
  type Author,
  keptInterfering,
  targetOf,
  type Writes,
  type WritesOptions,
} from './directory-writes.ts'

/** The row, its head, its audit and its removed row. Each further hard link takes one more operation. */
const operationsPerRow = 4
const rowsReadMax = 32

interface Located extends Omit<Replacement, 'folder' | 'name'> {
  readonly location: RowLocation
}

interface Part extends Author {
  readonly rows: readonly Located[]
}

interface ReplacementsOptions extends Pick<WritesOptions, 'store' | 'leases' | 'fences' | 'nowMs'> {
  readonly member: Member
  readonly served: Served
  readonly writes: Writes
  readonly retry: Retry
}

export class Replacements {
  readonly #options: ReplacementsOptions
  /** By the key of each row. An entry stays if this server could not finish it. */
  readonly #unfinished = new Map<string, Promise<void>>()

  constructor(options: ReplacementsOptions) {
    this.#options = options
  }

  /** @throws CardumenError `name-clash`, `object-unknown`, `right-missing`, `lease-lost`, and what the engine throws. */
  async run({ caller, capability }: CallContext, given: readonly Replacement[]): Promise<number[]> {
    const { writes, leases, fences } = this.#options
    const located = given.map((row) => this.#locate(row, caller))
    if (located.length === 0) throw new CardumenError('option-invalid', 'replaceAll needs at least one row.')
    const fence = fences.of(caller)
    let plans: Plan[] = []
    try {
      return await writes.alone([...new Set(located.map(({ location }) => location.directory))], async () => {
        for (let attempt = 0; attempt < attemptsMax; attempt++) {
          const required = (await fence?.()) ?? []
          const targets: Target[] = []
          for (const rows of chunksOf(located, rowsReadMax)) targets.push(...(await this.#read({ rows })))
          const keys = targets.flatMap(keysOf)
          if (new Set(keys).size < keys.length)
            throw new CardumenError('option-invalid', 'replaceAll can change each file only once.')
          const ranges = rangesOf(targets)
          const parts = ranges.map((range): Part => ({ caller, capability, rows: located.slice(...range) }))
          plans = ranges.map((range, at) => this.#plan(parts[at] as Part, targets.slice(...range)))
          if (parts.length === 1) {
            const version = await writes.commit({ caller, capability }, plans[0] as Plan, required)
            if (version !== undefined) return located.map(() => version)
          } else if (await this.#commitInParts(parts, keys, required))
            return await this.#versionsOf(parts).catch(inDoubt)
        }
        throw keptInterfering()
      })
    } finally {
      // Also after an error, since the change may have been committed.
      await leases.recall(caller, () => plans.flatMap(({ changes }) => changes))
    }
  }

  get hasUnfinished(): boolean {
    return this.#unfinished.size > 0
  }

  /** Await this after reading rows, so that a caller who sees one new row finds all. */
  async untilFinished(rows: readonly Pick<RowLocation, 'directory' | 'name'>[]): Promise<void> {
    await Promise.all(rows.flatMap(({ directory, name }) => this.#unfinished.get(rowKeyOf(directory, name)) ?? []))
  }

  /** Finishes or discards what earlier servers have left. */
  async recover(): Promise<void> {
    const marks = (await this.#list(replacementsPrefix)).map(({ key }) => key.slice(0, key.lastIndexOf('/') + 1))
    for (const mark of new Set(marks)) await this.#finish(mark)
  }

  #locate({ folder, name, ...edit }: Replacement, caller: Author['caller']): Located {
    const opened = this.#options.served.opens(folder, { operation: 'replace', caller })
    if (opened === undefined)
      throw new CardumenError('access-refused', 'A capability does not open a directory of this server.')
    const { object: directory, rights } = opened
    return {
      ...edit,
      location: { kind: 'at', directory, rights, view: homeViewOf(folder), name: nameOf(name), conditions: [] },
    }
  }

  async #read({ rows }: Pick<Part, 'rows'>): Promise<Target[]> {
    const { store } = this.#options
    const directories = [...new Set(rows.map(({ location }) => location.directory))]
    const [heads, found] = await Promise.all([
      Promise.all(directories.map((directory) => store.head(directory))),
      Promise.all(rows.map(({ location }) => store.row(location.directory, location.name))),
    ])
    return rows.map(({ location }, at) => targetOf(location, found[at], heads[directories.indexOf(location.directory)]))
  }

  #plan({ caller, rows }: Part, targets: readonly Target[]): Plan {
    const plan = new Plan()
    const asking = { operation: 'replace', nowMs: this.#options.nowMs(), caller, isInstall: true }
    for (const [at, row] of rows.entries())
      planEdit(plan, targets[at] as Target, { ...row, kind: 'replace', capabilities: [row.capability] }, asking)
    plan.followLinks(asking.nowMs)
    return plan
  }

  /** False if a condition did not hold. */
  async #commitInParts(
    parts: readonly Part[],
    keys: readonly string[],
    required: readonly Condition[],
  ): Promise<boolean> {
    const { store, member } = this.#options
    const mark = `${replacementsPrefix}${member.crypto.randomBytes(8).toHex()}/`
    await this.#markRoot()
    try {
      for (const [at, part] of parts.entries())
        await store.write([], [{ kind: 'put', key: mark + at, value: encode(part) }])
      const conditions: Condition[] = [...required, { kind: 'present', key: `${mark}0` }]
      return (await store.write(conditions, [{ kind: 'put', key: mark, value: new Uint8Array(0) }])) !== undefined
    } finally {
      const finishing = this.#options.retry(() => this.#finish(mark))
      for (const key of keys) this.#unfinished.set(key, finishing)
      await finishing.catch(inDoubt)
      for (const key of keys) this.#unfinished.delete(key)
    }
  }

  async #markRoot(): Promise<void> {
    const { store } = this.#options
    for (;;) {
      const { key, value: head, condition } = await store.knownHead(rootObject)
      if (head.hasReplacements) return
      const value = encodeHead({ ...head, changes: [], hasReplacements: true })
      await store.write([condition], [{ kind: 'put', key, value }])
    }
  }

  /** It can be repeated after any failure. */
  async #finish(mark: string): Promise<void> {
    const { store } = this.#options
    // Without its first part, a commit that is still on its way fails.
    const discarded = await store.write([{ kind: 'absent', key: mark }], [{ kind: 'delete', key: `${mark}0` }])
    for (const { key, value } of await this.#list(mark)) {
      if (discarded !== undefined) await store.write([], [{ kind: 'delete', key }])
      else if (key !== mark) await this.#apply(key, decodeCopy(value) as Part)
    }
    await store.write([], [{ kind: 'delete', key: mark }])
  }

  /** It skips a row that has changed after the check. Only an earlier write whose answer was lost can do that. */
  async #apply(key: string, whole: Part): Promise<void> {
    const { store, writes, member } = this.#options
    do {
      const found = await Promise.all(whole.rows.map(({ location }) => store.row(location.directory, location.name)))
      const part = { ...whole, rows: whole.rows.filter(({ expected }, at) => found[at]?.version === expected) }
      try {
        const plan = this.#plan(part, await this.#read(part))
        plan.also({ kind: 'present', key }, { kind: 'delete', key })
        if ((await writes.commit(part, plan, [])) !== undefined) return
      } catch (error) {
        if (!isCardumenError(error, 'name-clash')) throw error
      }
    } while ((await member.engine.get(key)) !== undefined)
  }

  async #versionsOf(parts: readonly Part[]): Promise<number[]> {
    const versions: number[] = []
    for (const part of parts)
      for (const [at, { row }] of (await this.#read(part)).entries()) {
        const wanted = Capability.toText((part.rows[at] as Located).capability)
        if (row.value?.capabilities.some((each) => Capability.toText(each) === wanted) !== true)
          throw new CardumenError('name-clash', 'Another change has overtaken one of the rows.')
        versions.push(row.version)
      }
    return versions
  }

  async #list(prefix: string): Promise<Entry[]> {
    const entries: Entry[] = []
    for await (const page of pagesOf(this.#options.member.engine, prefix)) entries.push(...page.entries)
    return entries
  }
}

/** The keys of the row and of its hard links. */
function keysOf({ location, row }: Target): string[] {
  return (row.value?.links ?? [location.name]).map((name) => rowKeyOf(location.directory, name))
}

/** Divides the rows among transactions. Each keeps one operation free, to delete its part. */
function rangesOf(targets: readonly Target[]): (readonly [start: number, end: number])[] {
  const starts: number[] = []
  let operations = Infinity
  for (const [at, target] of targets.entries()) {
    const needed = operationsPerRow + keysOf(target).length - 1
    if (operations + needed >= operationsPerTransactionMax) {
      starts.push(at)
      operations = 0
    }
    operations += needed
  }
  return starts.map((start, at) => [start, starts[at + 1] ?? targets.length])
}

function inDoubt(error: unknown): never {
  throw isCardumenError(error) ? restated(error, { executed: 'unknown' }) : error
}
