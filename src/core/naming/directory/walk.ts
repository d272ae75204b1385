/**
 * Follows a path from the called directory to the one that holds the last name.
 *
 * Each step opens the row's capability as the caller could: it must be a valid capability of this server for this
 * operation and caller, and the rights beyond it are limited by the row's masks. The result includes the conditions
 * under which the rows on the way are unchanged, so that an answer can be checked to be of one moment. A walk ends
 * after as many steps as its path has names, so cycles are harmless.
 */
import type { Condition } from '../../../platform/engine.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Served } from '../../../kernel/serving.ts'
import type { CallContext } from '../../../kernel/service.ts'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { absent, grantedBy, hasColumn, hidden, isOwner, narrowed, needColumn } from './column-access.ts'
import { type HomeView, homeViewBelow, homeViewOf, isOtherHome, otherHomeAbsent, withHomeView } from './home-view.ts'
import { pathComponentsMax } from './interface.ts'
import { nameOf } from './row-names.ts'
import { type DirectoryRow, rowKeyOf } from './rows.ts'
import type { DirectoryStore, Read } from './directory-store.ts'

const rowsRememberedMax = 1_024

/** Where a walk starts: the called directory, and the operation. */
export interface Start {
  readonly operation: string
  readonly context: CallContext
}

/** The directory that holds the last name of a path, and what the caller may do there. */
export interface RowLocation {
  readonly kind: 'at'
  readonly directory: number
  readonly rights: number
  readonly view: HomeView
  readonly name: string
  /** Conditions that the rows on the way are unchanged. */
  readonly conditions: readonly Condition[]
}

/** This server cannot follow the path further: the caller continues with the capability and the last `left` names. */
export interface Onward {
  readonly kind: 'on'
  readonly capability: Capability
  readonly left: number
}

/** A refusal that only holds while the rows read on the way are unchanged. */
export class RefusedOnTheWay extends Error {
  readonly refusal: CardumenError
  readonly conditions: readonly Condition[]

  constructor(refusal: CardumenError, conditions: readonly Condition[]) {
    super(refusal.message)
    this.refusal = refusal
    this.conditions = conditions
  }
}

export class Walks {
  readonly #store: DirectoryStore
  readonly #opens: Served['opens']
  /** The rows that walks have led through, as they were last read. */
  readonly #passed = new BoundedMap<string, Read<DirectoryRow>>(rowsRememberedMax)

  constructor(store: DirectoryStore, opens: Served['opens']) {
    this.#store = store
    this.#opens = opens
  }

  /** @throws CardumenError `name-invalid`; RefusedOnTheWay */
  async walk({ operation, context }: Start, path: readonly string[]): Promise<RowLocation | Onward> {
    const names = path.map(nameOf)
    const last = names.at(-1)
    if (last === undefined || names.length > pathComponentsMax)
      throw new CardumenError('name-invalid', `A path to a row must have 1 to ${pathComponentsMax} names.`)
    let { object: directory, rights } = context
    let view = homeViewOf(context.capability)
    const conditions: Condition[] = []
    for (const [at, name] of names.slice(0, -1).entries()) {
      if (isOtherHome(view, name)) throw new RefusedOnTheWay(otherHomeAbsent(), conditions)
      const step = await this.#step(directory, rights, name, conditions)
      const use = { operation, caller: context.caller }
      const opened = this.#openAny(step.capabilities, use)
      view = homeViewBelow(view, name)
      if (opened === undefined)
        return { kind: 'on', capability: withHomeView(step.first, view), left: names.length - at - 1 }
      view = [...view, ...opened.view]
      directory = opened.object
      rights = (opened.rights & step.granted) >>> 0
    }
    return { kind: 'at', directory, rights, view, name: last, conditions }
  }

  /**
   * Walks without a read, so the location counts only if its conditions still hold. Undefined unless the remembered rows
   * lead the caller all the way.
   * @throws CardumenError `name-invalid`
   */
  recall({ operation, context }: Start, path: readonly string[]): RowLocation | undefined {
    const names = path.map(nameOf)
    const last = names.pop()
    if (last === undefined || path.length > pathComponentsMax) return undefined
    let { object: directory, rights } = context
    let view = homeViewOf(context.capability)
    const conditions: Condition[] = []
    const use = { operation, caller: context.caller }
    for (const name of names) {
      const row = this.#passed.get(rowKeyOf(directory, name))
      const opened = this.#openAny(row?.value?.capabilities ?? [], use)
      if (row?.value === undefined || opened === undefined || isOtherHome(view, name)) return undefined
      view = [...homeViewBelow(view, name), ...opened.view]
      conditions.push(row.condition)
      directory = opened.object
      rights = (opened.rights & grantedBy(row.value.masks, rights)) >>> 0
    }
    // Rights without a column are granted nothing by any later row.
    return hasColumn(rights) ? { kind: 'at', directory, rights, view, name: last, conditions } : undefined
  }

  #openAny(capabilities: readonly Capability[], use: Parameters<Served['opens']>[1]): Opened | undefined {
    for (const capability of capabilities) {
      const grant = this.#opens(capability, use)
      if (grant !== undefined) return { object: grant.object, rights: grant.rights, view: homeViewOf(capability) }
    }
    return undefined
  }

  async #step(directory: number, held: number, name: string, conditions: Condition[]): Promise<Step> {
    return refusedWith(conditions, async () => {
      needColumn(held)
      const read = await this.#store.row(directory, name)
      const { value: row, condition } = read
      if (this.#store.isRemote) this.#passed.set(read.key, read)
      conditions.push(condition)
      const granted = row === undefined ? 0 : grantedBy(row.masks, held)
      const [first] = row?.capabilities ?? []
      if (row === undefined || first === undefined || granted === 0) {
        // Also read for a hidden row, so that timing does not tell it from an absent one.
        await this.#store.knownHead(directory)
        throw row !== undefined && isOwner(held) ? hidden() : absent()
      }
      return { capabilities: row.capabilities, granted, first: narrowed(first, granted) }
    })
  }
}

interface Opened {
  readonly object: number
  readonly rights: number
  readonly view: HomeView
}

interface Step {
  readonly capabilities: readonly Capability[]
  readonly granted: number
  readonly first: Capability
}

/** Runs part of a walk. Its refusals only hold as long as `conditions` do. */
export async function refusedWith<Result>(
  conditions: readonly Condition[],
  run: () => Promise<Result>,
): Promise<Result> {
  try {
    return await run()
  } catch (error) {
    if (error instanceof CardumenError && refusals.has(error.code)) throw new RefusedOnTheWay(error, [...conditions])
    throw error
  }
}

const refusals: ReadonlySet<string> = new Set([
  'access-refused',
  'name-unknown',
  'object-unknown',
  'right-missing',
  'name-exists',
  'name-clash',
  'directory-full',
  'directory-not-empty',
])
