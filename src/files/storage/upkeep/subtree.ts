/**
 * Reads the files and the removed rows at and below a folder, straight from the engine.
 *
 * No server checks these reads. So the walk enters a folder only through a genuine capability that lets its owner change it.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import type { Grant } from '../../../kernel/capabilities/authority.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Issuer } from '../../../kernel/capabilities/issuer.ts'
import { hasRights, rights } from '../../../kernel/capabilities/rights.ts'
import { entriesAt } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Entry } from '../../../platform/engine.ts'
import { Scanner } from '../../../core/store/scanner.ts'
import {
  decodeRemovedRow,
  decodeRow,
  headKeyOf,
  type HomeView,
  homeViewBelow,
  isOtherHome,
  type RemovedRow,
  removedPrefixOf,
  rowsPrefixOf,
  soleKeyOf,
} from '../../../core/naming/directory/client.ts'
import { directoryIdentity } from '../../../core/naming/directory/interface.ts'
import { mayBeFile, objectIn } from '../../../core/naming/file-objects.ts'
import { filesIdentity } from '../interface.ts'
import { fileNameOf } from '../file-names.ts'
import { contentsOf, decodeRecord, recordKeyOf } from '../rows.ts'
import { ObjectMarks } from './object-marks.ts'
import { readFolderRow } from './rows.ts'

const neededRights = (rights.owner | rights.read | rights.modify) >>> 0

export interface WalkedFolder {
  readonly number: number
  /** Its path. */
  readonly names: readonly string[]
  /** The walk leaves out the homes that this hides. */
  readonly view?: HomeView
  /** When it, or a folder above it, was removed. */
  readonly removedMs?: number | undefined
}

export interface WalkedRow {
  readonly folder: WalkedFolder
  readonly entry: Entry
  /** Undefined for a row that is still in its folder. */
  readonly removed: RemovedRow | undefined
  /** Undefined unless the row leads to a file that exists, with the right to modify it. */
  readonly record: Entry | undefined
}

interface WalkOptions {
  /** True: also enters the folders that may have a name elsewhere. */
  readonly entersShared?: boolean
  readonly signal?: Signal | undefined
}

/** One walk. It enters each folder once. */
export class Subtree {
  /** The paths of the folders that were not entered. */
  readonly skipped: string[] = []
  /** The numbers of the folders whose removed rows were read. */
  readonly withHistoryRead = new Set<number>()
  readonly #member: Member
  readonly #entersShared: boolean
  readonly #scanner: Scanner
  readonly #entered = new Set<number>()
  #issuer: Issuer | undefined
  #files: Issuer | undefined

  constructor(member: Member, { entersShared = false, signal }: WalkOptions = {}) {
    this.#member = member
    this.#entersShared = entersShared
    this.#scanner = new Scanner(member, signal)
  }

  /** Yields pages of rows. The row of a folder comes after everything in it. */
  async *rowsIn(folder: WalkedFolder): AsyncGenerator<readonly WalkedRow[]> {
    if (this.#entered.has(folder.number)) return
    this.#entered.add(folder.number)
    for await (const entries of this.#scanner.pages(rowsPrefixOf(folder.number)))
      yield* this.#follow(folder, entries, false)
    yield* this.removedIn(folder)
  }

  /** Like `rowsIn`, for the removed rows. They include those of the destroyed folders that this one was rebuilt from. */
  async *removedIn(folder: WalkedFolder, rowName?: string): AsyncGenerator<readonly WalkedRow[]> {
    let number: number | undefined = folder.number
    while (number !== undefined) {
      this.withHistoryRead.add(number)
      for await (const entries of this.#scanner.pages(removedPrefixOf(number, rowName)))
        yield* this.#follow(folder, entries, true)
      number = (await readFolderRow(this.#member.engine, 'rebuilt', number))?.from
    }
  }

  /** Finds the records of these removed rows of files. */
  async versionsAmong(folder: number, entries: readonly Entry[]): Promise<WalkedRow[]> {
    return (await Array.fromAsync(this.#follow({ number: folder, names: [] }, entries, true))).flat()
  }

  async isFolder(capability: Capability): Promise<boolean> {
    return Capability.portOf(capability) === (await this.#directories()).port
  }

  /** Whether the holder of this capability may end the history of its folder. */
  async isOwned(capability: Capability): Promise<boolean> {
    if (!(await this.isFolder(capability))) return false
    return await grants((await this.#directories()).verify(capability), neededRights)
  }

  async *#follow(
    folder: WalkedFolder,
    entries: readonly Entry[],
    areRemoved: boolean,
  ): AsyncGenerator<readonly WalkedRow[]> {
    if (entries.length === 0) return
    this.#files ??= await this.#member.issuer(filesIdentity)
    const verifyFile = await this.#files.verifier()
    const { view = [] } = folder
    const rows = []
    for (const entry of entries) {
      const removed = areRemoved ? decodeRemovedRow(entry) : undefined
      const { capabilities, masks } = removed?.row ?? decodeRow(entry)
      const [capability] = capabilities
      const rowName = removed?.name ?? entry.key.slice(rowsPrefixOf(folder.number).length)
      if (capability === undefined || isOtherHome(view, rowName)) continue
      const below = homeViewBelow(view, rowName)
      const isFile = mayBeFile(capability) && (await grants(verifyFile(capability), rights.modify))
      // Other people need the row of a removed folder of homes, to bring theirs back.
      if (below.length === 0)
        rows.push({ entry, removed, recordKey: isFile ? recordKeyOf(objectIn(capability)) : undefined })
      if (!(await this.isFolder(capability))) continue
      const removedMs = removed?.removedMs ?? folder.removedMs
      const inner = {
        number: objectIn(capability),
        names: [...folder.names, fileNameOf(rowName)],
        view: below,
        removedMs,
      }
      if (hasRights(masks[0] ?? 0, neededRights) && (await this.#mayEnter(capability))) yield* this.rowsIn(inner)
      else if (removedMs === undefined) this.skipped.push(`/${inner.names.join('/')}`)
    }
    const recordKeys = new Set(rows.flatMap(({ recordKey }) => recordKey ?? []))
    const records = new Map((await entriesAt(this.#member.engine, [...recordKeys])).map((each) => [each.key, each]))
    yield rows.map(({ entry, removed, recordKey = '' }) => ({ folder, entry, removed, record: records.get(recordKey) }))
  }

  async #mayEnter(capability: Capability): Promise<boolean> {
    if (!(await this.isOwned(capability))) return false
    if (this.#entersShared) return true
    const { engine } = this.#member
    const number = objectIn(capability)
    return (await engine.get(soleKeyOf(number))) !== undefined || (await engine.get(headKeyOf(number))) === undefined
  }

  async #directories(): Promise<Issuer> {
    return (this.#issuer ??= await this.#member.issuer(directoryIdentity))
  }
}

async function grants(verified: Promise<Grant>, needed: number): Promise<boolean> {
  try {
    const grant = await verified
    return hasRights(grant.rights, needed) && grant.operations === undefined
  } catch (error) {
    if (isCardumenError(error) && error.code.startsWith('capability-')) return false
    throw error
  }
}

/** When the row, or a folder above it, was removed. Undefined if it has a path. */
export function removedMsOf({ removed, folder }: WalkedRow): number | undefined {
  return removed?.removedMs ?? folder.removedMs
}

/** Versions and copies share contents, which take their space only once. */
export class CountedContents {
  readonly #counted = new ObjectMarks()

  /** Returns the bytes that this file adds to those before it. */
  add(record: Entry | undefined): number {
    let addedBytes = 0
    for (const { digest, sizeBytes } of record === undefined ? [] : contentsOf(decodeRecord(record))) {
      const first52Bits = Number.parseInt(digest.slice(0, 13), 16)
      if (this.#counted.get(first52Bits) === 0) addedBytes += sizeBytes
      this.#counted.set(first52Bits, 1)
    }
    return addedBytes
  }
}
