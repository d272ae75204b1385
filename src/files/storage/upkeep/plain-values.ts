/** Notes the large values that mention no file or directory. A digest always has the same bytes, so each is read once. */
import { entriesAt } from '../../../kernel/engine-rows.ts'
import type { Engine, Operation } from '../../../platform/engine.ts'
import type { Scanner } from '../../../core/store/scanner.ts'
import { referencePrefix } from '../../../core/contents/interface.ts'
import { ObjectMarks } from './object-marks.ts'
import { upkeepPrefix } from './rows.ts'

export const plainPrefix = `${upkeepPrefix}plain/`

export async function notePlain(engine: Engine, referenceKey: string): Promise<void> {
  await engine.put(noteKeyOf(referenceKey), new Uint8Array(0))
}

export async function withoutPlain(engine: Engine, referenceKeys: readonly string[]): Promise<string[]> {
  const noted = new Set((await entriesAt(engine, [...new Set(referenceKeys.map(noteKeyOf))])).map(({ key }) => key))
  return referenceKeys.filter((key) => !noted.has(noteKeyOf(key)))
}

/** Deletes the notes of values that are gone. A note that is deleted wrongly costs only one more read. */
export async function forgetUnreferenced(engine: Engine, scanner: Scanner): Promise<void> {
  let referenced: ObjectMarks | undefined
  for await (const notes of scanner.pages(plainPrefix)) {
    if (notes.length === 0) return
    referenced ??= await referencedDigests(scanner)
    const then: Operation[] = []
    for (const { key } of notes) if (referenced.get(numberOf(key)) === 0) then.push({ kind: 'delete', key })
    if (then.length > 0) await engine.transact({ then })
  }
}

async function referencedDigests(scanner: Scanner): Promise<ObjectMarks> {
  const referenced = new ObjectMarks()
  for await (const referenceRows of scanner.pages(referencePrefix))
    for (const { key } of referenceRows) referenced.set(numberOf(noteKeyOf(key)), 1)
  return referenced
}

function noteKeyOf(referenceKey: string): string {
  return plainPrefix + referenceKey.slice(referencePrefix.length, referenceKey.indexOf('/', referencePrefix.length))
}

/** The first 52 bits of the digest. */
function numberOf(noteKey: string): number {
  return Number.parseInt(noteKey.slice(plainPrefix.length, plainPrefix.length + 13), 16)
}
