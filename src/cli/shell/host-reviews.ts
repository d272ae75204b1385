/** Asks the hosts how they treat a person's programs, for the warnings of `exec`, `run`, `join` and `doctor`. */
import { posix } from 'node:path'
import { ok, type Result, warn } from '../../admin/finding.ts'
import { someOf } from '../../admin/units.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { defaultHomesPath, defaultMountPoint, isJoined, localHomesName } from '../../core/node/local/host-settings.ts'
import { shellWord } from '../../os/command-word.ts'
import { folderNameOf, personName } from '../../os/user-name.ts'
import { detachedWork, type HostReview, type Inheritance } from '../../platform/processes.ts'
import { Run } from '../../compute/interface.ts'
import { runName } from '../../work/model/module-code.ts'
import { fileNameOf } from '../../files/storage/inspect.ts'
import type { System } from '../../system/system.ts'
import { isDaemon } from '../../kernel/member-role.ts'

const answerMsMax = 2_000
const programsReadMax = 50

/**
 * Asks one member of each host. A host that does not answer is left out.
 * @param on - the only host or member to ask.
 */
export async function reviewsOf(
  system: System,
  wanted: Inheritance,
  on?: string,
): Promise<(HostReview & { readonly host: string })[]> {
  const { member } = system.internals
  const servers = member.servers(runName).flatMap(({ address, capability }) => {
    const entry = system.members().find((each) => each.address === address)
    return entry && [undefined, entry.host, entry.id].includes(on) ? [[entry.host, capability] as const] : []
  })
  const reviews = Array.from(new Map(servers), async ([host, capability]) => {
    try {
      return { host, ...(await member.open(Run, capability).review(wanted, { timeoutMs: answerMsMax })) }
    } catch (error) {
      if (!isCardumenError(error)) throw error
      return []
    }
  })
  return (await Promise.all(reviews)).flat().sort((left, right) => left.host.localeCompare(right.host))
}

/** The path of this person's home in the system. Under another root than theirs, the hosts must agree on it. */
export async function ownSharedHome(system: System): Promise<string | undefined> {
  const [home] = (await import('../../core/naming/directory/client.ts')).homeViewOf(system.directory.capability)
  if (home !== undefined) return posix.join('/', ...home.map(fileNameOf))
  const [homes, other] = new Set((await reviewsOf(system, {})).flatMap(({ sharedPath }) => sharedPath ?? []))
  if (homes === undefined || other !== undefined) return undefined
  return posix.join(homes, folderNameOf(personName()))
}

/** Whether each person has a home, and the same one on all hosts. Undefined if there is nothing to say. */
export async function checkHomes(system: System): Promise<Result | undefined> {
  const reviews = await reviewsOf(system, {})
  if (reviews.length === 0) return undefined
  const lacking = reviews.flatMap(({ host, homes }) => (homes === undefined ? host : []))
  const next = await homesAdvice(system, reviews)
  if (lacking.length === reviews.length) {
    const people = await peopleOf(system)
    if (people.length < 2) return undefined
    const detail = `${someOf(people)} share this pool without homes, so every program gets the home of its host's user`
    return warn(detail, next)
  }
  if (lacking.length > 0) return warn(`on ${someOf(lacking)}, programs get the home of the host's user`, next)
  const places = new Set(reviews.map(({ sharedPath }) => sharedPath))
  if (places.size === 1)
    return ok(`each person has one ${places.has(undefined) ? 'on each host' : 'in the shared files'}`)
  const each = reviews.map(({ host, homes, sharedPath }) => `${host} has ${homes} (${sharedPath ? 'shared' : 'local'})`)
  const unable = reviews.flatMap(({ host, homes }) => (homes?.endsWith(`/${localHomesName}`) ? host : []))
  const advice = `Give ${someOf(unable)} FUSE and user namespaces, and restart the members there.`
  return warn(`the hosts keep the homes in different places: ${someOf(each)}`, unable.length > 0 ? advice : next)
}

/** Only the account that runs a host's daemons gets the command: it would make a host of anyone else's account. */
async function homesAdvice(system: System, reviews: readonly HostReview[]): Promise<string> {
  const { startsMembers } = await import('./earlier-start.ts')
  if (!startsMembers(system.stateFolder))
    return "Ask those who run the hosts' daemons to set --multi-user on each, with the same folder and this release."
  const folders = new Set(reviews.flatMap(({ homes }) => homes ?? []))
  const isDefault = (folder: string): boolean =>
    folder === defaultMountPoint() + defaultHomesPath || folder.endsWith(`/${localHomesName}`)
  if (isJoined(system.stateFolder) && folders.values().every(isDefault))
    return 'Run "cardumen up --multi-user default" on each host.'
  const [folder, other] = folders
  const word = folder === undefined || other !== undefined ? 'FOLDER' : shellWord(folder)
  return `Run "cardumen up --multi-user ${word}" on each host, with the same folder and this release.`
}

/** This person, those who run daemons, and the submitters of some stored programs. */
async function peopleOf(system: System): Promise<string[]> {
  const { personOf } = await import('../../compute/detached/interface.ts')
  const { findDetached } = await import('../../compute/detached/inspect.ts')
  const people = new Set([personName(), ...system.members().flatMap((entry) => (isDaemon(entry) ? entry.user : []))])
  let count = 0
  for await (const { key, parent } of system.runs.list({ tag: detachedWork })) {
    if (parent !== undefined) continue
    if (people.size > 1 || ++count > programsReadMax) break
    const found = await findDetached(system, key)
    if (found?.program.submitter !== undefined) people.add(personOf(found.program))
  }
  return [...people].sort()
}
