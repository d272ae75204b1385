/**
 * Finds the stored capabilities that a change of keys does not reissue: those in the values of programs. A run compares
 * its arguments and replays its journal, and a large value is named by its hash, so none of them can be rewritten.
 * Only detached programs get theirs exchanged (`program-capabilities.ts`).
 */
import { toUtf8 } from '../../../../base/text.ts'
import { Capability } from '../../../../kernel/capabilities/capability.ts'
import { identityPrefix } from '../../../../kernel/capabilities/identity.ts'
import { capabilitiesIn, capabilityNeedles } from '../../../../kernel/capabilities/key-change.ts'
import { hostClock } from '../../../../os/host-clock.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { keyedRunsPrefix } from '../../../../run-store/keyed-runs/run-key-layout.ts'
import { runMentionsKey } from '../../../../platform/run-mentions.ts'
import { parseRowName, type RunState } from '../../../../platform/run-store.ts'
import { holderExists } from '../../../../core/contents/client.ts'
import { decodeReference, referencePrefix } from '../../../../core/contents/interface.ts'
import { reissuedKeyOf } from '../../../../compute/detached/inspect.ts'
import { objectHolding } from '../../../../work/objects/inspect.ts'
import { isOpenToken } from '../../../../work/runs/client.ts'
import { rootKey } from '../../../../core/naming/directory/client.ts'
import { recordPrefix } from '../../../../core/naming/file-objects.ts'
import { Scanner } from '../../../../core/store/scanner.ts'
import type { ContentReader } from '../../../../core/node/hosts/moving/stored-contents.ts'
import type { ChangingIdentities } from './identities.ts'
import { findPrograms, largeValueOf, type Programs } from './program-capabilities.ts'
import { stagedPages } from '../../../../core/store/staged-rows.ts'
import { encryptedPrefixes } from '../../../../platform/encryption.ts'
import type { Row } from '../../../../core/store/row-formats.ts'

/** A stopped run still takes messages. */
const endedStates: readonly RunState[] = ['done', 'failed', 'cancelled']

export interface Holders {
  /** The keys of the runs that hold a valid capability. */
  readonly runs: readonly string[]
  /** The paths of such durable objects. */
  readonly objects: readonly string[]
  /** The keys of other such rows: schedules, messages, tuples. */
  readonly rows: readonly string[]
  /** The keys of the rows whose large values are not on this host, and were not searched. */
  readonly unsearched: readonly string[]
  /** The keys of the runs that have an unused token, and could still take its answer. No key protects those, so they stay valid. */
  readonly runsWithTokens: readonly string[]
}

/** @param skipped - the prefixes of rows that are reissued or deleted. */
export async function findHolders(
  engine: Engine,
  reader: ContentReader,
  identities: ChangingIdentities,
  skipped: readonly string[],
): Promise<Holders> {
  const scanner = new Scanner({ engine, clock: hostClock })
  const programs = await findPrograms(engine, reader, identities)
  /** @param run - the run that has the values, if any. */
  const holds = (run: string | undefined, ...values: readonly Uint8Array[]): boolean => {
    const exchanged = run !== undefined && programs.runs.has(run) ? programs.capabilities : undefined
    return values.some((each) => hasValid(each, identities, exchanged))
  }
  const [runs, objects, rows] = [new Set<string>(), new Set<string>(), new Set<string>()]
  const addRow = async (key: string): Promise<void> => {
    const run = parseRowName(key)?.key
    const path = await objectHolding(engine, key)
    if (run !== undefined) runs.add(run)
    else if (path !== undefined) objects.add(path)
    else rows.add(key)
  }

  const own = [...skipped, identityPrefix, referencePrefix, recordPrefix, runMentionsKey, keyedRunsPrefix]
  const search = async ({ key, value }: Row): Promise<void> => {
    if (key !== rootKey && !own.some((prefix) => key.startsWith(prefix)) && holds(undefined, value, toUtf8(key)))
      await addRow(key)
  }
  for await (const row of scanner.keysWith(capabilityNeedles, own)) await search(row)
  // The database cannot search these.
  for (const prefix of engine.encryption === undefined ? [] : encryptedPrefixes)
    for await (const entries of scanner.pages(prefix)) for (const entry of entries) await search(entry)
  for await (const staged of stagedPages(engine.staging))
    for (const { partition, value } of staged) if (holds(undefined, value)) rows.add(`staged/${partition}`)

  const withTokens = new Set<string>()
  for await (const part of scanner.runParts()) {
    if (holds(part.key, part.value, toUtf8(part.name))) runs.add(part.key)
    if (isOpenToken(part.key, part)) withTokens.add(part.key)
  }
  for await (const { key, facts, input, details } of scanner.runs()) {
    if (holds(key, input, details, toUtf8([key, facts.group, ...(facts.tags ?? [])].join(' ')))) runs.add(key)
    if (endedStates.includes(facts.state)) withTokens.delete(key)
  }

  const unsearched = new Set<string>()
  for await (const entries of scanner.pages(referencePrefix))
    for (const referenceRow of entries.map(decodeReference)) {
      if (referenceRow?.isStored !== true || referenceRow.holder.startsWith(recordPrefix)) continue
      if (!(await holderExists(engine, referenceRow.holder))) continue
      const bytes = await largeValueOf(engine, reader, referenceRow)
      if (bytes === undefined) unsearched.add(referenceRow.holder)
      else if (holds(parseRowName(referenceRow.holder)?.key, bytes)) await addRow(referenceRow.holder)
    }
  const sorted = (names: Set<string>): string[] => [...names].sort()
  return {
    runs: sorted(runs),
    objects: sorted(objects),
    rows: sorted(rows),
    unsearched: sorted(unsearched),
    runsWithTokens: sorted(withTokens),
  }
}

function hasValid(bytes: Uint8Array, identities: ChangingIdentities, exchanged?: Programs['capabilities']): boolean {
  for (const { capability, isText } of capabilitiesIn(bytes, identities)) {
    if (!isText && exchanged?.has(reissuedKeyOf(capability)) === true) continue
    if (identities.get(Capability.portOf(capability))?.change.reissue(capability, Date.now())?.isValid === true)
      return true
  }
  return false
}
