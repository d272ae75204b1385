/** Some settings delete history in every folder below them. Where other people have homes, they need `--everyone`. */
import { usageError } from '../../admin/errors.ts'
import { recoverWith } from '../../base/cardumen-error.ts'
import { readGraceMs } from '../../core/contents/interface.ts'
import { fileNameOf, fileNamesIn } from '../../files/storage/inspect.ts'
import { homeViewOf, readRoot } from '../../core/naming/directory/client.ts'
import type { System } from '../../system/system.ts'

/** @throws CardumenError `option-invalid`. */
export async function checkGraceSparesColleagues(system: System, graceMs: number): Promise<void> {
  if (graceMs < (await readGraceMs(system.internals.member.engine))) await checkBoundSparesColleagues(system, '/')
}

/** @throws CardumenError `option-invalid`. */
export async function checkBoundSparesColleagues(system: System, folder: string): Promise<void> {
  const [home] = homeViewOf(system.directory.capability)
  if (home === undefined) return
  const homes = home.map(fileNameOf)
  const own = homes.pop()
  if (!fileNamesIn(folder).every((name, at) => name === homes[at])) return
  const whole = system.files.at(await readRoot(system.internals.member))
  const rows = await Array.fromAsync(whole.list(`/${homes.join('/')}`)).catch(recoverWith([], 'name-unknown'))
  if (rows.some(({ name }) => name !== own))
    throw usageError(
      "This setting would also delete history in other people's homes.",
      'If you mean that, add --everyone. "cardumen undelete --purge /" leaves their homes alone.',
    )
}
