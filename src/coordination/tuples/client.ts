/**
 * The tuple spaces of one member. A space has no server: each member searches the index and claims tuples in the engine
 * itself, so a worker's death or pause holds up only the tuples that it has taken.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { CardumenError, invalidOption, recoverWith } from '../../base/cardumen-error.ts'
import { revision } from '../../base/identifiers.ts'
import { checkCount, checkOptionNames } from '../../base/option-checks.ts'
import { withoutSecrets } from '../../base/redaction.ts'
import { linkedSignal, type Signal } from '../../base/signal.ts'
import { sortableNumber } from '../../base/sortable-number.ts'
import { messageOf } from '../../base/thrown.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import { entriesAt } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { type Condition, type Entry, type Operation, operationsPerTransactionMax } from '../../platform/engine.ts'
import { request, type RequestOptions, checkRequestOptions, type WriteGuard } from '../../core/store/engine-request.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import { resourceIs, type Resources, type ResourceTarget } from '../../core/naming/resources/client.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'
import { tupleToStore, validated } from './checked-tuple.ts'
import { countTuples } from './inspect.ts'
import type { FailedTuple, TakenTuple, TupleSpace, TupleTakeOptions } from './interface.ts'
import {
  additionOf,
  backoffLeftMs,
  destroyedKeyOf,
  type Dropped,
  dropsMax,
  type FailedRow,
  mayBringMatch,
  namesWith,
  prefixOf,
  removalOf,
  type TakenRow,
  termsOfPattern,
  type TriedRow,
  type TupleRow,
} from './rows.ts'

const resultsMax = 4
const attemptsDefault = 20
const reasonCharactersMax = 1_000
const failedPerPage = 32
const receiptsDeletedMax = 8
/** A wait checks its capability again after this long. The timer also keeps the process alive. */
const lookAgainMs = 30_000
const uses = {
  out: { rights: rights.create, operation: 'out' },
  rd: { rights: rights.read, operation: 'rd' },
  in: { rights: rights.read | rights.modify, operation: 'in' },
  describe: { rights: rights.read, operation: 'observe' },
  failed: { rights: rights.read, operation: 'observe' },
  retry: { rights: rights.modify, operation: 'steer' },
  cancel: { rights: rights.modify, operation: 'steer' },
} as const

interface Space {
  readonly target: ResourceTarget
  readonly schema: StandardSchemaV1
}

interface Search extends Space {
  readonly use: 'in' | 'rd'
  readonly terms: readonly string[]
  /** Undefined if the caller did not set the option. Disposing of the tuple then does not count as a failure. */
  readonly attempts: number | undefined
  /** Time until the first backoff ends, among the tuples that the latest pass has skipped. */
  waitMs: number
}

/** A tuple that matches, and was not taken when its rows were read. */
interface Candidate {
  readonly name: string
  readonly tried: TriedRow | undefined
  /** The condition that the tuple has not been taken since it was read. */
  readonly isUnchanged: Condition
}

type Found = TakenTuple<unknown> | { readonly tuple: unknown }

export class TupleSpaces {
  readonly #member: Member
  readonly #resources: Resources
  /** The tuples that this member is trying to take. Its other searches try them last. */
  readonly #contested = new Set<string>()
  /** The receipts of writes that have ended. Later writes delete them, which saves a commit for each. */
  readonly #oldReceipts: string[] = []
  #lastTime = 0

  constructor(member: Member, resources: Resources) {
    this.#member = member
    this.#resources = resources
  }

  open(target: ResourceTarget, schema: StandardSchemaV1): TupleSpace {
    const space = { target, schema }
    const finder = (use: Search['use'], waits: boolean) => async (pattern: unknown, options?: TupleTakeOptions) => {
      checkOptionNames(use, options ?? {}, use === 'in' ? ['signal', 'timeoutMs', 'attempts'] : ['signal', 'timeoutMs'])
      const attempts = options?.attempts ?? undefined
      if (attempts !== undefined && attempts !== Infinity) checkCount('attempts', attempts, 1)
      const search = { ...space, use, terms: termsOfPattern(this.#member.crypto, pattern), attempts, waitMs: 0 }
      const found = await this.#find(search, waits, options)
      return use === 'in' ? found : found?.tuple
    }
    return {
      out: (tuple, options) => this.#write('out', space, [tuple], options),
      in: finder('in', true),
      rd: finder('rd', true),
      tryIn: finder('in', false),
      tryRd: finder('rd', false),
      describe: (options) => this.#ask(space, 'describe', options, ({ id }) => countTuples(this.#member.engine, id)),
      failed: (options) => this.#failed(space, options),
      retry: (id, options) => this.#settle(space, 'retry', id, options),
      cancel: (id, options) => this.#settle(space, 'cancel', id, options),
    } as TupleSpace
  }

  async info(id: string): Promise<string> {
    const { waiting, taken, failed } = await countTuples(this.#member.engine, id)
    const count = waiting + taken + failed
    return `space of ${count} ${count === 1 ? 'tuple' : 'tuples'}: ${waiting} waiting, ${taken} taken, ${failed} failed`
  }

  /** The second pass removes what was added during the first. */
  async remove(id: string, removeResource: () => Promise<unknown>): Promise<void> {
    const { engine, ownership } = this.#member
    const deleteAll = async (): Promise<void> => {
      for (;;) {
        const { entries } = await engine.list(prefixOf(id), { entriesMax: operationsPerTransactionMax })
        if (entries.length === 0) return
        await engine.transact({ then: entries.map(({ key }) => ({ kind: 'delete', key })) })
      }
    }
    await deleteAll()
    await removeResource()
    await engine.put(destroyedKeyOf(id), new Uint8Array(0), { lease: ownership.leaseId })
    await deleteAll()
  }

  async #find(search: Search, waits: boolean, options: RequestOptions | undefined): Promise<Found | undefined> {
    const { signal, timeoutMs = waits ? Infinity : undefined } = options ?? {}
    let last: Promise<Found | undefined> | undefined
    try {
      return await request(this.#member, { subject: search.use, signal, timeoutMs }, (guard) => {
        last = this.#search(search, waits, guard)
        return last
      })
    } catch (error) {
      // A claim may succeed after its caller has given up.
      void last?.then(
        (found) => (found && 'release' in found ? found.release() : undefined),
        () => undefined,
      )
      throw error
    }
  }

  async #search(search: Search, waits: boolean, guard: WriteGuard): Promise<Found | undefined> {
    const { engine, clock } = this.#member
    for (;;) {
      const resource = await this.#resourceOf(search, search.use, guard)
      // The watch begins before the search, so that no tuple can arrive unseen between the two.
      const before = waits ? await engine.list(prefixOf(resource.id, 'index/'), { entriesMax: 1 }) : undefined
      const found = await this.#firstMatch(search, resource, guard)
      if (found !== undefined || before === undefined) return found
      guard.obstacle = 'No tuple that matches the pattern and the schema was free.'
      using stopper = linkedSignal(guard.signal)
      const changed = this.#untilChanged(resource, search.terms, before.revision, stopper.signal)
      if (await settlesWithin(clock, search.waitMs, changed, stopper.signal))
        await changed.catch(recoverWith(0, 'compacted'))
    }
  }

  async #untilChanged({ id, path }: Resource, terms: readonly string[], after: number, signal: Signal): Promise<void> {
    for await (const batch of this.#member.engine.watch(prefixOf(id), { from: revision(after + 1), signal })) {
      if (batch.changes.some(({ key }) => key === destroyedKeyOf(id)))
        throw new CardumenError('object-unknown', `${path} was destroyed.`)
      if (mayBringMatch(batch, id, terms)) return
    }
  }

  /** Tuples that have returned more than once are taken last and in turn, so that they cannot starve the others. */
  async #firstMatch(search: Search, resource: Resource, guard: WriteGuard): Promise<Found | undefined> {
    const { engine, clock } = this.#member
    const returned: (Candidate & { readonly atMs: number })[] = []
    search.waitMs = lookAgainMs
    for await (const names of namesWith(engine, resource.id, search.terms)) {
      const first: Candidate[] = []
      for (const candidate of await this.#freeAmong(resource, names)) {
        const tried = search.use === 'in' ? candidate.tried : undefined
        const leftMs = tried === undefined ? 0 : backoffLeftMs(tried, clock.wallMs())
        if (leftMs > 0) search.waitMs = Math.min(search.waitMs, Math.ceil(leftMs))
        else if (tried === undefined || tried.takes === 1 || tried.next === 'set-aside') first.push(candidate)
        else returned.push({ ...candidate, atMs: tried.atMs })
      }
      const found = await this.#tryEach(search, resource, first, guard)
      if (found !== undefined || guard.isGivenUp) return found
    }
    returned.sort((left, right) => left.atMs - right.atMs)
    return await this.#tryEach(search, resource, returned, guard)
  }

  async #freeAmong({ id }: Resource, names: readonly string[]): Promise<Candidate[]> {
    const takenPrefix = prefixOf(id, 'taken/')
    const triedPrefix = prefixOf(id, 'tried/')
    const keys = names.flatMap((name) => [takenPrefix + name, triedPrefix + name])
    const entries = new Map((await entriesAt(this.#member.engine, keys)).map((entry) => [entry.key, entry]))
    return names
      .filter((name) => !entries.has(takenPrefix + name))
      .map((name) => {
        const key = triedPrefix + name
        const entry = entries.get(key)
        if (entry === undefined) return { name, tried: undefined, isUnchanged: { kind: 'absent', key } }
        return {
          name,
          tried: decodeRow(entry) as TriedRow,
          isUnchanged: { kind: 'revision', key, equals: entry.revision },
        }
      })
  }

  async #tryEach(search: Search, resource: Resource, free: Candidate[], guard: WriteGuard): Promise<Found | undefined> {
    for (;;) {
      const uncontested = free.findIndex(({ name }) => !this.#contested.has(name))
      const [next] = free.splice(Math.max(0, uncontested), 1)
      if (next === undefined || guard.isGivenUp) return undefined
      if (search.use === 'in') this.#contested.add(next.name)
      const found = await this.#tryTuple(search, resource, next).finally(() => this.#contested.delete(next.name))
      if (found !== undefined) return found
    }
  }

  /** Undefined if the tuple is gone, another worker was first, or it does not fit this program's schema. */
  async #tryTuple(
    search: Search,
    { id, path }: Resource,
    { name, tried, isUnchanged }: Candidate,
  ): Promise<Found | undefined> {
    const { engine, ownership, clock } = this.#member
    const entry = await engine.get(prefixOf(id, 'value/') + name)
    if (entry === undefined) return undefined
    const row = decodeRow(entry) as TupleRow
    const tuple = await validated(search.schema, row.tuple, search.use).catch(recoverWith(undefined, 'input-refused'))
    if (tuple === undefined) return undefined
    if (search.use === 'rd') return { tuple }
    const conditions: Condition[] = [{ kind: 'present', key: entry.key }, isUnchanged]
    const takenKey = prefixOf(id, 'taken/') + name
    const settingAside = (attempts: number, reason: string): Operation[] => {
      const value = encodeRow({
        path,
        tuple: row.tuple,
        attempts,
        failedAtMs: clock.wallMs(),
        reason,
      } satisfies FailedRow)
      return [...removalOf(id, name, row.terms), { kind: 'put', key: prefixOf(id, 'failed/') + name, value }]
    }
    if (tried?.next === 'set-aside') {
      const then = settingAside(tried.attempts, 'Its worker died, left or was cut off.')
      await engine.transact({ conditions: [...conditions, { kind: 'absent', key: takenKey }], then })
      return undefined
    }
    const takes = (tried?.takes ?? 0) + 1
    const attempt = (tried?.attempts ?? 0) + 1
    const isLast = attempt >= (search.attempts ?? attemptsDefault)
    const noting = (attempts: number, next: TriedRow['next'], dropped?: Dropped): Operation => {
      const value = encodeRow({
        takes,
        attempts,
        atMs: clock.wallMs(),
        next,
        ...(dropped && { dropped }),
      } satisfies TriedRow)
      return { kind: 'put', key: isUnchanged.key, value }
    }
    const claim: TakenRow = { path, member: this.#member.id, atMs: clock.wallMs(), claim: this.#newName() }
    const owned = await ownership.tryClaimWith(
      { key: takenKey, value: encodeRow(claim) },
      { conditions, then: [noting(attempt, isLast ? 'set-aside' : 'back-off', tried?.dropped)] },
    )
    if (owned === undefined) return undefined
    let isDone = false
    let finishing: Promise<unknown> = Promise.resolve()
    let released: Promise<void> | undefined
    const finish = async (results: readonly unknown[]): Promise<void> => {
      if (isDone) throw new CardumenError('lease-lost', 'done: It was called before, and has removed the tuple.')
      if (results.length > resultsMax)
        throw new CardumenError('too-large', `done was given ${results.length} results; the limit is ${resultsMax}.`)
      await this.#write('done', search, results, {}, { fence: owned.fence, removal: removalOf(id, name, row.terms) })
      isDone = true
      owned.forget()
    }
    const done = async (...results: readonly unknown[]): Promise<void> => {
      const finished = finish(results)
      finishing = Promise.allSettled([finishing, finished])
      await finished
    }
    const giveBack = async (attempts: number, failure?: string, dropped?: Dropped): Promise<void> => {
      // `return task.done()` ends the block of `await using` while the commit is on its way.
      await finishing
      if (isDone) return
      owned.forget()
      const note = noting(attempts, failure === undefined ? 'return' : 'back-off', dropped)
      if (dropped?.count === dropsMax) this.#warnOfDrops(path)
      const then: Operation[] =
        failure !== undefined && isLast ? settingAside(attempt, failure) : [note, { kind: 'delete', key: takenKey }]
      await engine
        .transact({ conditions: [owned.fence], then })
        .catch(() => ownership.removeLater(owned.fence, [takenKey]))
    }
    const release = (): Promise<void> => (released ??= giveBack(attempt - 1))
    const fail = (error: unknown = 'Its worker did not call done.'): Promise<void> =>
      (released ??= giveBack(attempt, withoutSecrets(messageOf(error)).slice(0, reasonCharactersMax).toWellFormed()))
    // Disposal cannot see whether its block has thrown. Without `attempts` it resets the count, so that occasional
    // deaths of workers never use up the attempts of a tuple that is taken again and again.
    const dispose = (): Promise<void> => {
      if (search.attempts !== undefined) return fail()
      released ??= giveBack(0, undefined, { path, count: (tried?.dropped?.count ?? 0) + 1 })
      return released
    }
    return { tuple, signal: owned.signal, done, release, fail, [Symbol.asyncDispose]: dispose }
  }

  #warnOfDrops(path: string): void {
    this.#member.notices.tell(
      `A tuple of ${path} was taken ${dropsMax} times in a row without done. If its worker keeps failing, pass { attempts } to "in". If it is only borrowed, call release().`,
    )
  }

  async *#failed(space: Space, options: RequestOptions | undefined): AsyncGenerator<FailedTuple> {
    for await (const entry of this.#failedEntries(space, 'failed', '', options)) {
      const { tuple, attempts, failedAtMs, reason } = decodeRow(entry) as FailedRow
      yield { id: nameOf(entry), tuple, attempts, failedAtMs, reason }
    }
  }

  async #settle(
    space: Space,
    use: 'retry' | 'cancel',
    which: string,
    options: RequestOptions | undefined,
  ): Promise<number> {
    if (typeof which !== 'string' || !/^\w{1,64}$/.test(which))
      throw invalidOption(`The first argument of ${use}`, which, 'the id of a failed tuple, or "all"')
    let count = 0
    for await (const entry of this.#failedEntries(space, use, which === 'all' ? '' : which, options)) {
      const { key } = entry
      const name = nameOf(entry)
      if (which !== 'all' && which !== name) break
      await this.#ask(space, use, options, ({ id }, guard) => {
        const added =
          use === 'retry' ? additionOf(this.#member.crypto, id, name, (decodeRow(entry) as FailedRow).tuple) : []
        return guard.transact({
          conditions: [{ kind: 'revision', key, equals: entry.revision }],
          then: [{ kind: 'delete', key }, ...added],
        })
      })
      count++
    }
    return count
  }

  async *#failedEntries(
    space: Space,
    use: keyof typeof uses,
    namePrefix: string,
    options: RequestOptions | undefined,
  ): AsyncGenerator<Entry> {
    let last: Entry | undefined
    for (;;) {
      const page = { ...(last && { after: last.key }), entriesMax: failedPerPage }
      const { entries, more } = await this.#ask(space, use, options, ({ id }) =>
        this.#member.engine.list(prefixOf(id, 'failed/') + namePrefix, page),
      )
      yield* entries
      if (!more) return
      last = entries.at(-1)
    }
  }

  #ask<Answer>(
    space: Space,
    use: keyof typeof uses,
    options: RequestOptions | undefined,
    work: (resource: Resource, guard: WriteGuard) => Promise<Answer>,
  ): Promise<Answer> {
    checkRequestOptions(use, options)
    return request(this.#member, { ...options, subject: use }, async (guard) =>
      work(await this.#resourceOf(space, use, guard), guard),
    )
  }

  /**
   * Commits at most once, however often the engine's answer is lost. The new tuples cannot show that an earlier attempt
   * was committed, since a worker may have removed them already; so each write leaves a receipt.
   */
  async #write(
    subject: string,
    space: Space,
    inputs: readonly unknown[],
    options: RequestOptions | undefined,
    taken?: { readonly fence: Condition; readonly removal: readonly Operation[] },
  ): Promise<void> {
    checkRequestOptions(subject, options)
    const { crypto, ownership } = this.#member
    const key = `tuple-receipt/${this.#newName()}`
    const added: { readonly name: string; readonly tuple: unknown }[] = []
    for (const input of inputs)
      added.push({ name: this.#newName(), tuple: await tupleToStore(space.schema, input, subject) })
    const oldReceipts = this.#oldReceipts.splice(0, receiptsDeletedMax)
    let wasInDoubt = false
    let mayHaveReceipt = false
    const isCommitted = await request(this.#member, { ...options, subject }, async (guard) => {
      const resource = added.length > 0 ? await this.#resourceOf(space, 'out', guard) : undefined
      const additions = resource ? added.flatMap(({ name, tuple }) => additionOf(crypto, resource.id, name, tuple)) : []
      wasInDoubt = guard.mayHaveWritten
      mayHaveReceipt = true
      const { succeeded, reads } = await guard.transact({
        conditions: [
          { kind: 'absent', key },
          ...(resource ? [resourceIs(resource.object, resource)] : []),
          ...(taken ? [taken.fence] : []),
        ],
        then: [
          { kind: 'put', key, value: new Uint8Array(0), lease: ownership.leaseId },
          ...oldReceipts.map((old): Operation => ({ kind: 'delete', key: old })),
          ...(taken?.removal ?? []),
          ...additions,
        ],
        otherwise: [{ kind: 'get', key }],
      })
      mayHaveReceipt = succeeded || reads[0] !== undefined
      if (mayHaveReceipt) oldReceipts.length = 0
      return mayHaveReceipt
    }).finally(() => this.#oldReceipts.push(...oldReceipts, ...(mayHaveReceipt ? [key] : [])))
    if (isCommitted) return
    const executed = wasInDoubt ? 'unknown' : 'no'
    throw taken === undefined
      ? new CardumenError('object-unknown', 'out: The tuple space was destroyed.', { executed })
      : new CardumenError('lease-lost', 'done: The tuple is no longer held; another worker may have it.', { executed })
  }

  async #resourceOf({ target }: Space, use: keyof typeof uses, guard: WriteGuard): Promise<Resource> {
    const { signal } = guard
    if (this.#member.endError !== undefined) throw this.#member.endError
    const resources = this.#resources
    return (
      resources.cached(target, 'space', uses[use]) ?? (await resources.open(target, 'space', uses[use], { signal }))
    )
  }

  /** Unique, and greater than this member's earlier names. */
  #newName(): string {
    const { clock, crypto } = this.#member
    this.#lastTime = Math.max(this.#lastTime + 1, Math.floor(clock.wallMs()) * 1_000)
    return sortableNumber(this.#lastTime) + crypto.randomBytes(8).toHex()
  }
}

function nameOf({ key }: Entry): string {
  return key.slice(key.lastIndexOf('/') + 1)
}
