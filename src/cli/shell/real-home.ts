/** Tells a person that members without `--multi-user` would give colleagues' programs this account's real home. */
import { someOf } from '../../admin/units.ts'
import { visible } from '../../base/safe-text.ts'
import { hostSetting, storeHostSetting } from '../../node/local/host-settings.ts'
import { isHostFolder } from '../../node/local/state-folder.ts'
import { shellWord } from '../../os/command-word.ts'
import { accountHome, userName } from '../../os/user-name.ts'
import type { System } from '../../services/system.ts'
import { reviewsOf } from './host-reviews.ts'
import { note, styledError } from './terminal.ts'

/**
 * Stores where the hosts keep the homes, for a later `up` that finds them all down.
 * @returns the hosts that have `--multi-user`.
 */
export async function learnPoolHomes(system: System): Promise<string[]> {
  const reviews = await reviewsOf(system, {})
  const having = reviews.filter(({ homes }) => homes !== undefined)
  if (reviews.length > 0) storeHostSetting(system.stateFolder, 'pool-homes', having[0]?.homes)
  return having.map(({ host }) => host)
}

/** Call this before daemons start. */
export async function guardRealHome(system: System, beforeOutput: () => void): Promise<void> {
  const { stateFolder } = system
  if (!isHostFolder(stateFolder) || hostSetting(stateFolder, 'multi-user') !== undefined) return
  const hosts = await learnPoolHomes(system)
  beforeOutput()
  warnOfRealHome(stateFolder, hosts)
}

/** Needs no engine. Returns whether it has warned. */
export function warnOfRealHome(stateFolder: string, hosts: readonly string[] = []): boolean {
  const homes = hostSetting(stateFolder, 'pool-homes')
  if (homes === undefined || hostSetting(stateFolder, 'multi-user') !== undefined) return false
  const others = hosts.length === 0 ? "The pool's hosts have" : `On ${someOf(hosts)} the pool has`
  const danger = `Members that start here run everyone's programs as ${userName()}, and their ~ is your real home ${accountHome()}.`
  note(styledError('yellow', visible(`${others} --multi-user, but this account does not. ${danger}`)))
  const advice = `To restart a host of the pool, use its own account there. To add this one, give it --multi-user ${shellWord(homes)} and the pool's --mount-point.`
  note(visible(advice))
  return true
}
