/**
 * Keeps detached programs working when `cardumen rekey` makes all capabilities invalid. A program's stored input cannot be
 * rewritten. So each capability in it gets a `reissued` row with its replacement (`src/compute/detached/reissued.ts`).
 */
import { recoverWith } from '../../../../base/cardumen-error.ts'
import { Capability } from '../../../../kernel/capabilities/capability.ts'
import { capabilitiesIn } from '../../../../kernel/capabilities/key-change.ts'
import { entriesBelow } from '../../../../kernel/engine-rows.ts'
import type { Engine, Operation } from '../../../../platform/engine.ts'
import { detachedWork } from '../../../../platform/processes.ts'
import { workModuleOf } from '../../../../platform/work-modules.ts'
import { reissuedKeyOf, reissuedPrefix } from '../../../../compute/detached/inspect.ts'
import { foundPages, readableRunsOf } from '../../../../work/runs/client.ts'
import type { ContentReader } from '../../../../core/node/hosts/moving/stored-contents.ts'
import type { ChangingIdentities } from './identities.ts'
import type { ContentReference } from '../../../../core/contents/interface.ts'

export interface Programs {
  /** The keys of their runs. Ended programs are among them, since they can be retried. */
  readonly runs: ReadonlySet<string>
  /** Each under the key of its `reissued` row. */
  readonly capabilities: ReadonlyMap<string, Capability>
}

/** Undefined if this host lacks it. */
export async function largeValueOf(
  { encryption }: Engine,
  reader: ContentReader,
  reference: ContentReference,
): Promise<Uint8Array | undefined> {
  const bytes = await reader.whole(reference).catch(recoverWith(undefined, 'content-missing'))
  return bytes && ((await encryption?.decrypt(bytes)) ?? bytes)
}

export async function findPrograms(
  engine: Engine,
  reader: ContentReader,
  identities: ChangingIdentities,
): Promise<Programs> {
  const runs = new Set<string>()
  const capabilities = new Map<string, Capability>()
  for await (const page of foundPages(engine.runs, { module: workModuleOf(detachedWork) }))
    for (const { key, row } of readableRunsOf(page)) {
      runs.add(key)
      const { input } = row
      const bytes = input instanceof Uint8Array ? input : await largeValueOf(engine, reader, input)
      // A capability as text is one of the program's own arguments or variables, and those are never replaced.
      for (const { capability, isText } of capabilitiesIn(bytes ?? new Uint8Array(0), identities))
        if (!isText) capabilities.set(reissuedKeyOf(capability), capability)
    }
  return { runs, capabilities }
}

/**
 * Adds the missing rows and deletes those that no program needs. A new row has the old capability, which `rekey` then replaces
 * as it does in every row. An existing row has the replacement from an earlier `rekey`, and must not be overwritten.
 */
export async function writesForPrograms(engine: Engine, { capabilities }: Programs): Promise<Operation[]> {
  const stored = new Set((await entriesBelow(engine, reissuedPrefix)).map(({ key }) => key))
  const writes: Operation[] = []
  for (const [key, capability] of capabilities)
    if (!stored.has(key)) writes.push({ kind: 'put', key, value: Capability.toBytes(capability) })
  for (const key of stored) if (!capabilities.has(key)) writes.push({ kind: 'delete', key })
  return writes
}
