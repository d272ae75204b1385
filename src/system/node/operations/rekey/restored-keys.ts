/** A restore brings back the keys of its backup, also those that `cardumen rekey` has replaced since. */
import { isCardumenError } from '../../../../base/cardumen-error.ts'
import { readBackup } from '../../../../engines/sqlite/state-backup.ts'
import { Capability, type CapabilityParts } from '../../../../kernel/capabilities/capability.ts'
import { rootKey } from '../../../../core/naming/directory/client.ts'

/** Whether two backups have the same directory under different keys. False if one of them cannot be read. */
export async function haveOtherKeys(file: string, otherFile: string): Promise<boolean> {
  const [one, other] = [await rootIn(file), await rootIn(otherFile)]
  return one !== undefined && one.port === other?.port && one.keyId !== other.keyId
}

async function rootIn(file: string): Promise<CapabilityParts | undefined> {
  try {
    using backup = readBackup(file)
    const row = await backup.get(rootKey)
    const root = row && Capability.fromBytes(row.value)
    return root && Capability.partsOf(root)
  } catch (error) {
    if (isCardumenError(error)) return undefined
    throw error
  }
}
