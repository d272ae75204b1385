/**
 * How a process that was not started by the system gets the capability of the root directory.
 *
 * Only the key of the directory's identity can make this capability. The engine stores it in the row `root`, so that a
 * starting process reads one row, and needs neither the key nor the revocations. The first process of a new system
 * makes it, before any member serves the directory. Anyone who can open the engine's file can read the row, as
 * `docs/explanation/security.md` says.
 */
import { secretsInClosed, unreadableKeyRow } from '../../../kernel/capabilities/closed-keys.ts'
import type { Entry, Operation } from '../../../platform/engine.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { follow } from '../../../kernel/follow-prefix.ts'
import type { Member } from '../../../kernel/member.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import { retryWhile } from '../../store/retry.ts'
import { type CapabilitySet, capabilitySet, rootName } from '../environment.ts'
import { homeViewOf, withHomeView } from './home-view.ts'
import { directoryIdentity, rootObject } from './interface.ts'

export const rootKey = 'root'
/** Marked as in use once the root has been revoked. Until then, no member watches its row. */
const revokedFeature = 'root-revoked'
const retryDelayMs = 500

/** @throws CardumenError `state-newer`, `state-damaged`, and what the engine throws. */
export async function readRoot(member: Pick<Member, 'engine' | 'keptCapability'>): Promise<Capability> {
  const entry = await member.engine.get(rootKey)
  return entry === undefined ? makeRoot(member) : rootIn(entry.value)
}

/** Whether `cardumen rekey` has ended this capability of a directory, or is about to. */
export async function isOfReplacedKey(engine: Member['engine'], directory: Capability | undefined): Promise<boolean> {
  const value = directory && (await engine.get(rootKey))?.value
  if (directory === undefined || value === undefined) return false
  if (secretsInClosed(value) !== undefined) return true
  const [held, current] = [Capability.partsOf(directory), Capability.partsOf(rootIn(value))]
  return held.port === current.port && held.keyId !== current.keyId
}

/** The object number of a process's root directory. Undefined if it has the system's root, or none. */
export function ownRootOf(root: Capability | undefined): number | undefined {
  const object = root && Capability.partsOf(root).object
  return object === rootObject ? undefined : object
}

/** Whether it is the system's root with all rights, except that it shows only one home. */
export function isPersonsRoot(root: Capability): boolean {
  const { object, caveats } = Capability.partsOf(root)
  return object === rootObject && caveats.length > 0 && caveats.every(({ kind }) => kind === 'home')
}

/** For the directory's server, after all earlier capabilities of the root were revoked. */
export function newRootWrites(root: Capability): Operation[] {
  return [rootWrite(root), inUseMark(revokedFeature)]
}

/** The current root, if it was ever revoked. Otherwise this needs no read. */
export async function readRootIfRevoked(member: Member): Promise<Capability | undefined> {
  return member.isMarked(revokedFeature) ? await readRoot(member) : undefined
}

/** Reports the root after each revocation, until the member ends. It may also report one that has not changed. */
export function followRoot(member: Member, onRoot: (root: Capability) => void): void {
  const onRow = ({ key, value }: Pick<Entry, 'key' | 'value'>): void => {
    const root = key === rootKey ? Capability.fromBytes(value) : undefined
    if (root !== undefined) onRoot(root)
  }
  const start = async (): Promise<void> => {
    await follow(member, rootKey, {
      onListing: (entries) => entries.forEach(onRow),
      onChange: (change) => (change.kind === 'put' ? onRow(change) : undefined),
    })
  }
  const isWanted = (): boolean => member.endError === undefined
  member.onceInUse(revokedFeature, () => void retryWhile(member, 'follow the root', retryDelayMs, isWanted, start))
}

/**
 * Puts the current root in place of an earlier one that had all rights, and keeps its view of the homes.
 * Use it only for what a member has stored or was
 * started with: any member can read the current root, so that gains it nothing.
 */
export function withCurrentRoot(set: CapabilitySet, current: Capability | undefined): CapabilitySet {
  const held = set[rootName]
  if (held === undefined || current === undefined) return set
  const [earlier, later] = [Capability.partsOf(held), Capability.partsOf(current)]
  const isWhole = ({ port, object, caveats, headerRights }: typeof earlier): boolean =>
    port === later.port &&
    object === rootObject &&
    caveats.every(({ kind }) => kind === 'home') &&
    headerRights === later.headerRights
  const isSuperseded = isWhole(earlier) && isWhole(later) && earlier.generation < later.generation
  return isSuperseded ? capabilitySet({ ...set, [rootName]: withHomeView(current, homeViewOf(held)) }) : set
}

export function rootWrite(root: Capability): Operation {
  return { kind: 'put', key: rootKey, value: Capability.toBytes(root) }
}

/** If two processes make the row at once, the first one wins and both use its capability. */
async function makeRoot(member: Pick<Member, 'engine' | 'keptCapability'>): Promise<Capability> {
  const { engine } = member
  const root = await member.keptCapability(directoryIdentity, rootObject)
  const { succeeded, reads } = await engine.transact({
    conditions: [{ kind: 'absent', key: rootKey }],
    then: [rootWrite(root)],
    otherwise: [{ kind: 'get', key: rootKey }],
  })
  return succeeded ? root : rootIn(reads[0]?.value)
}

function rootIn(value: Uint8Array | undefined): Capability {
  const root = value && Capability.fromBytes(value)
  if (root !== undefined) return root
  throw unreadableKeyRow(rootKey, value)
}
