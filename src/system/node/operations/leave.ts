/** Ends a state folder's enrolment: `cardumen host leave`. */
import { rmSync } from 'node:fs'
import { isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { EtcdClient } from '../../../engines/etcd/etcd-client.ts'
import { setAsideIfMoved } from '../../../engines/sqlite/state-backup.ts'
import { down } from '../daemons/down.ts'
import { Administration, removeHost } from '../../../core/node/hosts/administration.ts'
import { refuseCopy } from '../../../core/node/hosts/copied-host.ts'
import { attemptPath } from '../../../core/node/hosts/enrolment.ts'
import { openHostRows } from '../../../core/node/hosts/host-engine.ts'
import { enrolledHost } from '../../../core/node/hosts/host-file.ts'
import { hostRows } from '../../../core/node/hosts/host-rows.ts'
import { type PasswordOptions, rootPassword } from '../../../core/node/hosts/root-access.ts'
import { hostFilePath, locationAt } from '../../../core/node/local/state-folder.ts'

/**
 * Stops this host, removes it from the system, and returns its name. Its user in etcd is deleted now if the root
 * password is at hand, and otherwise by the next administrative command. With `force`, the system is not told.
 */
export async function leave(folder: string, options: PasswordOptions & { readonly force?: boolean }): Promise<string> {
  const { name } = enrolledHost(folder)
  await down(locationAt(folder))
  try {
    if (options.force !== true) await withdraw(folder, options)
  } catch (error) {
    if (!isCardumenError(error)) throw error
    throw restated(error, { hint: 'To leave without telling the system, add --force.' })
  }
  await setAsideIfMoved(folder)
  for (const path of [attemptPath(folder), hostFilePath(folder)]) rmSync(path, { force: true })
  return name
}

async function withdraw(folder: string, options: PasswordOptions): Promise<void> {
  const host = enrolledHost(folder)
  try {
    await using engine = await openHostRows(folder, host)
    await refuseCopy(folder, engine)
    using client = new EtcdClient(host.engine)
    if ((await hostRows.get(engine, host.name))?.value.id === host.id) await removeHost(engine, client, host)
  } catch (error) {
    if (isCardumenError(error, 'engine-refused')) return // It was expelled.
    throw error
  }
  if (rootPassword(folder, options) === undefined) return
  await using administration = await Administration.open(folder, options)
  await administration.clearUsers()
}
