/**
 * Recognises a `host.json` that was copied with its project or machine image. The copy has the credentials of the original,
 * so it would compete for its names, and by leaving would remove the original from the system.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Engine } from '../../../platform/engine.ts'
import { agentName, runningDaemons } from '../local/daemon-records.ts'
import { fingerprintOf } from './certificates.ts'
import { enrolledHost } from './host-file.ts'
import { hostReports } from './host-rows.ts'
import { greet } from './redeeming/joiner.ts'

/** @throws CardumenError `state-in-use` if this host's agent answers, but does not run in this folder. */
export async function refuseCopy(folder: string, engine: Engine): Promise<void> {
  const runsHere = (): boolean =>
    runningDaemons(folder).some(({ name, pid }) => name === agentName && pid !== process.pid)
  if (runsHere()) return
  const { name, authority } = enrolledHost(folder)
  const report = (await hostReports(engine)).find((host) => host.name === name && host.hasAgent)
  if (report?.agent === undefined) return
  // The row alone proves nothing: it may be from before this machine restarted.
  using greeted = await greet(report.agent, fingerprintOf(authority)).catch(() => undefined)
  if (greeted === undefined || runsHere()) return
  throw new CardumenError('state-in-use', `${folder} is a copy: the host "${name}" is running at ${report.agent}.`, {
    hint: 'Remove this folder, and run "cardumen join" with a token for this machine.',
  })
}
