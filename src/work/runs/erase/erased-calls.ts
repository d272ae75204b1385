/**
 * Removes the staged and the refused calls of an erasure: the starts that have its tag, and the messages and untagged starts
 * for the keys of its runs.
 */
import { concatBytes } from '../../../base/bytes.ts'
import { recoverWith } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { decode } from '../../../base/codec/codec.ts'
import { fromUtf8Lenient } from '../../../base/text.ts'
import { attempt } from '../../../base/thrown.ts'
import type { Engine } from '../../../platform/engine.ts'
import { keyOfText } from '../../model/run-keys.ts'
import type { StagedRow, Staging } from '../../../platform/staging.ts'
import { workModuleOf } from '../../../platform/work-modules.ts'
import { carriedStaging } from '../../../core/store/carried-staging.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import {
  dropStaged,
  refusedPrefix,
  type RefusedWrite,
  refusedWrites,
  stagedPages,
  type StagedWrite,
  writeOf,
} from '../../../core/store/staged-rows.ts'
import { ownerOf, type StoredValue } from '../../../core/contents/interface.ts'
import type { SendCall, StartCall } from '../start/sql-calls.ts'
import type { StagedMessage, StagedStart } from '../start/staged-runs.ts'
import { isBeingCancelled } from '../state/cancelling.ts'
import { hasEnded, readRun, unlessUnreadable } from '../state/rows.ts'
import { ownerOfRun } from './erasure-notes.ts'
import type { ErasureScope } from './erasure-scope.ts'

/** A message has no tags, and a start from SQL may have no key. */
interface Subject {
  readonly key: string | undefined
  readonly tags: readonly string[]
  readonly isStart: boolean
}

const unrelated: Subject = { key: undefined, tags: [], isStart: false }
const rowsPerDrop = 1_024
const empty = new Uint8Array(0)

/** @param owners - those of the runs that are gone. It adds those of the calls that it removes. */
export async function eraseCalls(scope: ErasureScope, owners: Set<string>, guard: WriteGuard): Promise<void> {
  const { engine } = scope.parts.member
  if (engine.staging !== undefined) await eraseStaged(scope, engine.staging, owners, guard)
  await eraseStaged(scope, carriedStaging(engine), owners, guard)
  for await (const refused of refusedWrites(engine)) {
    scope.onPiece(guard)
    const key = refusedPrefix + refused.id
    const subject = await subjectOf(scope, await writeOfRefused(scope, refused), refused.id)
    if (!(await isErased(scope, subject, owners))) continue
    await addOwners(scope, owners, [ownerOf(key), ...(await freeOwnersOf(engine, subject))])
    await scope.notes.addValues(piecesOf(refused).flatMap((piece) => (piece instanceof Uint8Array ? [] : piece.digest)))
    if ((await engine.delete(key)) !== undefined) scope.callCount++
  }
}

async function eraseStaged(
  scope: ErasureScope,
  staging: Staging,
  owners: Set<string>,
  guard: WriteGuard,
): Promise<void> {
  const { engine, clock } = scope.parts.member
  const erased: StagedRow[] = []
  /** The keys that erased starts would have got. The messages that follow are for their runs, and not for the present ones. */
  const claimed = new Set<string>()
  for await (const rows of stagedPages(staging)) {
    const gone: string[] = []
    for (const row of rows) {
      scope.onPiece(guard)
      const subject = await subjectOf(scope, writeOf(row), row.id)
      const { key, isStart } = subject
      if (key !== undefined && isStart) claimed.delete(key)
      const follows = key !== undefined && claimed.has(key)
      if (!follows && !(await isErased(scope, subject, owners))) continue
      erased.push({ id: row.id, partition: '', value: empty })
      if (key === undefined || !isStart) continue
      const run = await readRun(engine, key).catch(unlessUnreadable)
      if (run === undefined || hasEnded(run.row.state) || (await isBeingCancelled(engine, run, clock.wallMs())))
        claimed.add(key)
      gone.push(...(await freeOwnersOf(engine, subject)))
    }
    await addOwners(scope, owners, gone)
  }
  // The last goes first, since a message would take effect once the start before it is gone.
  for (const rows of chunksOf(erased.reverse(), rowsPerDrop)) {
    scope.onPiece(guard)
    await dropStaged(engine, staging, rows)
    scope.callCount += rows.length
  }
}

async function isErased({ tag, parts }: ErasureScope, subject: Subject, owners: ReadonlySet<string>): Promise<boolean> {
  const { key, tags } = subject
  if (tags.length > 0) return tags.includes(tag)
  return (
    key !== undefined && owners.has(ownerOfRun(key)) && (await freeOwnersOf(parts.member.engine, subject)).length > 0
  )
}

/** The owner of the call's key, unless a run has that key. Such a run may be another's. */
async function freeOwnersOf(engine: Engine, { key }: Subject): Promise<string[]> {
  return key !== undefined && (await engine.runs.read([key])).length === 0 ? [ownerOfRun(key)] : []
}

async function addOwners({ notes }: ErasureScope, owners: Set<string>, gone: readonly string[]): Promise<void> {
  await notes.addGone(gone)
  for (const owner of gone) owners.add(owner)
}

function piecesOf({ kept = [] }: RefusedWrite): readonly StoredValue[] {
  return kept as readonly StoredValue[]
}

/** Of a call from TypeScript, an older row has neither the key nor the tags. */
async function writeOfRefused(
  { parts: { contents } }: ErasureScope,
  refused: RefusedWrite & { readonly id: string },
): Promise<StagedWrite | undefined> {
  const { id, kind = '', subject, kept, bytes = empty } = refused
  if (kept === undefined) return { kind: kind.endsWith('-json') ? kind : '', subject, bytes }
  const pieces = await Promise.all(piecesOf(refused).map((piece) => contents.load(piece))).catch(
    recoverWith(undefined, 'content-missing'),
  )
  return pieces && writeOf({ id: refusedPrefix + id, value: concatBytes(pieces) })
}

/** A call that cannot be read is named as left. */
async function subjectOf(scope: ErasureScope, write: StagedWrite | undefined, id: string): Promise<Subject> {
  if (write === undefined || write.kind === 'damaged' || write.kind === 'newer') {
    const message = 'This staged or refused call cannot be read, and may have the tag. "cardumen work staged" lists it.'
    scope.leave({ kind: 'unreadable', name: id, message })
    return unrelated
  }
  switch (write.kind) {
    case 'start': {
      const { claim, template, bytes } = write as StagedStart
      const { module, functionName, given, tags = [] } = template
      if (given === undefined) return { key: claim.key, tags, isStart: true }
      const args = async (): Promise<unknown> => attempt(() => decode(bytes))
      const call = { module, functionName, tags: given.includes('tags') ? tags : undefined, args }
      return { key: claim.key, tags: (await scope.declaredFor(call)).tags, isStart: true }
    }
    case 'start-json': {
      const call = callIn(write) as Partial<StartCall>
      const { key, tags } = call.options ?? {}
      const module = attempt(() => workModuleOf(call.work as string)) ?? ''
      const args = async (): Promise<unknown> => call.arguments
      const declared = await scope.declaredFor({ module, functionName: call.function ?? '', tags, args })
      return { key: storedKeyOf(key ?? declared.key), tags: declared.tags, isStart: true }
    }
    case 'send':
    case 'send-after-sql':
      return { ...unrelated, key: (write as StagedMessage).run }
    case 'send-json':
      return { ...unrelated, key: storedKeyOf((callIn(write) as Partial<SendCall>).key) }
    default:
      return unrelated
  }
}

function storedKeyOf(text: string | undefined): string | undefined {
  return text === undefined ? undefined : attempt(() => keyOfText(text))
}

function callIn({ bytes }: StagedWrite): object {
  return attempt(() => JSON.parse(fromUtf8Lenient(bytes)) as object) ?? {}
}
