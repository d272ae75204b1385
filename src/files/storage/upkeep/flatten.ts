/** Stores each file with layers as one content, before a downgrade to a release that cannot read layers. */
import { Scanner } from '../../../core/store/scanner.ts'
import { referenceKey } from '../../../core/contents/interface.ts'
import { objectIn } from '../../../core/naming/file-objects.ts'
import type { BasicFileStore } from '../file-store.ts'
import { contentsOf, decodeRecord, objectOfKey, recordPrefix } from '../rows.ts'
import { Marking, type UpkeepParts } from './marking.ts'

/**
 * Capabilities and paths stay as they are. Files that nothing names are left out, since each replaced version of a log would
 * take its full size. Resolves to the number of files.
 */
export async function flatten(parts: UpkeepParts, store: BasicFileStore): Promise<number> {
  const { member, contents } = parts
  const marking = await Marking.begin(parts, undefined)
  await marking.markNamed().finally(marking.close)
  let count = 0
  for await (const entries of new Scanner(member).pages(recordPrefix))
    for (const entry of entries) {
      const record = decodeRecord(entry)
      const object = objectOfKey(entry.key)
      if (record.layers === undefined || marking.mentionsOf(object) === 0) continue
      // A temporary file holds the bytes until the record does.
      const whole = await store.create(contents.read(record), { copies: record.copies })
      const digest = whole.digest as string
      const unused = contentsOf(record).filter((content) => content.digest !== digest)
      await store.records.change(object, { digest, layers: undefined, sha256: undefined }, [
        contents.referenceOfFile({ digest, sizeBytes: record.sizeBytes }, entry.key),
        ...unused.map((content) => ({ kind: 'delete', key: referenceKey(content.digest, entry.key) }) as const),
      ])
      await store.abandon(objectIn(whole.capability))
      count++
    }
  return count
}
