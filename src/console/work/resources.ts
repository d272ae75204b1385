/**
 * Finds queues, schedules, objects, locks and topics for the view Work.
 *
 * Lists come from the engine and cover the whole system, like those of `cardumen work`. To open or change an entry, its
 * path is looked up in the console's directory, and the capability found there decides. No look-up creates a name.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { compareCodePoints } from '../../base/text.ts'
import { isPath } from '../../admin/path-text.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { objectOf, optional, text, wholeNumber } from '../../kernel/schemas.ts'
import { resourceTable, type ResourceRow } from '../../core/naming/resources/inspect.ts'
import type { Resource, ResourceKind } from '../../core/naming/resources/interface.ts'
import type { RowTable } from '../../core/store/row-formats.ts'
import type { ConsoleContext } from '../console-operation.ts'
import { CostlyAnswer, scan, type Scanned } from './list-bounds.ts'

export const idText = text(4_096)
export const listInput = objectOf({ prefix: optional(idText), member: optional(idText), page: optional(wholeNumber()) })
export const pathInput = objectOf({ path: idText })

const allKinds = ['lock', 'semaphore', 'leader', 'object', 'queue', 'schedule', 'topic'] as const
const absences = ['name-unknown', 'name-invalid', 'wrong-kind', 'not-a-directory', 'object-unknown', 'too-large']

export type Named = Pick<Resource, 'id' | 'path'>

export class ResourceFinder {
  readonly #context: ConsoleContext
  readonly #all = new CostlyAnswer<Scanned<ResourceRow>>()

  constructor(context: ConsoleContext) {
    this.#context = context
  }

  /** Returns the rows in the order of their paths. */
  all(): Promise<Scanned<ResourceRow>> {
    const read = async (): Promise<Scanned<ResourceRow>> => {
      const { rows, isCut } = await scan(this.#context.system.internals.member.engine, resourceTable)
      // A name that was removed and created again has two rows with one id.
      return withPrefix({ rows: [...new Map(rows.map((row) => [row.id, row])).values()], isCut })
    }
    return this.#all.to('', read, ({ rows }) => rows.length)
  }

  async stored<Row extends Named>(table: RowTable<Row>, pathPrefix: string | undefined): Promise<Scanned<Row>> {
    return withPrefix(await scan(this.#context.system.internals.member.engine, table), pathPrefix)
  }

  /** Undefined if the text is not the path of a resource of these kinds. */
  async at(path: string, kinds: readonly ResourceKind[] = allKinds): Promise<Resource | undefined> {
    if (!isPath(path)) return undefined
    return await this.#existing(path, kinds).catch((error: unknown) => {
      if (!isCardumenError(error) || !absences.includes(error.code)) throw error
      return undefined
    })
  }

  /**
   * @throws CardumenError `name-unknown` also if the path leads to another resource than the one that the page shows.
   */
  async toChange({ id, path }: Named, kind: ResourceKind): Promise<Capability> {
    const resource = await this.#existing(path, [kind])
    if (resource.id === id) return resource.capability
    throw new CardumenError('name-unknown', `In the console's directory, ${path} names another ${kind}.`)
  }

  async #existing(path: string, kinds: readonly ResourceKind[]): Promise<Resource> {
    const { system, capability } = this.#context
    return await system.internals.resources.existing(
      (await system.openDirectory(capability).lookup(path)).capability,
      kinds,
    )
  }
}

/** Returns the rows in the order of their paths. */
export function withPrefix<Row extends Named>({ rows, isCut }: Scanned<Row>, prefix = ''): Scanned<Row> {
  const wanted = rows.filter(({ path }) => path.startsWith(prefix))
  return { rows: wanted.sort((left, right) => compareCodePoints(left.path, right.path)), isCut }
}
