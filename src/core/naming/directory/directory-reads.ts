/**
 * Look-ups and listings: the current rows, as far as the caller's columns allow it to see them.
 *
 * A look-up costs one engine read for each name in the path. For longer paths, the rows on the way are read once more
 * at the end, so that the answer is of one moment. If one of them has changed, the walk starts again.
 * On a remote engine, a way that was walked before is taken from memory, and checked in the request that reads the row.
 */
import type { Clock } from '../../../platform/clock.ts'
import type { Condition } from '../../../platform/engine.ts'
import { Capability, rightsIn } from '../../../kernel/capabilities/capability.ts'
import type { CallContext } from '../../../kernel/service.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Port } from '../../../base/identifiers.ts'
import { absent, grantedBy, hidden, isOwner, mayKnowOf, narrowed, needColumn } from './column-access.ts'
import type { Masks } from './change-types.ts'
import { type HomeView, homeViewBelow, homeViewOf, isOtherHome, otherHomeAbsent, withHomeView } from './home-view.ts'
import { type PackedRow, packedRow, rowsPerPageMax } from './interface.ts'
import { nameOf } from './row-names.ts'
import type { Positions } from './positions.ts'
import type { Replacements } from './replacements.ts'
import type { DirectoryRow } from './rows.ts'
import type { DirectoryStore, Read, StoredRow } from './directory-store.ts'
import { type Onward, type RowLocation, RefusedOnTheWay, type Start, type Walks } from './walk.ts'
import { attemptsMax, leadsElsewhere, settled } from './directory-writes.ts'

/** Rows per page when capabilities are listed too, since each can take a kilobyte. */
const rowsWithCapabilitiesMax = 256
/** Rows that one call looks at. A directory may have very many rows that are hidden from the caller. */
export const rowsScannedMax = 16_384

export interface FoundRow extends Pick<DirectoryRow, 'capabilities' | 'enteredMs' | 'links'> {
  readonly version: number
}

export interface Page {
  readonly rows: readonly PackedRow[]
  readonly more: boolean
  /** Where to continue; if undefined, after the last row. */
  readonly position: Uint8Array | undefined
}

export interface PageOptions {
  readonly after: string | undefined
  /** List only names that begin with this. */
  readonly prefix: string
  readonly rowsMax: number
  readonly columns: boolean
  readonly capabilities: boolean
}

export interface ReadsOptions {
  readonly store: DirectoryStore
  readonly walks: Walks
  /** The port of this server. */
  readonly port: Port
  readonly clock: Clock
  readonly positions: Positions
  readonly replacements: Replacements
}

export class Reads {
  readonly #options: ReadsOptions

  constructor(options: ReadsOptions) {
    this.#options = options
  }

  /** @throws CardumenError `name-unknown`, `access-refused`, `object-unknown`, and errors in paths. */
  lookup(start: Start, path: readonly string[]): Promise<Onward | FoundRow> {
    return this.#atRow(start, path, (location, row) => foundIn(location, row))
  }

  masks(start: Start, path: readonly string[]): Promise<Onward | { readonly masks: Masks }> {
    return this.#atRow(start, path, (location, { value }) => {
      if (isOtherHome(location.view, location.name)) throw otherHomeAbsent()
      if (value === undefined || !mayKnowOf(value.masks, location.rights)) throw absent()
      return { masks: value.masks }
    })
  }

  /** Looks up all paths at one moment. `found` is undefined if the name does not exist for the caller. */
  async lookupMany(
    start: Start,
    paths: readonly (readonly string[])[],
  ): Promise<readonly { readonly found: FoundRow | undefined }[]> {
    const { replacements } = this.#options
    return await again(async () => {
      const conditions: Condition[] = []
      const locations = await this.#locationsOf(start, paths, conditions)
      const reached = locations.filter((location) => location !== undefined)
      const rows = await this.#options.store.rowsWhile(reached, conditions)
      if (rows === undefined) return undefined
      if (replacements.hasUnfinished) await replacements.untilFinished(reached)
      const rowAt = new Map(reached.map((location, at) => [location, rows[at]]))
      return locations.map((location) => {
        const row = location && rowAt.get(location)
        const isSeen = location !== undefined && row?.value !== undefined && mayKnowOf(row.value.masks, location.rights)
        return { found: isSeen && !isOtherHome(location.view, location.name) ? foundIn(location, row) : undefined }
      })
    })
  }

  /**
   * Lists rows after a name, without those that the caller may not know of. It looks for one row more than it returns,
   * so that `more` does not reveal hidden rows, except once every `rowsScannedMax` of them.
   */
  async page(context: CallContext, options: PageOptions): Promise<Page> {
    const { object: directory, rights: held, signal } = context
    const { replacements } = this.#options
    needColumn(held)
    const rowsMax = Math.max(
      1,
      Math.min(options.rowsMax, options.capabilities ? rowsWithCapabilitiesMax : rowsPerPageMax),
    )
    const view = homeViewOf(context.capability)
    const known: StoredRow[] = []
    let { after } = options
    for (let scanned = 0; ;) {
      const chunk = scanned === 0 ? rowsMax + 1 : rowsPerPageMax
      const { rows, more } = await this.#options.store.rows(directory, { start: options.prefix, after, rowsMax: chunk })
      if (replacements.hasUnfinished) await replacements.untilFinished(rows.map(({ name }) => ({ directory, name })))
      for (const row of rows) if (mayKnowOf(row.row.masks, held) && !isOtherHome(view, row.name)) known.push(row)
      // A directory with rows exists. Hidden rows do not count, so that timing does not reveal them.
      if (options.after === undefined && scanned === 0 && known.length === 0)
        await this.#options.store.knownHead(directory)
      const isFull = known.length > rowsMax
      const shown = known.slice(0, rowsMax).map((row) => this.#pageRow(row, held, view, options))
      if (isFull || !more) return { rows: shown, more: isFull, position: undefined }
      after = rows.at(-1)?.name ?? ''
      scanned += rows.length
      if (scanned >= rowsScannedMax || signal.aborted)
        return { rows: shown, more: true, position: this.#options.positions.seal(directory, after) }
      // Let other calls run in between.
      await new Promise<void>((resolve) => this.#options.clock.soon(resolve))
    }
  }

  /** @throws CardumenError `option-invalid` */
  nameAt(directory: number, position: Uint8Array): string {
    const name = this.#options.positions.open(directory, position)
    if (name !== undefined) return name
    throw new CardumenError(
      'option-invalid',
      'This position does not belong to a listing of this directory; start the listing again.',
    )
  }

  async #atRow<Answer>(
    start: Start,
    path: readonly string[],
    answer: (location: RowLocation, row: Read<DirectoryRow>) => Answer,
  ): Promise<Onward | Answer> {
    const { store, walks, replacements } = this.#options
    const recalled = path.length > 1 || store.sharesRoundTrips ? walks.recall(start, path) : undefined
    const found = recalled && (await store.rowAtOnce(recalled.directory, recalled.name, recalled.conditions))
    if (recalled !== undefined && found !== undefined) {
      if (replacements.hasUnfinished) await replacements.untilFinished([recalled])
      return answer(recalled, found)
    }
    return await again(() =>
      settled(this.#options.store, async () => {
        const location = await this.#options.walks.walk(start, path)
        if (location.kind === 'on') return location
        needColumn(location.rights)
        const row = await this.#options.store.rowWhile(location.directory, location.name, location.conditions)
        if (row === undefined) return undefined
        if (replacements.hasUnfinished) await replacements.untilFinished([location])
        // Also read for a hidden row, so that timing does not tell it from an absent one.
        const isSeen = row.value !== undefined && mayKnowOf(row.value.masks, location.rights)
        if (!isSeen) await this.#options.store.knownHead(location.directory)
        return answer(location, row)
      }),
    )
  }

  /** Walks to each directory once. An item is undefined if a name on its way does not exist for the caller. */
  async #locationsOf(
    start: Start,
    paths: readonly (readonly string[])[],
    conditions: Condition[],
  ): Promise<readonly (RowLocation | undefined)[]> {
    const walked = new Map<string, RowLocation | undefined>()
    const locations: (RowLocation | undefined)[] = []
    for (const path of paths) {
      const way = JSON.stringify(path.slice(0, -1))
      if (!walked.has(way)) walked.set(way, await this.#locationOf(start, path, conditions))
      const [location, name] = [walked.get(way), nameOf(path.at(-1) ?? '')]
      locations.push(location && { ...location, name })
    }
    return locations
  }

  async #locationOf(start: Start, path: readonly string[], conditions: Condition[]): Promise<RowLocation | undefined> {
    try {
      const location = await this.#options.walks.walk(start, path)
      if (location.kind === 'on') throw leadsElsewhere()
      conditions.push(...location.conditions)
      needColumn(location.rights)
      return location
    } catch (error) {
      if (!(error instanceof RefusedOnTheWay)) throw error
      if (error.refusal.code !== 'name-unknown') throw error.refusal
      conditions.push(...error.conditions)
      return undefined
    }
  }

  #pageRow({ name, row, version }: StoredRow, held: number, view: HomeView, options: PageOptions): PackedRow {
    const { masks, capabilities, enteredMs, enteredBy } = row
    const granted = grantedBy(masks, held)
    const [first] = capabilities
    const parts = first && Capability.partsOf(first)
    return packedRow(
      {
        name,
        version,
        rights: parts === undefined ? 0 : (rightsIn(parts) & granted) >>> 0,
        count: capabilities.length,
        // Object 0 is the server.
        directory: parts?.port === this.#options.port && parts.object !== 0 ? parts.object : undefined,
        enteredMs,
        enteredBy,
        masks: options.columns ? masks : undefined,
        capabilities: options.capabilities && granted !== 0 ? asFound(capabilities, granted, view, name) : undefined,
      },
      row.links,
    )
  }
}

async function again<Answer>(attempt: () => Promise<Answer | undefined>): Promise<Answer> {
  for (let count = 0; count < attemptsMax; count++) {
    const answer = await attempt()
    if (answer !== undefined) return answer
  }
  throw new CardumenError('try-again', 'The rows on this path kept changing while they were read.')
}

/** @throws CardumenError `name-unknown`, `access-refused` */
function foundIn({ rights, view, name }: RowLocation, { value: row, version }: Read<DirectoryRow>): FoundRow {
  if (isOtherHome(view, name)) throw otherHomeAbsent()
  const granted = row === undefined ? 0 : grantedBy(row.masks, rights)
  if (row === undefined || (granted === 0 && !isOwner(rights))) throw absent()
  if (granted === 0) throw hidden()
  const { capabilities, enteredMs, links } = row
  return { capabilities: asFound(capabilities, granted, view, name), version, enteredMs, links }
}

function asFound(stored: readonly Capability[], granted: number, view: HomeView, name: string): Capability[] {
  const below = homeViewBelow(view, name)
  return stored.map((each) => withHomeView(narrowed(each, granted), below))
}
