/** Enters in the audit that a daemon is stopped while it runs programs, which may be those of other people. */
import { basename } from 'node:path'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import type { System } from '../../system.ts'
import { runName } from '../../../work/model/module-code.ts'

const timeoutMs = 2_000

/** A daemon must stop even if it does not answer or the engine is down, so the entry may be missing then. */
export async function auditStoppedPrograms(system: System, daemon: MemberEntry): Promise<void> {
  const recorded = record(system, daemon).catch((error: unknown) => {
    if (!isCardumenError(error)) throw error
  })
  if (await settlesWithin(system.internals.member.clock, timeoutMs, recorded)) await recorded
}

async function record(system: System, { id, address }: MemberEntry): Promise<void> {
  const { Run } = await import('../../../compute/interface.ts')
  const { member } = system.internals
  const server = member.servers(runName).find((each) => each.address === address)
  if (server === undefined) return
  const processes = await member.open(Run, server.capability).processes(undefined, { timeoutMs })
  const files = processes.filter(({ info }) => info.state !== 'ended').map(({ info }) => basename(info.module))
  if (files.length === 0) return
  const { supervisorAt } = await import('../../../compute/detached/interface.ts')
  const detached = (await supervisorAt(member, address)?.running({}, { timeoutMs })) ?? []
  const name = [id, ...new Set([...detached, ...files])].join(' ')
  await member.audit.record({ what: 'stopped', who: member.address, name })
}
