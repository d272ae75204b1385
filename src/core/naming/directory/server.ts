/**
 * The directory server. There is one at a time, and it keeps all of its state in the engine.
 *
 * This file connects the operations to the code that carries them out: reads (`directory-reads.ts`), changes (`directory-writes.ts`) and
 * watches (`feeds.ts`). It keeps nothing in memory that the next server would need. The root is object 1, created when
 * the directory is served for the first time.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { type Signal, signalSource } from '../../../base/signal.ts'
import { untilDeleted } from '../../../kernel/follow-prefix.ts'
import { backgroundRetry, retryInBackground } from '../../store/retry.ts'
import type { Member } from '../../../kernel/member.ts'
import { whileMember } from '../../../kernel/membership.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { keyedHashBytes } from '../../../kernel/capabilities/keyed-hash.ts'
import { hasRights } from '../../../kernel/capabilities/rights.ts'
import type { CallContext, Handlers } from '../../../kernel/service.ts'
import type { Served } from '../../../kernel/serving.ts'
import type { Audit, AuditNote } from '../../../kernel/standard/audit.ts'
import type { ObjectHooks } from '../../../kernel/standard/standard-objects.ts'
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import type { Operation } from '../../../platform/engine.ts'
import { columnNames } from '../column-names.ts'
import { filesFeature, mayBeFile } from '../file-objects.ts'
import { folderModeDefault, putFolderMode } from '../folder-modes.ts'
import { hasColumn, isOwner, mayKnowOf, needColumn, needRight } from './column-access.ts'
import { homeViewBelow, homeViewOf, isOtherHome, withHomeView } from './home-view.ts'
import { newRootWrites } from './root.ts'
import { askingOf, type Edit, planEdit, planMove } from './edits.ts'
import { Feeds } from './feeds.ts'
import {
  directoryIdentity,
  type LeasingOperations,
  LeasingDirectoryService,
  rootObject,
  type Written,
} from './interface.ts'
import { Leases } from './name-leases.ts'
import { MountChanges } from './mount-changes.ts'
import { MountFences } from './mount-fences.ts'
import { nameOf } from './row-names.ts'
import { ObjectNumbers } from './object-numbers.ts'
import type { PlannedChange } from './transaction-plan.ts'
import { Positions } from './positions.ts'
import { Reads } from './directory-reads.ts'
import { Replacements } from './replacements.ts'
import { encodeHead, type Head, type HeadChange, headKeyOf, soleKeyOf } from './rows.ts'
import { DirectoryStore, sequenceOf } from './directory-store.ts'
import { type Onward, Walks } from './walk.ts'
import { type Author, type Decide, Writes } from './directory-writes.ts'

/** Calls that run at once. A watch counts as one call as long as it lasts. */
export const directoryCallsRunningMax = 16_384
export const directoryCallsWaitingMax = 4_096
const storeRetryDelayMs = 500

/** What a server has once its port is claimed. */
interface Parts {
  readonly served: Served
  readonly store: DirectoryStore
  readonly reads: Reads
  readonly writes: Writes
  readonly replacements: Replacements
  readonly mounts: MountChanges
  readonly fences: MountFences
  readonly feeds: Feeds
  readonly leases: Leases
  readonly numbers: ObjectNumbers
}

export class DirectoryServer {
  readonly #member: Member
  readonly #closed = signalSource()
  #started: Parts | undefined
  /** True while another member may take the port away, as it may from a caller. */
  #mayLosePort: boolean

  /**
   * Serves until it is closed, or the member leaves.
   * @param onBlocked - must close the server: its member was blocked or frozen, and another may have taken over.
   * @throws CardumenError `port-taken` if another member serves it; also what the engine throws.
   */
  static async start(member: Member, onBlocked: () => void): Promise<DirectoryServer> {
    const server = new DirectoryServer(member)
    const served = await member.serve(LeasingDirectoryService, server.#handlers(), {
      identity: directoryIdentity,
      objects: server.#hooks(),
      concurrency: directoryCallsRunningMax,
      mailbox: directoryCallsWaitingMax,
      speaksForItself: true,
      closesLast: true,
      onBlocked,
    })
    try {
      const parts = partsOf(member, served, server.#closed.signal)
      if ((await makeRoot(parts.store))?.hasReplacements) await parts.replacements.recover()
      server.#started = parts
      // The last server may have been cut off between revoking the root and storing its new capability.
      if (member.engine.isRemote === true) await server.#storeRoot()
      if (server.#mayLosePort)
        server.#watchPort(onBlocked).catch(reportAs(member, 'watch the port of the directory', []))
      return server
    } catch (error) {
      await served.close().catch(() => undefined)
      throw error
    }
  }

  private constructor(member: Member) {
    this.#member = member
    this.#mayLosePort = member.reach.isMarkedAsCaller(member.address)
  }

  /** Watchers continue at the next server by themselves. */
  async close(): Promise<void> {
    this.#closed.abort()
    this.#parts.feeds.close()
    this.#parts.leases.close()
    await this.#parts.served.close()
  }

  /** @throws CardumenError `try-again` for calls that arrive before the root exists. */
  get #parts(): Parts {
    if (this.#started !== undefined) return this.#started
    throw new CardumenError('try-again', 'The directory server is still starting; the call did not run.')
  }

  async #watchPort(onLost: () => void): Promise<void> {
    const { engine, clock } = this.#member
    const { signal } = this.#closed
    const [fence] = this.#parts.served.fence
    if (fence?.kind !== 'revision') return
    const isLost = await retryInBackground(clock, signal, () =>
      untilDeleted(engine, fence.key, signal, ({ revision }) => revision !== fence.equals),
    )
    if (isLost && !signal.aborted) onLost()
  }

  /**
   * Fails a read if this server has lost its port, since it would not know of later revocations. Writes are fenced by
   * their transactions.
   */
  #fenced<Answer>(reading: Promise<Answer>): Promise<Answer> {
    if (!this.#mayLosePort) return reading
    return Promise.all([this.#checkPort(), Promise.allSettled([reading])]).then(() => reading)
  }

  async #checkPort(): Promise<void> {
    const { reach, address } = this.#member
    const wasCaller = reach.isMarkedAsCaller(address)
    if (!(await this.#parts.store.isFenceIntact()))
      throw new CardumenError('address-unknown', 'Another member has taken over the directory.')
    if (!wasCaller) this.#mayLosePort = false
  }

  /** Stores the root's current capability, for processes that start from now on. Tries again if the engine is away. */
  async #storeRoot(): Promise<void> {
    const { store, served } = this.#parts
    try {
      await store.write([], newRootWrites(served.capabilityFor(rootObject)))
    } catch (error) {
      const again = (): void =>
        void this.#storeRoot().catch(
          reportAs(this.#member, 'store the capability of the root', ['engine-failed', 'address-unknown']),
        )
      if (isCardumenError(error, 'engine-failed') && this.#member.endError === undefined)
        this.#member.clock.after(storeRetryDelayMs, again, { background: true })
      throw error
    }
  }

  #handlers(): Handlers<LeasingOperations> {
    return {
      lookup: async ({ path }, context) => {
        const answer = await this.#fenced(this.#parts.reads.lookup({ operation: 'lookup', context }, path))
        return 'kind' in answer ? { on: onOf(answer) } : { found: answer }
      },
      list: async ({ after, position, prefix = '', ...options }, context) => {
        const { reads, leases } = this.#parts
        leases.onListing(context.caller)
        const behind = position === undefined ? after && nameOf(after) : reads.nameAt(context.object, position)
        return await this.#fenced(reads.page(context, { ...options, after: behind, prefix: prefix.normalize('NFC') }))
      },
      getmasks: async ({ path }, context) => {
        const answer = await this.#fenced(this.#parts.reads.masks({ operation: 'getmasks', context }, path))
        return 'kind' in answer ? { on: onOf(answer) } : { masks: answer.masks }
      },
      setlookup: ({ paths }, context) =>
        this.#fenced(this.#parts.reads.lookupMany({ operation: 'setlookup', context }, paths)),
      sequence: async (_, { object, rights: held }) => {
        needColumn(held)
        const { version, value } = await this.#fenced(this.#parts.store.knownHead(object))
        return { sequence: version, columns: value.columns }
      },
      watch: ({ from }, context) => this.#watch(from, context),
      recalls: async ({ lease }, { object, rights: held, caller }) => {
        if (object !== rootObject || !isOwner(held))
          throw new CardumenError('right-missing', 'A lease on names needs the column owner of the root directory.')
        const { served, leases } = this.#parts
        const answer = await leases.renew(caller, lease)
        if (this.#mayLosePort) await this.#checkPort()
        if (served.isOurs()) return answer
        throw new CardumenError('address-unknown', 'Another member has taken over the directory.')
      },
      recallListings: async (_, { object, rights: held }) => {
        if (object !== rootObject || !isOwner(held))
          throw new CardumenError('right-missing', 'A recall of listings needs the column owner of the root directory.')
        await this.#parts.leases.recallListings()
      },
      lease: ({ lease }, { object, rights: held, caller }) => {
        needColumn(held)
        this.#parts.leases.extend(caller, lease, object, held)
      },
      replaceAll: async (rows, context) => {
        const edits = rows.map(({ capability }): Edit => ({ kind: 'replace', capabilities: [capability] }))
        for (const directory of this.#directoriesIn(edits)) await this.#noteLink(directory)
        return await this.#parts.replacements.run(context, rows)
      },
      storeFiles: (input, context) => this.#parts.mounts.storeFiles(input, context),
      link: (input, context) => this.#parts.mounts.link(input, context),
      removeFolder: (input, context) => this.#parts.mounts.removeFolder(input, context),
      setAttributes: (input, context) => this.#parts.mounts.setAttributes(input, context),
      enter: (input, context) => this.#edit('enter', input.path, { ...input, kind: 'enter' }, context),
      replace: (input, context) => this.#edit('replace', input.path, { ...input, kind: 'replace' }, context),
      remove: (input, context) => this.#edit('remove', input.path, { ...input, kind: 'remove' }, context),
      chmod: (input, context) => this.#edit('chmod', input.path, { ...input, kind: 'masks' }, context),
      move: ({ source, target, overwrites = false }, context) => {
        const asking = askingOf(this.#member.clock, 'move', context)
        return this.#parts.writes.run(asking, [source, target], (plan, [from, to]) => {
          if (from !== undefined && to !== undefined) planMove(plan, from, to, asking, overwrites)
        })
      },
      create: async ({ path, masks, columns, mode = folderModeDefault }, context) => {
        const { served, numbers, writes } = this.#parts
        const head = { columns: columns ?? columnNames.slice(0, 3), count: 0, changes: [] }
        const asking = askingOf(this.#member.clock, 'create', context)
        let capability: Capability | undefined
        const written = await writes.run(asking, [path], (plan, [target]) => {
          if (target === undefined) return
          needRight(target.location.rights, 'create', 'create')
          numbers.use((number) => {
            const whole = served.capabilityFor(number)
            capability = withHomeView(whole, homeViewBelow(target.location.view, target.location.name))
            planEdit(plan, target, { kind: 'enter', capabilities: [whole], masks }, asking)
            const sole = { kind: 'put', key: soleKeyOf(number), value: new Uint8Array(0) } as const
            const modes = mode === folderModeDefault ? [] : [putFolderMode({ folder: number, mode })]
            plan.also({ kind: 'absent', key: headKeyOf(number) }, sole, ...modes)
            plan.putHead(number, head)
          })
        })
        return { ...written, capability }
      },
      install: async ({ changes }, context) => {
        if (changes.length === 0) throw new CardumenError('option-invalid', 'install needs at least one change.')
        const asking = askingOf(this.#member.clock, 'install', context)
        const paths = changes.map(({ path }) => path)
        for (const directory of this.#directoriesIn(changes)) await this.#noteLink(directory)
        const decide: Decide = (plan, targets) => {
          for (const [at, target] of targets.entries()) {
            const change = changes[at]
            if (change !== undefined) planEdit(plan, target, change, asking)
          }
        }
        const areNew = changes.every(({ kind }) => kind === 'enter')
        const { version } = await this.#parts.writes.run(asking, paths, decide, { areNew })
        if (version !== undefined) return { version }
        throw new CardumenError(
          'not-a-directory',
          'The path leads through a directory of another server; call install on that directory.',
        )
      },
    }
  }

  #hooks(): ObjectHooks {
    return {
      has: async (object) => object === 0 || (await this.#fenced(this.#parts.store.head(object))).value !== undefined,
      /** Shows the number of rows only to callers that may know of all of them. */
      info: async (object, { rights: held }) => {
        if (object === 0) return 'server of the directory'
        const { value, version } = await this.#parts.store.knownHead(object)
        if (!hasColumn(held)) return 'directory'
        const counted = isOwner(held) ? `, ${value.count} ${value.count === 1 ? 'row' : 'rows'}` : ''
        return `directory${counted}, sequence ${version}`
      },
      status: async (object, { rights: held }) => {
        const { feeds, writes, store } = this.#parts
        const ofServer = { watchedDirectories: feeds.count, watchers: feeds.watchers, clashes: writes.clashes }
        if (object === 0 || !isOwner(held)) return ofServer
        return { ...ofServer, rows: (await store.knownHead(object)).value.count }
      },
      /** Refuses a directory with rows, so that no row is lost that was entered in the meantime. */
      destroy: async (object, { caller }) => {
        if (object <= rootObject)
          throw new CardumenError('operation-unsupported', 'The root directory cannot be destroyed.')
        const { store, fences, leases } = this.#parts
        const required = fences.of(caller) === undefined ? [] : [await whileMember(this.#member.engine, caller)]
        const { key, value, condition } = await store.knownHead(object)
        if (value.count > 0)
          throw new CardumenError('directory-not-empty', 'The directory is not empty; remove its rows first.')
        const deletions = [key, soleKeyOf(object)].map((each) => ({ kind: 'delete', key: each }) as const)
        try {
          if ((await store.write([condition, ...required], deletions)) === undefined)
            throw new CardumenError('try-again', 'The directory changed meanwhile and was not destroyed.')
        } finally {
          await leases.recallDirectory(object, caller)
        }
      },
      revoked: async (object) => {
        if (object === rootObject) await this.#storeRoot()
      },
      afterRevocation: (object) => this.#parts.leases.recallDirectory(object),
      parameters: {
        columns: {
          type: 'text',
          description: 'names of the columns of its rows',
          get: async (object) =>
            object === 0 ? '' : (await this.#parts.store.knownHead(object)).value.columns.join(' '),
        },
      },
    }
  }

  async *#watch(from: number | undefined, context: CallContext): ReturnType<Handlers<LeasingOperations>['watch']> {
    const { served, feeds } = this.#parts
    const { object, rights: held, signal, capability, caller } = context
    needColumn(held)
    const { version, asOf } = await sequenceOf(this.#member.engine, object)
    const begin = from ?? version
    const view = homeViewOf(capability)
    yield { sequence: begin, changes: [] }
    for await (const { sequence, changes } of feeds.events(object, begin, version, signal, asOf)) {
      if (this.#mayLosePort) await this.#checkPort()
      if (!served.isOurs()) throw new CardumenError('address-unknown', 'Another member has taken over the directory.')
      if (served.opens(capability, { operation: 'watch', caller }) === undefined)
        throw new CardumenError('capability-revoked', 'The capability was revoked or expired during the watch.')
      const named = changes.filter(({ name }) => !isOtherHome(view, name))
      yield { sequence, changes: named.flatMap((change) => changeFor(change, held)) }
    }
  }

  #directoriesIn(edits: readonly Edit[]): ReadonlySet<number> {
    const port = Capability.portOf(this.#parts.served.capability)
    const entered = edits.flatMap(({ capabilities = [] }) => capabilities).map((each) => Capability.partsOf(each))
    return new Set(entered.filter((parts) => parts.port === port).map(({ object }) => object))
  }

  /**
   * Deletes the mark that the directory has only one name. Call it before writing the new name: if that write fails, a
   * later removal merely searches for other names in vain.
   */
  async #noteLink(directory: number): Promise<void> {
    const key = soleKeyOf(directory)
    try {
      if ((await this.#member.engine.get(key)) !== undefined)
        await this.#parts.store.write([], [{ kind: 'delete', key }])
    } catch (error) {
      throw isCardumenError(error) ? restated(error, { executed: 'no' }) : error
    }
  }

  async #edit(operation: string, path: readonly string[], edit: Edit, context: CallContext): Promise<Written> {
    const asking = askingOf(this.#member.clock, operation, context)
    for (const directory of this.#directoriesIn([edit])) await this.#noteLink(directory)
    const decide: Decide = (plan, targets) => {
      for (const target of targets) planEdit(plan, target, edit, asking)
    }
    return await this.#parts.writes.run(asking, [path], decide, { areNew: edit.kind === 'enter' })
  }
}

function partsOf(member: Member, served: Served, closed: Signal): Parts {
  const { engine, clock, audit } = member
  const { capability, fence } = served
  const store = new DirectoryStore(engine, fence)
  const walks = new Walks(store, (given, use) => served.opens(given, use))
  const positions = new Positions(Capability.toBytes(capability).subarray(-keyedHashBytes))
  const port = Capability.portOf(capability)
  let hasFiles = false
  member.onceInUse(filesFeature, () => {
    hasFiles = true
  })
  const leases = new Leases(member)
  const fences = new MountFences(member)
  const shared = { store, leases, fences, nowMs: () => Math.floor(clock.wallMs()) }
  const numbers = new ObjectNumbers(fence)
  const writes = new Writes({
    ...shared,
    onWritten: (version) => numbers.onWritten(version),
    walks,
    audited: (author, changes) => auditRowsOf(audit, author, changes),
    isKept: (row) => row.capabilities.some((each) => mayBeFile(each) || (hasFiles && Capability.portOf(each) === port)),
  })
  const replacements = new Replacements({ ...shared, member, served, writes, retry: backgroundRetry(clock, closed) })
  const reads = new Reads({ store, walks, port, clock, positions, replacements })
  return {
    served,
    store,
    reads,
    writes,
    replacements,
    fences,
    leases,
    feeds: new Feeds(engine, clock),
    mounts: new MountChanges(member, served, writes, leases),
    numbers,
  }
}

/** Returns the root's head if it existed already. */
async function makeRoot(store: DirectoryStore): Promise<Head | undefined> {
  const root = await store.head(rootObject)
  if (root.value !== undefined) return root.value
  const value = encodeHead({ columns: columnNames.slice(0, 3), count: 0, changes: [] })
  await store.write([root.condition], [{ kind: 'put', key: root.key, value }])
  return undefined
}

function onOf({ capability, left }: Onward): { readonly capability: Capability; readonly left: number } {
  return { capability, left }
}

/**
 * The change as a holder of these columns sees it. A row that becomes visible to the holder was "entered", one that
 * becomes hidden was "removed".
 */
function changeFor(
  { kind, name, before, after }: HeadChange,
  held: number,
): readonly { readonly kind: HeadChange['kind']; readonly name: string }[] {
  const knew = before.length > 0 && mayKnowOf(before, held)
  const knows = after.length > 0 && mayKnowOf(after, held)
  if (knew && knows) return [{ kind, name }]
  if (!knew && !knows) return []
  return [{ kind: knows ? 'entered' : 'removed', name }]
}

/**
 * The audit's rows for a transaction: who did what, where, and by which capability. They contain nothing that grants
 * access. If it only enters names into one directory, they share a row.
 */
function auditRowsOf(
  audit: Audit,
  { caller: who, capability }: Author,
  changes: readonly PlannedChange[],
): readonly Operation[] {
  const { branch } = capability
  const port = Capability.portOf(capability)
  const rowOf = (change: PlannedChange, moreNames?: readonly string[]): Operation =>
    audit.operation({ what: actOf(change), who, port, object: change.directory, name: change.name, branch }, moreNames)
  const [first, ...more] = changes
  if (first === undefined || changes.some(({ kind, directory }) => kind !== 'entered' || directory !== first.directory))
    return changes.map((change) => rowOf(change))
  const moreNames = more.map(({ name }) => name)
  return [rowOf(first, moreNames)]
}

/** New masks that give no column additional rights count as a restriction. */
function actOf({ kind, before, after }: PlannedChange): AuditNote['what'] {
  if (kind !== 'masks') return kind
  return after.every((mask, at) => hasRights(before[at] ?? 0, mask)) ? 'restricted' : 'masks'
}
