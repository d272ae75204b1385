/** Keeps `host leave` and `host expel` from taking the only copy of a file out of the system. */
import { existsSync } from 'node:fs'
import { counted, size } from '../../admin/units.ts'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { localHostOf } from '../../system/node/daemons/local-host.ts'
import { stateFolderOf } from '../../core/node/local/state-folder.ts'
import { contentsPath } from '../../core/node/platform/content-folder.ts'
import { lostWithout } from '../../files/storage/client.ts'
import type { System } from '../../system/system.ts'
import type { StandardOptions } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'

/** @throws CardumenError `drain-refused`. */
export async function refuseOnlyCopies(system: System, host: string): Promise<void> {
  const { count, sizeBytes, isUp } = await lostWithout(system.internals, host)
  if (count === 0) return
  const files = `${counted(count, 'file')} (${size(sizeBytes)})`
  throw new CardumenError(
    'drain-refused',
    `The host "${host}" ${isUp ? 'has' : 'is down, and may have'} the only copy of ${files}: no other host that is up has one.`,
    {
      hint: `While it and another host are up, hand them over with "cardumen drain ${host}". To give them up, add --force.`,
    },
  )
}

/** The same for this host. One that was expelled, or has never had a file on its disk, has nothing to hand over. */
export async function refuseOwnOnlyCopies(options: StandardOptions): Promise<void> {
  const folder = stateFolderOf(options)
  if (!existsSync(contentsPath(folder))) return
  await using system = await joinExisting(options).catch((error: unknown) => {
    if (!isCardumenError(error)) throw error
    if (error.code === 'engine-refused') return undefined
    throw restated(error, { hint: 'To leave although this host may have the only copy of a file, add --force.' })
  })
  if (system !== undefined) await refuseOnlyCopies(system, (await localHostOf(folder)).name)
}
