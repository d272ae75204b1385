/**
 * Chooses the root of a process that works for a person (`home-view.ts`).
 *
 * Only a system with homes has such roots: a pool that machines have joined, or one with shared homes by `--multi-user`.
 * The row `homes` tells every account where a pool keeps them.
 */
import { fromUtf8, toUtf8 } from '../../../base/text.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Member } from '../../../kernel/member.ts'
import { folderNameOf } from '../../../os/user-name.ts'
import type { Engine } from '../../../platform/engine.ts'
import { rowPathOf } from '../../../files/storage/inspect.ts'
import { isPersonsRoot, namesIn, readRoot, withHomeView } from '../../../core/naming/directory/client.ts'
import { type CapabilitySet, rootName } from '../../../core/naming/environment.ts'
import { defaultHomesPath, homesOf, isJoined } from '../../../core/node/local/host-settings.ts'
import { isHostFolder } from '../../../core/node/local/state-folder.ts'
import type { Viewer } from './join-options.ts'

const homesKey = 'homes'

/** @param given - undefined for a process that the system has not started. */
export async function capabilitiesFor(
  member: Member,
  stateFolder: string,
  viewer: Viewer | undefined,
  given: CapabilitySet | undefined,
): Promise<CapabilitySet | undefined> {
  const held = given?.[rootName]
  if (given === undefined ? typeof viewer !== 'object' : held === undefined || !isPersonsRoot(held)) return given
  const whole = await readRoot(member)
  const [earlier, current] = [held ?? whole, whole].map((each) => Capability.partsOf(each))
  // A shell passes its person's root to all that it starts, also to a program that joins another system.
  const isOfThisSystem = earlier?.port === current?.port
  // A revoked root stays revoked.
  const isRevoked = earlier?.generation !== current?.generation || earlier?.keyId !== current?.keyId
  if (isOfThisSystem && (viewer === undefined || isRevoked)) return given
  const homes = typeof viewer === 'object' ? await homesPathOf(member.engine, stateFolder) : undefined
  if (typeof viewer !== 'object' || homes === undefined) return { ...given, [rootName]: whole }
  const home = `${homes}/${folderNameOf(viewer.person)}`
  return { ...given, [rootName]: withHomeView(whole, [namesIn(rowPathOf(home))]) }
}

/** Tells all accounts of a pool where this host keeps the homes. A host without `--multi-user` follows the others. */
export async function publishHomes(engine: Engine, stateFolder: string): Promise<void> {
  const chosen = homesOf(stateFolder)?.sharedPath
  if (chosen === undefined ? !isJoined(stateFolder) : !isHostFolder(stateFolder)) return
  const stored = await storedPathOf(engine)
  if (stored !== undefined && (chosen ?? stored) === stored) return
  await engine.transact({
    conditions: chosen === undefined ? [{ kind: 'absent', key: homesKey }] : [],
    then: [{ kind: 'put', key: homesKey, value: toUtf8(chosen ?? defaultHomesPath) }],
  })
}

async function homesPathOf(engine: Engine, stateFolder: string): Promise<string | undefined> {
  const chosen = homesOf(stateFolder)?.sharedPath
  if (chosen !== undefined || !isHostFolder(stateFolder)) return chosen
  return (await storedPathOf(engine)) ?? (isJoined(stateFolder) ? defaultHomesPath : undefined)
}

async function storedPathOf(engine: Engine): Promise<string | undefined> {
  const entry = await engine.get(homesKey)
  return entry && fromUtf8(entry.value)
}
