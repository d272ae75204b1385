/**
 * Names and reads the *parts* of a run: the named values that the run store keeps beside its row, and deletes with it.
 * The main ones are the *journal*, the log of steps that a worker replays to continue the run, and the *inbox*, where
 * things sent to the run wait until it takes them.
 *
 *     journal/PAGE      the entries of one commit, written once
 *     journal/bell      the inbox has changed, so the owner must read it before it suspends the run
 *     journal/children  empty; its version changes whenever a child succeeds with open undos, or ends after the run
 *     journal/seal      the run was cancelled with its descendants (`seals.ts`)
 *     journal/withdrawn the job must not begin (`withdrawals.ts`)
 *     inbox/ID          a message, a child's outcome, or a request to cancel
 *
 * `output-rows.ts`, `../wait/run-tokens.ts`, `../wait/inbox-messages.ts`, `fork-notes.ts` and `../undos/shared-steps.ts`
 * have the others. Each part below `journal/` is a list of items with a `kind`.
 */
import { malformed } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import { type PartWrite, rowNameOf, type RunPart } from '../../../platform/run-store.ts'
import { decodeRow, encodeRow, type Row } from '../../../core/store/row-formats.ts'
import {
  cancelItem,
  hasKind,
  type InboxItem,
  isJournalPart,
  missingRow,
  type RunRow,
  type StoredEntry,
  type StoredRun,
  unlessUnreadable,
} from './rows.ts'

const partsPerRead = 256

export const inboxPrefix = 'inbox/'
export const cancelPart = `${inboxPrefix}${cancelItem.id}`
export const bellPart = 'journal/bell'
export const sealPart = 'journal/seal'
export const withdrawalPart = 'journal/withdrawn'
export const childrenPart = 'journal/children'
export const tokenPrefix = 'journal/token-'
export const sentPrefix = 'sent/'

/** The state of a *token*, a secret with which an outside caller answers the run once. */
export interface TokenRow {
  readonly kind: 'open' | 'used'
  readonly runId: string
  /** The digest of the latest answer, until the run has checked one against its schema. */
  readonly unchecked?: string
}

export function tokenWriteOf(id: string, row: TokenRow): PartWrite {
  return { name: tokenPrefix + id, value: encodeRow([row]) }
}

export function pagePartOf(page: number): string {
  return `journal/${String(page).padStart(8, '0')}`
}

/** After `continueAs`, each generation has this empty part, which keeps the large values of its journal alive. */
export function generationPartOf(generation: number): string {
  return `journal/generation-${generation}`
}

/**
 * The name under which a journal's large values are referenced. They are stored separately, and kept while it exists.
 */
export function holderKeyOf(key: string, generation = 0): string {
  return generation === 0 ? rowNameOf(key) : rowNameOf(key, generationPartOf(generation))
}

/** A part under the name that its errors show. */
export function rowOfPart(key: string, { name, value }: Pick<RunPart, 'name' | 'value'>): Row {
  return { key: rowNameOf(key, name), value }
}

export async function readPart(engine: Engine, key: string, name: string): Promise<RunPart | undefined> {
  return (await engine.runs.parts(key, { names: [name] }))[0]
}

export async function partsBelow(engine: Engine, key: string, prefix: string): Promise<RunPart[]> {
  const parts: RunPart[] = []
  for (;;) {
    const page = await engine.runs.parts(key, { prefix, after: parts.at(-1)?.name, partsMax: partsPerRead })
    parts.push(...page)
    if (page.length < partsPerRead) return parts
  }
}

/** @param counter - the part named `sentPrefix`, which a run lacks until its first message. */
export function sentCountIn(key: string, counter: RunPart | undefined): number {
  return counter === undefined ? 0 : (decodeRow(rowOfPart(key, counter)) as { readonly sent: number }).sent
}

export async function isCancelAsked(engine: Engine, key: string): Promise<boolean> {
  return (await readPart(engine, key, cancelPart)) !== undefined
}

export function journalPageOf(row: Row): readonly StoredEntry[] {
  const content = decodeRow(row)
  if (isJournalPart(content)) return content
  throw malformed(row.key)
}

export function inboxItemOf(row: Row): InboxItem {
  const content = decodeRow(row)
  if (hasKind(content)) return content as InboxItem
  throw malformed(row.key)
}

export async function readInbox(engine: Engine, key: string): Promise<readonly InboxItem[]> {
  return inboxAmong(key, await partsBelow(engine, key, inboxPrefix))
}

export function inboxAmong(key: string, parts: readonly RunPart[]): InboxItem[] {
  return parts.filter(({ name }) => name.startsWith(inboxPrefix)).map((part) => inboxItemOf(rowOfPart(key, part)))
}

/**
 * The journal as it was when `row` was written, from a page on.
 * @param known - parts that need not be read.
 */
export async function readJournal(
  engine: Engine,
  key: string,
  row: RunRow,
  fromPage = 0,
  known: readonly RunPart[] = [],
): Promise<readonly StoredEntry[]> {
  if (row.pages === fromPage) return row.tail
  const pages: (readonly StoredEntry[])[] = []
  let next = fromPage
  for (const part of known) {
    if (next === row.pages || part.name !== pagePartOf(next)) continue
    pages.push(journalPageOf(rowOfPart(key, part)))
    next++
  }
  for await (const page of journalParts(engine, key, row, next)) pages.push(page)
  return pages.flat()
}

/** Without the pages, if one of them cannot be read. */
export async function readableJournal(
  engine: Engine,
  { key, row }: Pick<StoredRun, 'key' | 'row'>,
): Promise<RunRow['tail']> {
  return (await readJournal(engine, key, row).catch(unlessUnreadable)) ?? row.tail
}

/** The pages from the number `from`, and then the tail. @throws CardumenError `state-damaged`, `state-newer`. */
export async function* journalParts(
  engine: Engine,
  key: string,
  row: RunRow,
  from = 0,
): AsyncGenerator<readonly StoredEntry[]> {
  for (let page = from; page < row.pages;) {
    const after = page === 0 ? undefined : pagePartOf(page - 1)
    const partsMax = Math.min(partsPerRead, row.pages - page)
    const parts = await engine.runs.parts(key, { prefix: 'journal/', after, partsMax })
    if (parts.length === 0) throw missingRow(rowNameOf(key, pagePartOf(page)))
    for (const part of parts) {
      const wanted = pagePartOf(page++)
      // A replay would repeat the steps of a page that is missing.
      if (part.name !== wanted) throw missingRow(rowNameOf(key, wanted))
      yield journalPageOf(rowOfPart(key, part))
    }
  }
  yield row.tail
}
