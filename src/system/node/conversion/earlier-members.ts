/**
 * Raises the format of a system on a server, unless members of an earlier release are running. A member counts while it
 * renews its lease, whether or not it can be reached. The leases of the others are left to expire, since a frozen holder
 * may still rely on its locks.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { attempt } from '../../../base/thrown.ts'
import { cardumenVersion } from '../../../base/version.ts'
import { type LeasedRow, systemFormat } from '../../../engines/system-format.ts'
import type { Transfer } from '../../../engines/engine-transfer.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import { agentRows, memberRows } from '../../../core/node/hosts/host-rows.ts'

/** Every release renews a lease at least every two seconds. */
const watchMs = 6_000
const pollMs = 200
const namedMax = 5

/** @throws CardumenError `release-mismatch`, `cancelled`, and the errors of the server. */
export async function raiseFormatIfStopped(transfer: Transfer, signal: Signal | undefined): Promise<void> {
  const startMs = performance.now()
  for (let watchedMs = 0; watchedMs < watchMs;) {
    if (signal?.aborted === true) throw new CardumenError('cancelled', `Opening ${transfer.label} was cancelled.`)
    watchedMs = performance.now() - startMs
    const rows = [...(await transfer.leasedRows(memberRows.prefix)), ...(await transfer.leasedRows(agentRows.prefix))]
    // If another process has raised the format, the rows may be those of this release.
    await transfer.refresh()
    if (transfer.format === systemFormat || transfer.record?.closed !== undefined) return
    if (rows.length === 0) break
    if (rows.some(({ idleMs }) => idleMs < watchedMs)) throw earlierMembersRunning(rows)
    await delay(pollMs)
  }
  await transfer.raiseFormat()
}

export function earlierMembersRunning(rows: readonly LeasedRow[]): CardumenError {
  const names = rows.slice(0, namedMax).map(nameOf)
  if (rows.length > namedMax) names.push(`and ${rows.length - namedMax} more`)
  const list = names.join(', ') || 'a process that has the state file open'
  const message = `Cardumen ${cardumenVersion} cannot convert the system while processes of an earlier release use it: ${list}.`
  const advice = 'Stop them all ("cardumen down" ends daemons), take a backup, and start again.'
  return new CardumenError('release-mismatch', `${message} ${advice}`, {
    hint: 'See docs/guides/operations/upgrading.md.',
  })
}

function nameOf({ key, value }: LeasedRow): string {
  const name = key.slice(key.indexOf('/') + 1)
  if (key.startsWith(agentRows.prefix)) return `the agent of ${name}`
  const row = attempt(() => JSON.parse(Buffer.from(value).toString()) as MemberEntry)
  return row === undefined ? `member ${name}` : `member ${name} (pid ${row.pid} on ${row.host})`
}
