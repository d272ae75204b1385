/**
 * Checks the rows that a mount sends along with a name, so that a file and its name share one commit.
 *
 * They can only add: the record of that file, its holds, and the location of a content that it holds. No row of another
 * file can be changed or removed in this way.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Operation } from '../../../platform/engine.ts'
import { mayBeFile, objectIn, recordKeyOf } from '../file-objects.ts'
import type { CarriedRows } from './interface.ts'

const hold = /^content\/([0-9a-f]{64})\/(.*)$/
const location = /^content-object\/at\/([0-9a-f]{64})$/
const upload = /^content-object\/loose\//
const checkable = /^(?:file|content|content-object|content-store)\//

/** @throws CardumenError `access-refused` */
export function checkCarried(file: Capability, { conditions, then }: CarriedRows): void {
  const record = recordKeyOf(objectIn(file))
  const isNew = (key: string): boolean => conditions.some((each) => each.key === key && each.kind === 'absent')
  const valueOf = (key: string): Uint8Array | undefined =>
    conditions.flatMap((each) => (each.key === key && each.kind === 'value' ? [each.equals] : []))[0]
  const isHeld = (digest: string): boolean => then.some(({ key }) => hold.exec(key)?.[1] === digest)
  const isAllowed = (operation: Operation): boolean => {
    const { key } = operation
    const seen = valueOf(key)
    // Only its writer knows the value of an upload's row.
    if (operation.kind === 'delete') return upload.test(key) && seen !== undefined
    if (operation.kind !== 'put' || operation.lease !== undefined) return false
    if (upload.test(key)) return isNew(key)
    const digest = location.exec(key)?.[1]
    if (digest === undefined) return key === record || hold.exec(key)?.[2] === record
    return isHeld(digest) && (isNew(key) || (seen !== undefined && equalBytes(seen, operation.value)))
  }
  const isOfNewFile = mayBeFile(file) && isNew(record) && then.some(({ key }) => key === record)
  if (isOfNewFile && then.every(isAllowed) && conditions.every(({ key }) => checkable.test(key))) return
  throw new CardumenError('access-refused', 'A name can carry only the record of its new file, and its contents.')
}
