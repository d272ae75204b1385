/**
 * Removes the staged and the refused calls of an erasure: the starts that have its tag, and the messages and untagged starts
 * for the keys of its runs.
 */
import { concatBytes } from '../../../../base/bytes.ts'
import { recoverWith } from '../../../../base/cardumen-error.ts'
import { decode } from '../../../../base/codec/codec.ts'
import { fromUtf8Lenient } from '../../../../base/text.ts'
import { attempt } from '../../../../base/thrown.ts'
import { keyOfText } from '../../../../platform/run-keys.ts'
import type { StagedRow } from '../../../../platform/staging.ts'
import { workModuleOf } from '../../../../platform/work-targets.ts'
import { carriedStaging } from '../../../../store/carried-staging.ts'
import type { WriteGuard } from '../../../../store/engine-request.ts'
import {
  dropStaged,
  refusedPrefix,
  type RefusedWrite,
  refusedWrites,
  stagedPages,
  type StagedWrite,
  writeOf,
} from '../../../../store/staged-rows.ts'
import { ownerOf, type StoredValue } from '../../../contents/interface.ts'
import type { SendCall, StartCall } from '../start/sql-calls.ts'
import type { StagedMessage, StagedStart } from '../start/staged-runs.ts'
import { ownerOfRun } from './erasure-notes.ts'
import type { ErasureScope } from './erasure-scope.ts'

/** A message has no tags, and a start from SQL may have no key. */
interface Subject {
  readonly key: string | undefined
  readonly tags: readonly string[]
}

/** @param owners - those of the runs that are gone. It adds those of the calls that it removes. */
export async function eraseCalls(scope: ErasureScope, owners: Set<string>, guard: WriteGuard): Promise<void> {
  const { engine } = scope.parts.member
  /** Resolves to the owners that go with the call, or to undefined if it stays. */
  const ownersOf = async (write: StagedWrite | undefined, id: string): Promise<string[] | undefined> => {
    scope.onPiece(guard)
    if (write === undefined || write.kind === 'damaged' || write.kind === 'newer') {
      const message = `This staged or refused call cannot be read, and may have the tag. "cardumen work staged" lists such calls.`
      scope.leave({ kind: 'unreadable', name: id, message })
      return undefined
    }
    const { key, tags } = await subjectOf(scope, write)
    const hasTag = tags.includes(scope.tag)
    if (!hasTag && (tags.length > 0 || key === undefined || !owners.has(ownerOfRun(key)))) return undefined
    // A run that has the key by now is another's.
    if (key !== undefined && (await engine.runs.read([key])).length === 0) return [ownerOfRun(key)]
    return hasTag ? [] : undefined
  }
  const note = async (gone: readonly string[]): Promise<void> => {
    await scope.notes.addGone(gone)
    for (const owner of gone) owners.add(owner)
  }
  for (const staging of [engine.staging ?? [], carriedStaging(engine)].flat())
    for await (const rows of stagedPages(staging)) {
      const erased: StagedRow[] = []
      for (const row of rows) {
        const gone = await ownersOf(writeOf(row), row.id)
        if (gone === undefined) continue
        await note(gone.filter((owner) => !owners.has(owner)))
        erased.push(row)
      }
      if (erased.length > 0) await dropStaged(engine, staging, erased)
      scope.callCount += erased.length
    }
  for await (const refused of refusedWrites(engine)) {
    const key = refusedPrefix + refused.id
    const gone = await ownersOf(await writeOfRefused(scope, refused), refused.id)
    if (gone === undefined) continue
    await note([...gone, ownerOf(key)])
    await scope.notes.addValues(piecesOf(refused).flatMap((piece) => (piece instanceof Uint8Array ? [] : piece.digest)))
    if ((await engine.delete(key)) !== undefined) scope.callCount++
  }
}

function piecesOf({ kept = [] }: RefusedWrite): readonly StoredValue[] {
  return kept as readonly StoredValue[]
}

/** Of a call from TypeScript, an older row has neither the key nor the tags. */
async function writeOfRefused(
  { parts: { contents } }: ErasureScope,
  refused: RefusedWrite & { readonly id: string },
): Promise<StagedWrite | undefined> {
  const { id, kind = '', subject, kept, bytes = new Uint8Array(0) } = refused
  if (kept === undefined) return { kind: kind.endsWith('-json') ? kind : '', subject, bytes }
  const pieces = await Promise.all(piecesOf(refused).map((piece) => contents.load(piece))).catch(
    recoverWith(undefined, 'content-missing'),
  )
  return pieces && writeOf({ id: refusedPrefix + id, value: concatBytes(pieces) })
}

async function subjectOf(scope: ErasureScope, write: StagedWrite): Promise<Subject> {
  switch (write.kind) {
    case 'start': {
      const { claim, template, bytes } = write as StagedStart
      const { module, functionName, given, tags = [] } = template
      if (given === undefined) return { key: claim.key, tags }
      const args = async (): Promise<unknown> => attempt(() => decode(bytes))
      const call = { module, functionName, tags: given.includes('tags') ? tags : undefined, args }
      return { key: claim.key, tags: await scope.tagsOfCall(call) }
    }
    case 'start-json': {
      const call = callIn(write) as Partial<StartCall>
      const { key, tags } = call.options ?? {}
      const module = attempt(() => workModuleOf(call.work as string)) ?? ''
      const open = { module, functionName: call.function ?? '', tags, args: async () => call.arguments }
      return { key: attempt(() => keyOfText(key as string)), tags: await scope.tagsOfCall(open) }
    }
    case 'send':
    case 'send-after-sql':
      return { key: (write as StagedMessage).run, tags: [] }
    case 'send-json':
      return { key: attempt(() => keyOfText((callIn(write) as SendCall).key)), tags: [] }
    default:
      return { key: undefined, tags: [] }
  }
}

function callIn({ bytes }: StagedWrite): object {
  return attempt(() => JSON.parse(fromUtf8Lenient(bytes)) as object) ?? {}
}
