/** Finds the daemons of other state folders that have this host's name, or that run on this machine. */
import { readFileSync } from 'node:fs'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'
import { isDaemon } from '../../../kernel/member-role.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import { MemberService, memberServiceName } from '../../../core/members/status/interface.ts'
import type { System } from '../../system.ts'
import { livingDaemons } from '../../../core/node/local/daemon-records.ts'

const answerTimeoutMs = 10_000

export function daemonTitleOf(name: string): string {
  return `cardumen ${name}`
}

/** A daemon runs here if the process with its id has its title. Empty where /proc does not show that. */
export function neighboursOf(system: System): MemberEntry[] {
  const titleOf = (pid: number): string | undefined =>
    attempt(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')[0])
  return otherDaemonsOf(system).filter(({ id, pid }) => titleOf(pid) === daemonTitleOf(id))
}

/**
 * Only a daemon that answers holds its name: after a reboot, this host's own are listed until their leases end.
 * @throws CardumenError `name-taken`.
 */
export async function refuseTakenNames(system: System, names: readonly string[]): Promise<void> {
  const answers = otherDaemonsOf(system)
    .filter(({ id }) => names.includes(id))
    .map(async (entry) => {
      const options = { timeoutMs: answerTimeoutMs, semantics: 'at-most-once' } as const
      await system.open(MemberService, memberServiceName(entry.id)).status(undefined, options)
      return entry
    })
  const holder = await Promise.any(answers).catch(() => undefined)
  // The answer may have come from a successor, which another command has just started here.
  if (holder === undefined || !otherDaemonsOf(system).some(({ address }) => address === holder.address)) return
  throw new CardumenError(
    'name-taken',
    `The host name "${holder.host}" is already in use: the user ${holder.user} runs its member ${holder.id}.`,
    { hint: 'Choose another with "cardumen join URL --name NAME", or with CARDUMEN_HOST_NAME.' },
  )
}

function otherDaemonsOf(system: System): MemberEntry[] {
  const records = livingDaemons(system.stateFolder)
  const isOwn = (entry: MemberEntry): boolean => records.some(({ name, pid }) => name === entry.id && pid === entry.pid)
  return system.members().filter((entry) => isDaemon(entry) && !isOwn(entry))
}
