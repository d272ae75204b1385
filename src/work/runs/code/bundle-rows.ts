/**
 * Stores copies of old code for the runs that still need it. A run can be *pinned* to the version of the module that
 * began it (`pins.ts`). So that it can continue after a deployment has replaced those files, the version is kept as a
 * *bundle*, a compressed archive. This file writes, reads and removes bundles, and `pinned-bundles.ts` decides when.
 *
 * Bundles are kept in the engine and not in the file store, because a deployment of containers may discard every disk
 * that a member has had.
 *
 *     durable/bundle/"MODULE"/"VERSION"/          says what is stored; its revision fences the writes of the parts
 *     durable/bundle-part/"MODULE"/"VERSION"/N    the compressed archive
 *     durable/bundle-use/"MODULE"/"VERSION"/      empty; written with each new pin, which fails a removal that has missed it
 */
import { concatBytes } from '../../../base/bytes.ts'
import { chunksOf } from '../../../base/chunks.ts'
import type { Address, Revision } from '../../../base/identifiers.ts'
import { attempt } from '../../../base/thrown.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import type { Engine, Entry, Operation } from '../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import type { RunChange } from '../state/run-transactions.ts'
import { missingRow, scoped } from '../state/rows.ts'

/** Members follow the bundles once this is marked as in use. */
export const bundlesFeature = 'pinned-bundles'
export const bundlePrefix = 'durable/bundle/'
/** After compression. Each release with pinned runs takes this much of the engine at most. */
export const storedBundleBytesMax = 16 * 1_048_576
const usePrefix = 'durable/bundle-use/'
const partBytesMax = 65_536
const partsPerCommit = 4

export interface ModuleVersion {
  readonly module: string
  readonly version: string
}

/** Stored: fields may be added, never renamed. */
export interface BundleRow extends ModuleVersion {
  readonly state: 'storing' | 'stored' | 'removing'
  /** The SHA-256 of the archive before compression. */
  readonly digest: string
  readonly parts: number
  readonly writer: Address
  /** Undefined if the system runs on one machine. */
  readonly host: string | undefined
}

export type StoredBundle = BundleRow & { readonly revision: Revision }

function keyIn(table: string, { module, version }: ModuleVersion): string {
  return scoped(scoped(table, module), version)
}

export function bundleKeyOf(of: ModuleVersion): string {
  return keyIn(bundlePrefix, of)
}

function partKeysOf(row: BundleRow): string[] {
  return Array.from({ length: row.parts }, (_, index) => keyIn('durable/bundle-part/', row) + String(index))
}

/** Undefined for a row that is damaged or in a later format. */
export function bundleOf(entry: Pick<Entry, 'key' | 'value' | 'revision'>): StoredBundle | undefined {
  const row = attempt(() => decodeRow(entry) as BundleRow | undefined)
  const isValid = typeof row?.module === 'string' && Number.isInteger(row.parts) && bundleKeyOf(row) === entry.key
  return isValid ? { ...row, revision: entry.revision } : undefined
}

/** Goes with the write of a new pin. It fails if the bundle is being removed. */
export function useOf(bundle: StoredBundle): RunChange {
  const key = keyIn(usePrefix, bundle)
  return { conditions: [asRead(bundleKeyOf(bundle), bundle)], then: [{ kind: 'put', key, value: new Uint8Array(0) }] }
}

/**
 * Does nothing more once another member has taken the row.
 * @param unreadable - the row that is there now, if any.
 */
export async function storeBundle(
  engine: Engine,
  described: Omit<BundleRow, 'state' | 'parts'>,
  bytes: Uint8Array,
  unreadable: Entry | undefined,
): Promise<void> {
  const key = bundleKeyOf(described)
  const row: BundleRow = { ...described, state: 'storing', parts: Math.ceil(bytes.length / partBytesMax) }
  const { succeeded, revision } = await engine.transact({
    conditions: [asRead(key, unreadable)],
    then: [{ kind: 'put', key, value: encodeRow(row) }, inUseMark(bundlesFeature)],
  })
  const partAt = (index: number): Uint8Array => bytes.subarray(index * partBytesMax, (index + 1) * partBytesMax)
  const writes = partKeysOf(row).map((part, index): Operation => ({ kind: 'put', key: part, value: partAt(index) }))
  writes.push({ kind: 'put', key, value: encodeRow({ ...row, state: 'stored' }) })
  if (succeeded) await commitInTurn(engine, { ...row, revision }, writes)
}

/** @throws CardumenError `state-damaged`, and what the engine throws. */
export async function loadBundle(engine: Engine, row: BundleRow): Promise<Uint8Array> {
  const parts: Uint8Array[] = []
  for (const key of partKeysOf(row)) {
    const entry = await engine.get(key)
    if (entry === undefined) throw missingRow(key)
    parts.push(entry.value)
  }
  return concatBytes(parts)
}

/** Removes a bundle unless a run is pinned to it. One that is not whole is removed in any case. */
export async function removeBundle(engine: Engine, bundle: StoredBundle): Promise<void> {
  const [key, useKey] = [bundleKeyOf(bundle), keyIn(usePrefix, bundle)]
  const use = await engine.get(useKey)
  if (bundle.state === 'stored' && (await hasPins(engine, bundle))) return
  const { succeeded, revision } = await engine.transact({
    conditions: [asRead(key, bundle), asRead(useKey, use)],
    then: [{ kind: 'put', key, value: encodeRow({ ...bundle, state: 'removing' }) }],
  })
  const deletions = [...partKeysOf(bundle), useKey, key].map((each): Operation => ({ kind: 'delete', key: each }))
  if (succeeded) await commitInTurn(engine, { ...bundle, revision }, deletions)
}

async function commitInTurn(engine: Engine, fence: StoredBundle, writes: Operation[]): Promise<void> {
  for (const then of chunksOf(writes, partsPerCommit))
    if (!(await engine.transact({ conditions: [asRead(bundleKeyOf(fence), fence)], then })).succeeded) return
}

async function hasPins(engine: Engine, { module, version }: ModuleVersion): Promise<boolean> {
  return (await engine.runs.count({ module, pin: version }, ['module'], 1)).length > 0
}
