/**
 * A directory as the holder of its capability sees it: names, and what they lead to.
 *
 * Each method makes one call, or one per server if the path leads through directories of several. Look-ups are cached
 * only for callers that pass `maxAgeMs`; all others get the current state. A change is executed at most once; if its
 * answer was lost, the error says `executed: 'unknown'`.
 */
import { backoffMs } from '../../../base/backoff.ts'
import { checkList, checkOptionalNumber, checkOptionNames, checkWait } from '../../../base/option-checks.ts'
import { isServerGone, isTemporary } from '../../../base/temporary-errors.ts'
import type { Capability, Restriction } from '../../../kernel/capabilities/capability.ts'
import { hasRights, rights, rightsOf } from '../../../kernel/capabilities/rights.ts'
import type { CallOptions } from '../../../kernel/service.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { CardumenError, isCardumenError, recoverWith, restated } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import type { RequestOptions } from '../../store/engine-request.ts'
import { masksIn, mayNotCreate } from './column-access.ts'
import type {
  Capabilities,
  DirectoryChange,
  DirectoryEvent,
  Found,
  GivenMasks,
  ListOptions,
  LookupOptions,
  Masks,
  Row,
  WatchOptions,
} from './change-types.ts'
import { checkedLeft, type DirectoryClient, type DirectoryConnection } from './directory-connection.ts'
import { FoundCache } from './found-cache.ts'
import {
  capabilitiesPerRowMax,
  changesPerInstallMax,
  pathsPerLookupMax,
  rowsPerPageMax,
  unpackedRow,
  type Written,
} from './interface.ts'
import { namesIn, namesToRow } from './paths.ts'
import { markRemoved, readRetiredName, retiredKeyOf, type StoredRetiredName } from './retired-names.ts'

export {
  absent,
  asFoundIn,
  commonMasks,
  copyLimitIn,
  masksIn,
  mayNotCreate,
  needColumn,
} from './column-access.ts'
export { columnNames } from '../column-names.ts'
export {
  decodeRemovedRow,
  directoryOfRow,
  putRemovedRow,
  removedPrefix,
  removedPrefixOf,
  type RemovedRow,
  replacementsPrefix,
} from './rows.ts'
export {
  decodeHead,
  decodeRow,
  encodeHead,
  headKeyOf,
  headsPrefix,
  rowKeyOf,
  rowsPrefix,
  rowsPrefixOf,
  soleKeyOf,
} from './rows.ts'
export type { Row } from './change-types.ts'
export type { DirectoryClient, DirectoryConnection }
export { NameLease, type Recall, recallListings } from './name-leases.ts'
export { escapedLengthMax } from './row-names.ts'
export { type HomeView, homeViewBelow, homeViewOf, isInOtherHome, isOtherHome, withHomeView } from './home-view.ts'
export { isOfReplacedKey, isPersonsRoot, readRoot, rootKey, rootWrite, withCurrentRoot } from './root.ts'
export { retiredKeyOf, type RetiredName } from './retired-names.ts'
export { lookUpStored } from './stored-lookup.ts'
export { namesIn } from './paths.ts'
export { type DirectoryChange, type Found, type Masks, namesToRow }

type Sent = Parameters<DirectoryClient['install']>[0]['changes'][number]

const retryDelayMsMin = 20
const retryDelayMsMax = 1_000
const lookupOptionNames = ['maxAgeMs', 'signal', 'timeoutMs'] as const

/** Maps names to capabilities. Paths begin at this directory, and each operation needs the rights of its capability. */
export class Directory {
  /**
   * The capability of this directory, to pass on or to enter elsewhere as a link. It decides what its holder may do
   * here.
   */
  readonly capability: Capability
  readonly #connection: DirectoryConnection
  readonly #cache = new FoundCache()

  /** Programs use `system.directory`, and `open` for other directories. Nothing is sent before the first call. */
  constructor(connection: DirectoryConnection, capability: Capability) {
    this.capability = capability
    this.#connection = connection
  }

  /** @internal For a daemon's root, after that was revoked. */
  continueWith(capability: Capability): void {
    Object.assign(this, { capability })
  }

  /**
   * Looks up what a name leads to. It does not check whether the object's server is alive; only a call of the object
   * does.
   * @throws CardumenError `name-unknown` (also if the caller may not see the row), `access-refused`, `not-a-directory`,
   * `name-invalid`, and what a call throws.
   */
  lookup(path: string, options: LookupOptions = {}): Promise<Found> {
    // An async function would make a second promise for each answer from the cache.
    try {
      checkOptionNames('lookup', options, lookupOptionNames)
      checkOptionalNumber('maxAgeMs', options.maxAgeMs)
      checkWait(options)
    } catch (error) {
      return Promise.reject(error)
    }
    const { maxAgeMs = 0 } = options
    const known = maxAgeMs > 0 ? this.#cache.find(path, this.#connection.now() - maxAgeMs) : undefined
    return known ?? this.#lookUp(path, options)
  }

  /** Opens the directory with that name. Whether it is a directory only shows when it is used: `not-a-directory`. */
  async open(path: string, options: LookupOptions = {}): Promise<Directory> {
    return this.#at(await this.#capabilityOf(path, options))
  }

  /**
   * Lists a directory, ordered by the bytes of the names. It reads page by page, so the rows may be of different
   * moments.
   */
  async *list(path = '/', options: ListOptions = {}): AsyncGenerator<Row> {
    checkOptionNames('list', options, ['prefix', 'after', 'columns', 'capabilities', 'signal'])
    const { columns = false, capabilities = false, prefix, signal } = options
    const at = await this.#capabilityOf(path, signal === undefined ? {} : { signal })
    const wanted = { columns, capabilities, prefix, rowsMax: rowsPerPageMax }
    const page = (from: PageStart): ReturnType<DirectoryClient['list']> =>
      about(
        path,
        this.#connection.read(at, { signal }, (client, call) => client.list({ ...wanted, ...from }, call)),
      )
    let next = page({ after: options.after, position: undefined })
    for (;;) {
      const { rows, more, position } = await next
      const after = rows.at(-1)?.[0]
      const isLast = !more || (after === undefined && position === undefined)
      if (!isLast) {
        // Fetched while this page is being read. If the reader stops early, an error of the next page is ignored.
        next = page({ after, position })
        next.catch(() => undefined)
      }
      for (const packed of rows) yield { ...unpackedRow(packed), isDirectory: packed[4] !== undefined }
      if (isLast) return
    }
  }

  /** Adds a name. Resolves to its version. @throws CardumenError `name-exists`, `right-missing`, `directory-full`. */
  async enter(path: string, capability: Capabilities, options: { readonly masks?: GivenMasks } = {}): Promise<number> {
    checkOptionNames('enter', options, ['masks'])
    const masks = bitsOf(options.masks)
    const capabilities = listOf(capability)
    const ask: Ask = (client, names, call) => client.enter({ path: names, capabilities, masks }, call)
    return this.#write(path, ask, folderOf(path))
  }

  /**
   * Changes the capabilities of a name and keeps its masks.
   * @throws CardumenError `name-clash` if the version is no longer `expected`.
   */
  async replace(path: string, capability: Capabilities, options: { readonly expected: number }): Promise<number> {
    checkOptionNames('replace', options, ['expected'])
    const capabilities = listOf(capability)
    const { expected } = options
    return this.#write(path, (client, names, call) => client.replace({ path: names, capabilities, expected }, call))
  }

  /** Removes the name, not the object. For seven days, it also succeeds for the name that went with a removed schedule. */
  async remove(path: string, options: { readonly expected?: number } = {}): Promise<number> {
    checkOptionNames('remove', options, ['expected'])
    try {
      return await this.removeListed(path, options.expected)
    } catch (error) {
      if (!isCardumenError(error, 'name-unknown') || !(await this.removeRetired(path, options.expected))) throw error
      return await this.sequence(folderOf(path))
    }
  }

  /** @internal Removes a name that has a row. */
  async removeListed(path: string, expected: number | undefined): Promise<number> {
    const names = namesToRow(path)
    const removal = this.#ask('change', names, {}, (client, rest, call) =>
      client.remove({ path: rest, expected }, call),
    )
    const { version } = await about(path, this.#changing(removal, [names]))
    return version ?? unanswered()
  }

  /** @internal For a name that has no row. Resolves to whether it went with its resource, and had yet to be removed. */
  async removeRetired(path: string, expected?: number): Promise<boolean> {
    const stored = await this.#retiredAt(path, expected)
    return stored !== undefined && (await markRemoved(this.#connection.member, stored))
  }

  async #retiredAt(path: string, expected: number | undefined): Promise<StoredRetiredName | undefined> {
    const unlessGone = recoverWith(undefined, 'name-unknown', 'access-refused', 'not-a-directory', 'right-missing')
    const folder = await this.#capabilityOf(folderOf(path), {}).catch(unlessGone)
    if (folder === undefined || !hasRights(folder.rights, rights.modify)) return undefined
    const stored = await readRetiredName(this.#connection.member, retiredKeyOf(folder, namesToRow(path).at(-1) ?? ''))
    if (stored === undefined || stored.retired.isRemoved) return undefined
    return expected === undefined || expected === stored.retired.version ? stored : undefined
  }

  /** @internal Destroys an empty directory together with its only name. False if the server refuses that. */
  async removeFolder(name: string, folder: Capability, expected: number): Promise<boolean> {
    const removal = this.#connection.change(this.capability, {}, (client, call) =>
      client.removeFolder({ name, folder, expected }, call),
    )
    try {
      await about(name, this.#changing(removal, [[name]]))
      return true
    } catch (error) {
      if (!isCardumenError(error) || error.executed !== 'no' || isTemporary(error) || error.code === 'name-clash')
        throw error
      return false
    }
  }

  /** Changes which rights the holders of each column get through a name. */
  async chmod(path: string, given: GivenMasks, options: { readonly expected?: number } = {}): Promise<number> {
    checkOptionNames('chmod', options, ['expected'])
    const { expected } = options
    const masks = bitsOf(given) ?? []
    return this.#write(path, (client, names, call) => client.chmod({ path: names, masks, expected }, call))
  }

  async getMasks(path: string): Promise<Masks> {
    const { masks } = await about(
      path,
      this.#ask('read', namesToRow(path), {}, (client, names, call) => client.getmasks({ path: names }, call)),
    )
    return masks ?? unanswered()
  }

  /**
   * Moves a row to another name or directory in one step; it keeps its masks. The new row contains what a look-up of
   * the old one would have given, so a caller gains no rights by moving. Both paths must lead through directories of
   * one server.
   */
  async move(source: string, target: string): Promise<number> {
    const input = { source: namesToRow(source), target: namesToRow(target) }
    const moved = this.#changing(
      this.#connection.change(this.capability, {}, (client, call) => client.move(input, call)),
      [input.source],
    )
    const folder = folderOf(target)
    const { version } = await about(target, moved, folder === '/' ? source : `${source} or ${folder}`)
    return version ?? unanswered()
  }

  /** Creates a directory under that name. The result has all rights, whatever the masks give to other callers. */
  async create(
    path: string,
    options: { readonly masks?: GivenMasks; readonly columns?: readonly string[] } = {},
  ): Promise<Directory> {
    checkOptionNames('create', options, ['masks', 'columns'])
    return this.#at((await this.createWithMode(path, options)).capability)
  }

  /** @internal Like `create`. The mode is stored only if the answer has `enteredMs`. */
  async createWithMode(
    path: string,
    options: NonNullable<Parameters<Directory['create']>[1]>,
    mode?: number,
  ): Promise<Written & { readonly capability: Capability }> {
    const { columns } = options
    const masks = bitsOf(options.masks)
    const created = this.#changing(
      this.#ask('change', namesToRow(path), {}, (client, names, call) =>
        client.create({ path: names, masks, columns, mode }, call),
      ),
    )
    const answer = await about(path, created, folderOf(path))
    return { ...answer, capability: answer.capability ?? unanswered() }
  }

  /**
   * Looks up at most 64 names, all at one moment. An item is undefined if the name did not exist or the caller may not
   * see it.
   */
  async lookupMany(paths: readonly string[]): Promise<readonly (Found | undefined)[]> {
    atMost('paths', paths.length, pathsPerLookupMax)
    const names = paths.map(namesToRow)
    const items = await this.#connection.read(this.capability, {}, (client, call) =>
      client.setlookup({ paths: names }, call),
    )
    return items.map(({ found }, at) => found && foundOf(names[at] ?? [], found))
  }

  /**
   * Executes all of the changes or none, in any directories of one server. Resolves to the version written.
   * @throws CardumenError `name-clash` if a row is not as a change expected it. If two installs clash, one of them
   * succeeds.
   */
  async install(changes: readonly DirectoryChange[]): Promise<number> {
    atMost('changes', changes.length, changesPerInstallMax)
    try {
      return await this.#install(changes)
    } catch (error) {
      if (!isCardumenError(error, 'name-clash')) throw error
      const retired = await Promise.all(changes.map((change) => this.#retiredBy(change)))
      if (!retired.some(Boolean)) throw error
      // Such a name must still be absent when the other changes are made.
      const version = await this.#install(
        changes.map((each, at) => (retired[at] ? { kind: 'check', path: each.path } : each)),
      )
      for (const stored of retired) if (stored !== undefined) await markRemoved(this.#connection.member, stored)
      return version
    }
  }

  /** The retired name that a change removes, if any. */
  async #retiredBy(change: DirectoryChange): Promise<StoredRetiredName | undefined> {
    const stored = change.kind === 'remove' ? await this.#retiredAt(change.path, change.expected) : undefined
    return (change.expectedObject ?? stored?.retired.object) === stored?.retired.object ? stored : undefined
  }

  async #install(changes: readonly DirectoryChange[]): Promise<number> {
    const input = { changes: changes.map(sentOf) }
    const { version } = await this.#changing(
      this.#connection.change(this.capability, {}, (client, call) => client.install(input, call)),
      input.changes.filter(({ kind }) => kind === 'remove').map(({ path }) => path),
    )
    return version
  }

  /** Returns the number of the directory's last change. It only grows. */
  async sequence(path = '/'): Promise<number> {
    const at = await this.#capabilityOf(path, {})
    const { sequence } = await this.#connection.read(at, {}, (client, call) => client.sequence(undefined, call))
    return sequence
  }

  /**
   * Yields every change of a directory from now on, in order and exactly once, even if the connection breaks or another
   * member takes over the server.
   * @throws CardumenError `compacted` if `from`, or the moment when the connection broke, is longer ago than the engine
   * keeps changes: list the directory again.
   */
  watch(path = '/', options: WatchOptions = {}): AsyncGenerator<DirectoryEvent> {
    return this.watchWithPosition(path, options)
  }

  /** @internal Like `watch`. It also tells each sequence number from which a later watch could continue. */
  async *watchWithPosition(
    path: string,
    options: WatchOptions,
    onPosition?: (from: number) => void,
  ): AsyncGenerator<DirectoryEvent, void> {
    checkOptionNames('watch', options, ['from', 'signal'])
    checkOptionalNumber('from', options.from, { kind: 'count' })
    const { signal } = options
    const at = await this.#capabilityOf(path, signal === undefined ? {} : { signal })
    yield* watchDirectory(this.#connection, at, options, onPosition)
  }

  /** The same directory with fewer rights, to pass on. No message is sent. */
  restrict(restriction: Restriction): Directory {
    return this.#at(this.capability.restrict(restriction))
  }

  #at(capability: Capability): Directory {
    return capability === this.capability ? this : new Directory(this.#connection, capability)
  }

  async #capabilityOf(path: string, options: LookupOptions): Promise<Capability> {
    return namesIn(path).length === 0 ? this.capability : (await this.lookup(path, options)).capability
  }

  async #lookUp(path: string, options: RequestOptions): Promise<Found> {
    const names = namesToRow(path)
    const askedAt = this.#connection.now()
    const { epoch } = this.#cache
    const { found } = await about(
      path,
      this.#ask('read', names, options, (client, left, call) => client.lookup({ path: left }, call)),
    )
    const result = foundOf(names, found ?? unanswered())
    this.#cache.keep(path, result, askedAt, epoch)
    return result
  }

  async #write(path: string, ask: Ask, needed = path): Promise<number> {
    const { version } = await about(path, this.#changing(this.#ask('change', namesToRow(path), {}, ask)), needed)
    return version ?? unanswered()
  }

  /** Clears the cache even after an error, since a failed change may have been executed. */
  async #changing<Answer>(change: Promise<Answer>, vacated: readonly (readonly string[])[] = []): Promise<Answer> {
    try {
      return await change
    } finally {
      this.#cache.clear()
      for (const names of vacated) this.#connection.vacated.tell(names.at(-1) ?? '')
    }
  }

  /** Continues at the next server if one cannot follow the path further. */
  async #ask<Answer extends Onward>(
    to: 'read' | 'change',
    path: readonly string[],
    options: RequestOptions,
    ask: (client: DirectoryClient, names: readonly string[], call: CallOptions) => Promise<Answer>,
  ): Promise<Answer> {
    let names = path
    let at = this.capability
    for (;;) {
      const asked = names
      const answer = await this.#connection[to](at, options, (client, call) => ask(client, asked, call))
      if (answer.on === undefined) return answer
      names = names.slice(-checkedLeft(answer.on.left, names.length))
      at = answer.on.capability
    }
  }
}

/**
 * Where a page starts. A sealed position takes precedence; without either field, the listing starts at the beginning.
 */
interface PageStart {
  readonly after: string | undefined
  readonly position: Uint8Array | undefined
}

interface Onward {
  readonly on?: { readonly capability: Capability; readonly left: number } | undefined
}
type WrittenAnswer = Onward & { readonly version?: number | undefined }
type Ask = (client: DirectoryClient, names: readonly string[], call: CallOptions) => Promise<WrittenAnswer>

function foundOf(
  names: readonly string[],
  { capabilities, version }: { readonly capabilities: readonly Capability[]; readonly version: number },
): Found {
  const [capability] = capabilities
  return { name: names.at(-1) ?? '', capability: capability ?? unanswered(), capabilities, version }
}

function sentOf(change: DirectoryChange): Sent {
  const path = namesToRow(change.path)
  const { kind } = change
  const capabilities = 'capability' in change ? listOf(change.capability) : undefined
  const masks = 'masks' in change ? bitsOf(change.masks) : undefined
  const expected = 'expected' in change ? change.expected : undefined
  return { kind, path, capabilities, masks, expected, expectedObject: change.expectedObject }
}

/** @throws CardumenError `option-invalid` */
function bitsOf(masks: GivenMasks | undefined): Masks | undefined {
  if (masks !== undefined) checkList('masks', masks)
  return masks?.map((mask) => rightsOf(mask))
}

function listOf(capabilities: Capabilities): readonly Capability[] {
  const list = 'length' in capabilities ? capabilities : [capabilities]
  if (list.length <= capabilitiesPerRowMax) return list
  throw new CardumenError('directory-full', `A row can have at most ${capabilitiesPerRowMax} capabilities.`)
}

function atMost(what: string, count: number, most: number): void {
  if (count > 0 && count <= most) return
  throw new CardumenError('option-invalid', `${count} ${what} were given; one call takes from 1 to ${most}.`)
}

function unanswered(): never {
  throw new CardumenError('output-refused', 'The answer of a directory server is incomplete.', {
    executed: 'unknown',
  })
}

/**
 * Adds the path to a directory's errors. A server only sees the names that are left when it is called.
 * @param needed - the path that must exist for the operation: the directory of a new name, or the source of a move.
 */
async function about<Answer>(path: string, answer: Promise<Answer>, needed = path): Promise<Answer> {
  try {
    return await answer
  } catch (error) {
    if (!isCardumenError(error)) throw error
    const message = messageFor(error, path, needed)
    if (message === undefined) throw error
    throw restated(error, { message })
  }
}

/** The path of the directory that contains a name. */
function folderOf(path: string): string {
  return path.replace(/\/?[^/]+\/?$/, '') || '/'
}

function messageFor({ code, message }: CardumenError, path: string, needed: string): string | undefined {
  if (code === 'name-unknown') return `${needed} does not exist.`
  if (code === 'name-exists') return `${path} exists already.`
  if (code === 'not-a-directory') return `${path} is not a directory, or leads through something that is not one.`
  if (code === 'access-refused' || code === 'name-clash' || code === 'directory-full') return `${path}: ${message}`
  return undefined
}

/**
 * Opens one stream after another, each from where the last one ended.
 *
 * Most reasons for a stream to end have nothing to do with the directory: its server died, moved or was unreachable, or
 * the engine was unavailable. The watcher then opens the next stream after the last sequence number it saw, for as long
 * as the caller wants to watch. It only reports errors that waiting does not solve.
 * @throws CardumenError `compacted`, `object-unknown`, `not-a-directory`, and what refuses the capability.
 */
async function* watchDirectory(
  connection: DirectoryConnection,
  capability: Capability,
  { from, signal }: WatchOptions,
  onPosition: ((from: number) => void) | undefined,
): AsyncGenerator<DirectoryEvent> {
  const client = connection.client(capability)
  let seen = from
  for (let failures = 0; signal?.aborted !== true; failures++) {
    try {
      const stream = client.watch({ from: seen }, { timeoutMs: Infinity, ...(signal !== undefined && { signal }) })
      for await (const { sequence, changes } of stream) {
        failures = 0
        if (seen !== undefined && sequence <= seen) continue
        seen = sequence
        onPosition?.(seen)
        if (changes.length > 0) yield { sequence, changes: changes.map((change) => ({ ...change, version: sequence })) }
      }
    } catch (error) {
      if (isEnded(error, signal)) return
      const mayRetry = isCardumenError(error) && isTemporary(error) && connection.member.endError === undefined
      if (!mayRetry) throw error
      if (isServerGone(error) && !(await connection.ensure(capability))) throw error
    }
    const delayMs = backoffMs(failures, retryDelayMsMin, retryDelayMsMax)
    await sleep(connection.member.clock, delayMs, signal).catch((error: unknown) => {
      if (!isEnded(error, signal)) throw error
    })
  }
}

/** Whether the caller has ended the watch, whatever error came with that. */
function isEnded(error: unknown, signal: Signal | undefined): boolean {
  return signal?.aborted === true && isCardumenError(error)
}

export type Entering = Extract<DirectoryChange, { readonly kind: 'enter' | 'replace' }>

/**
 * A directory plans one change at a time, so independent changes are sent as one install. If the install is refused,
 * each change is sent separately and gets its own answer.
 * @returns the version of each row.
 */
export function enterTogether(directory: Directory, changes: readonly Entering[]): Promise<number>[] {
  const together = changes.length > 1 ? directory.install(changes).catch(unlessInDoubt) : undefined
  return changes.map(async (change) => {
    const version = await together
    if (version !== undefined) return version
    if (change.kind === 'enter')
      return await directory.enter(change.path, change.capability, change.masks && { masks: change.masks })
    if (change.masks !== undefined) return await directory.install([change])
    return await directory.replace(change.path, change.capability, { expected: change.expected })
  })
}

/**
 * Looks up as many paths as `lookupMany` takes, in one call. If that call fails, each path is looked up separately.
 * @returns undefined for each name that does not exist.
 */
export function lookUpTogether(directory: Directory, paths: readonly string[]): Promise<Found | undefined>[] {
  const together = paths.length > 1 ? directory.lookupMany(paths).catch(() => undefined) : undefined
  return paths.map(async (path, at) => {
    const found = await together
    return found === undefined ? await directory.lookup(path).catch(recoverWith(undefined, 'name-unknown')) : found[at]
  })
}

/** @param path - the path of the object that needs the directory, for error messages. */
export async function openOrCreate(folder: Directory, name: string, path: string): Promise<Directory> {
  try {
    return await folder.open(name)
  } catch (error) {
    if (!isCardumenError(error, 'name-unknown')) throw error
  }
  await folder.create(name, masksIn(folder.capability)).catch((error: unknown) => {
    if (isCardumenError(error, 'right-missing'))
      throw mayNotCreate(path, `the rights create and modify to add "${name}"`)
    if (!isCardumenError(error, 'name-exists')) throw error
  })
  return await folder.open(name)
}

export function unlessInDoubt(error: unknown): undefined {
  if (!isCardumenError(error) || error.executed !== 'no') throw error
  return undefined
}
