/**
 * Tells a `join` that a dev server has evaluated again from one that asks for another member.
 *
 * Lines move when a file is edited, so calls are matched by their order: the second call with some options in one version of
 * a module is the second with these options in the next. Everywhere else each call makes a member, and one that only looks
 * like a reload gets a warning.
 */
import { workModuleOf } from '../../../platform/work-modules.ts'
import { type Work, workKey } from '../../../work/functions/interface.ts'
import type { System } from '../../system.ts'
import type { JoinSite } from './join-site.ts'
import type { SharedMember } from './shared-member.ts'

/** The positions that have joined, by the version of a module and the options. */
const positions = new Map<string, string[]>()
const sharedMembers = new Map<string, Promise<SharedMember>>()
/** By call and name of a work, the member that has last served it. */
const lastServed = new Map<string, { readonly system: System; readonly work: Work }>()

/** @param options - equal for options that ask for the same member. */
export async function joinShared(site: JoinSite, options: string, join: () => Promise<System>): Promise<System> {
  const key = `${site.file} ${options} ${ordinalOf(site, options)}`
  const create = async (): Promise<SharedMember> => new (await import('./shared-member.ts')).SharedMember(await join())
  const reuse = async (member: SharedMember): Promise<SharedMember> => {
    if (member.isOpen) return member
    await member.closed
    return await create()
  }
  const member = sharedMembers.get(key)?.then(reuse, create) ?? create()
  sharedMembers.set(key, member)
  return (await member).lend()
}

function ordinalOf({ version, position, isRepeated }: JoinSite, options: string): number {
  const key = `${version} ${options}`
  const known = positions.getOrInsertComputed(key, () => [])
  if (!isRepeated || !known.includes(position)) known.push(position)
  return known.lastIndexOf(position)
}

/** Returns a warning if an earlier member from the same line still serves another definition of the work. */
export function noteServed({ file, position }: JoinSite, system: System, work: Work): string | undefined {
  const { name, functions } = work[workKey]
  const key = `${file} ${position} ${system.stateFolder} ${name}`
  const earlier = lastServed.get(key)
  lastServed.set(key, { system, work })
  if (earlier?.system === system) return undefined
  void system.memberships.ended.then(() => lastServed.get(key)?.system === system && lastServed.delete(key))
  if (earlier === undefined || earlier.work[workKey].functions === functions) return undefined
  const { member } = earlier.system.internals
  const { durableServer } = earlier.system.internals.work
  if (member.isClosing || durableServer.offer.workOf(workModuleOf(name), undefined) === undefined) return undefined
  return `This process has joined again at ${file}:${position}, and now serves two definitions of the work ${name}, so a run may use the earlier one. After a reload, close the earlier system. If you want two members, give each a name.`
}
