/** The process that `src/compute/node/detached/dead-supervisors.ts` starts after a daemon's death, with its state folder and its name. */
import process from 'node:process'
import { setTimeout as delay } from 'node:timers/promises'
import { endDeadSupervisors, supervisorsOf } from '../compute/node/detached/dead-supervisors.ts'
import { joinAsCommand } from '../system/node/join.ts'
import { locationAt } from '../core/node/local/state-folder.ts'

const lifeMsMax = 20_000
const lookAgainMs = 250
const [stateFolder = '', daemon = ''] = process.argv.slice(2)

setTimeout(() => process.exit(1), lifeMsMax).unref()
{
  await using system = await joinAsCommand('death report', { ...locationAt(stateFolder), create: false })
  const addresses = new Set(supervisorsOf(system, daemon).map(({ address }) => address))
  // A mount that is still alive soon leaves, or is killed too.
  while (system.members().some(({ address }) => addresses.has(address))) {
    await endDeadSupervisors(system, daemon)
    await delay(lookAgainMs)
  }
}
process.exit()
