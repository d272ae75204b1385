/**
 * Removes the holds whose holder is gone, and the files of this host that have no hold.
 *
 * Any number of members may do this at once, and each may be stopped anywhere, for any time. A writer commits its hold
 * before it writes the file. A collector first gives the file a name that is never used again, and only then asks the
 * engine. So if it finds no hold, every later writer's file has another name than the one that it removes.
 */
import { incarnationOf } from '../../base/identifiers.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import {
  type ContentFiles,
  digestInName,
  isSetAside,
  readVerified,
  setAsideName,
} from '../../platform/content-files.ts'
import type { Entry } from '../../platform/engine.ts'
import { decodeHold, type Hold, holdKey, holdPrefix } from './interface.ts'

/** Time for a writer to create the holder. Safety does not depend on it: see `heldConditions`. */
export const graceMs = 600_000

type Collector = Pick<Member, 'engine' | 'clock' | 'address'>

/**
 * @param pass - differs between the calls of one member.
 * @returns the digests of the files that stay.
 */
export async function collect(member: Collector, files: ContentFiles, pass: number): Promise<string[]> {
  const held = new Set<string>()
  for await (const { entries } of pagesOf(member.engine, holdPrefix))
    for (const hold of await Promise.all(entries.map((entry) => unlessAbandoned(member, entry))))
      if (hold !== undefined) held.add(hold.digest)
  const kept: string[] = []
  for (const name of await files.list()) {
    const digest = digestInName(name)
    if (digest === undefined) continue
    if (held.has(name)) {
      kept.push(name)
      continue
    }
    const unique = name === digest ? setAsideName(digest, `${incarnationOf(member.address)}-${pass}`) : name
    if (unique !== name) await files.rename(name, unique)
    const holds = await member.engine.list(holdKey(digest, ''), { entriesMax: 1 })
    if (holds.entries.length === 0) await files.remove(unique)
    else if (isSetAside(unique) && (await readVerified(files, unique)) !== undefined) await files.rename(unique, digest)
  }
  return kept
}

async function unlessAbandoned({ engine, clock }: Collector, entry: Entry): Promise<Hold | undefined> {
  const { key, revision } = entry
  const hold = decodeHold(entry)
  if (hold === undefined || Math.abs(clock.wallMs() - hold.atMs) < graceMs) return hold
  const { succeeded } = await engine.transact({
    conditions: [
      { kind: 'absent', key: hold.holder },
      { kind: 'revision', key, equals: revision },
    ],
    then: [{ kind: 'delete', key }],
  })
  return succeeded ? undefined : hold
}
