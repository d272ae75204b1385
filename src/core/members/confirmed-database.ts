/**
 * Whether this database may be a copy of the one that is meant to do the system's work. Only PostgreSQL can tell.
 *
 * The row `database` has the lineage of the confirmed database. A database *is a copy* if it is another cluster or database,
 * or has a new timeline at an address that was never used. A member that finds this does no work until a person confirms the
 * database. It holds only itself, so that one process with a strange address cannot stop the others.
 *
 * A new timeline alone is a failover, and a new address alone may be a pooler, so work goes on. But a snapshot of the server's
 * files can look like those. So the row also names the server's start and the places at which members have found it, and a
 * database with neither *may be a copy*, which members warn of.
 *
 * This says nothing about who may remove the objects in a bucket (`../contents/object-origins.ts`): a copy for staging is
 * meant to work, while its original still needs them.
 */
import { unreadableCodes } from '../../base/temporary-errors.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { follow } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import type { Engine, Entry } from '../../platform/engine.ts'
import { type DatabaseFacts, isAtOneOf, withPlacesOf } from '../../platform/object-store.ts'
import { request } from '../store/engine-request.ts'
import { retryWhile } from '../store/retry.ts'
import { decodeRow, encodeRow } from '../store/row-formats.ts'
import { setHeldInCopy } from './work-pause.ts'

export const confirmedDatabaseKey = 'database'

const addressesMax = 256
const reviewAgainMs = 1_000

/** The latest timeline of the confirmed database, and the addresses at which members have reached it. */
type Lineage = Pick<DatabaseFacts, 'cluster' | 'tables' | 'timeline' | 'addresses'>

interface Confirmed extends Pick<DatabaseFacts, 'start' | 'label'> {
  readonly places: readonly string[]
  /** Unset in older rows. */
  readonly lineage?: Lineage
}

export interface DatabaseStanding {
  /** The address of this database, without a secret. */
  readonly label: string
  /** Set if it may be a copy: the address of the database that was confirmed last. */
  readonly original?: string
  /** It is known to be a copy, and does no work. */
  readonly isCopy: boolean
}

/**
 * Also records a restart, a failover or another address of the confirmed database. The first database that is asked counts as confirmed.
 * @returns undefined for an engine that cannot tell.
 */
export function reviewDatabase(engine: Engine): Promise<DatabaseStanding | undefined> {
  return update(engine, false)
}

/** Makes this database the confirmed one. */
export async function confirmDatabase(engine: Engine): Promise<void> {
  await update(engine, true)
}

export function copyText({ original, isCopy }: DatabaseStanding): string {
  return isCopy
    ? `This database is a copy of ${original}, or was restored from it. It does no work until it is confirmed, since it would repeat the original's jobs and schedules.`
    : `This database may be a copy of ${original}, and would then repeat its jobs and schedules. A failover looks the same, so work continues.`
}

/**
 * Holds the member's work while its database is a copy. Call it before the member has any work.
 *
 * The database is reviewed again after each start of the server. That records a failover at a known address, so that a
 * pooler which is added later is only a new address.
 */
export async function holdWorkInCopy(member: Member): Promise<DatabaseStanding | undefined> {
  const { engine } = member
  if (engine.objectStore?.identity === undefined) return undefined
  let isFollowing = false
  let reviews: Promise<unknown> = Promise.resolve()
  const review = async (): Promise<DatabaseStanding | undefined> => {
    const standing = await reviewDatabase(engine).catch((error: unknown) => {
      if (!isCardumenError(error) || !unreadableCodes.includes(error.code)) throw error
      return member.background.report('review the database', error)
    })
    setHeldInCopy(member, standing?.isCopy === true)
    if (standing?.isCopy === true && !isFollowing) {
      // The watch ends when the engine closes.
      await follow(member, confirmedDatabaseKey, { onListing: reviewLater, onChange: reviewLater })
      isFollowing = true
    }
    return standing
  }
  const reviewLater = (): void => {
    const isWanted = (): boolean => !member.isClosing && member.endError === undefined
    reviews = reviews.then(() => retryWhile(member, 'review the database', reviewAgainMs, isWanted, review))
  }
  engine.onServerStarted?.(reviewLater)
  return await request(member, { subject: 'review the database' }, review)
}

async function update(engine: Engine, confirms: boolean): Promise<DatabaseStanding | undefined> {
  const { objectStore } = engine
  if (objectStore?.identity === undefined) return undefined
  for (;;) {
    const [entry, here] = await Promise.all([engine.get(confirmedDatabaseKey), objectStore.identity()])
    const { start, label } = here
    const row = entry && (decodeRow(entry) as Confirmed)
    const isCopy = row !== undefined && isCopyOf(row, here)
    const mayBeCopy = row !== undefined && (isCopy || !isKnownTo(row, here))
    const standing = { label, isCopy, ...(mayBeCopy && { original: row.label }) }
    if (isCopy && !confirms) return standing
    const lineage = continuedBy(here, isCopy ? undefined : row?.lineage)
    const places = withPlacesOf(mayBeCopy ? [] : (row?.places ?? []), here)
    const keepsPlaces = mayBeCopy ? !confirms : row?.start === start && places === row.places
    if (keepsPlaces && lineage === row?.lineage) return standing
    const next = row !== undefined && keepsPlaces ? { ...row, lineage } : { start, label, places, lineage }
    if (await replace(engine, entry, next)) return standing
  }
}

function isKnownTo({ start, places }: Confirmed, here: DatabaseFacts): boolean {
  return start === here.start || isAtOneOf(places, here)
}

function isCopyOf(row: Confirmed, here: DatabaseFacts): boolean {
  const { lineage } = row
  if (lineage === undefined)
    return !isKnownTo(row, here) && !here.formerIdentities(row.label).some((each) => isAtOneOf(row.places, each))
  const differs = (fact: 'cluster' | 'tables' | 'timeline'): boolean =>
    here[fact] !== undefined && lineage[fact] !== undefined && here[fact] !== lineage[fact]
  const isNewAddress = !here.addresses.some((address) => lineage.addresses.includes(address))
  return differs('cluster') || differs('tables') || (differs('timeline') && isNewAddress)
}

/** Returns `known` itself if nothing is new. It keeps the facts that this role may not see. */
function continuedBy(here: DatabaseFacts, known: Lineage | undefined): Lineage {
  const { tables, cluster = known?.cluster, timeline = known?.timeline } = here
  const added = here.addresses.filter((address) => known?.addresses.includes(address) !== true)
  if (known !== undefined && known.cluster === cluster && known.timeline === timeline && added.length === 0)
    return known
  return { cluster, tables, timeline, addresses: [...(known?.addresses ?? []), ...added].slice(-addressesMax) }
}

async function replace(engine: Engine, entry: Entry | undefined, row: Confirmed): Promise<boolean> {
  const key = confirmedDatabaseKey
  const { succeeded } = await engine.transact({
    conditions: [entry === undefined ? { kind: 'absent', key } : { kind: 'revision', key, equals: entry.revision }],
    then: [{ kind: 'put', key, value: encodeRow(row) }],
  })
  return succeeded
}
