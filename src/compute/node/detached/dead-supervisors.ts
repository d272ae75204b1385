/**
 * Ends the long leases of a daemon's dead processes (`program-member.ts`), so that their programs start again at once.
 *
 * The engine of etcd notices a death on its host by itself. With PostgreSQL, a shell waits for the end of the daemon's
 * process, and then starts `src/cli/death-report.ts`. A daemon that starts again looks too, as after a power cut.
 */
import { spawn } from 'node:child_process'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { type Address, memberOf } from '../../../base/identifiers.ts'
import { productTagsOf } from '../../../kernel/member-role.ts'
import { type MemberEntry, storedLeaseOf } from '../../../kernel/membership.ts'
import { ownNode } from '../../../os/own-node.ts'
import { isNumberFree, statOf } from '../../../os/process-life.ts'
import { siblingModule } from '../../../os/sibling-module.ts'
import { supervisorTag } from '../../../platform/processes.ts'
import type { System } from '../../../system/system.ts'

/** @param daemon - the name of a daemon of this machine. */
export async function endDeadSupervisors(system: System, daemon: string): Promise<void> {
  const { engine } = system.internals.member
  if (engine.endLeaseOfDead === undefined) return
  for (const entry of supervisorsOf(system, daemon)) {
    const isDead = isNumberFree(entry.pid) || statOf(entry.pid)?.isExiting === true
    const lease = isDead ? await storedLeaseOf(engine, entry.address) : undefined
    if (lease !== undefined) await engine.endLeaseOfDead(lease)
  }
}

/** The members that run or serve the programs of any life of this daemon. */
export function supervisorsOf(system: System, daemon: string): readonly MemberEntry[] {
  return system.members().filter((entry) => {
    const tag = productTagsOf(entry)[supervisorTag]
    return tag !== undefined && memberOf(tag as Address) === daemon
  })
}

/** Returns the function that cancels it. */
export function reportDeathLater({ name, stateFolder, internals }: System): () => void {
  if (internals.member.engine.endLeaseOfDead === undefined || process.platform === 'win32') return () => undefined
  const report = [
    ownNode(),
    fileURLToPath(siblingModule(import.meta.url, '../../../cli/death-report')),
    stateFolder,
    name,
  ]
  const child = spawn('/bin/sh', ['-c', 'read -r _ || exec "$@"', 'cardumen', ...report], {
    stdio: ['pipe', 'ignore', 'ignore'],
    cwd: '/',
    detached: true,
  })
  // Without it, the leases expire.
  child.on('error', () => undefined).unref()
  child.stdin.on('error', () => undefined)
  return () => void child.stdin.end('\n')
}
