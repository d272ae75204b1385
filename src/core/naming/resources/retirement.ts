/**
 * Retires a resource that has no state left: its name goes, and its capabilities fail for good. For seven days, a program
 * that also removes the name gets no error.
 *
 *     place-retired/name/…              see `../directory/retired-names.ts`
 *     place-retired/object/<object>     the key of that row
 *     place-retired/due/TIME/<object>   the index by the end of the seven days
 *
 * These rows are written before the name is removed, so no crash loses them.
 */
import { recoverWith } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { attempt } from '../../../base/thrown.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { hasRights, rights } from '../../../kernel/capabilities/rights.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Entry, Operation } from '../../../platform/engine.ts'
import { DueIndex, parseTimedKey, timedKey } from '../../store/due-index.ts'
import { decodeRow, encodeRow } from '../../store/row-formats.ts'
import { type Directory, namesToRow, retiredKeyOf, type RetiredName } from '../directory/client.ts'
import type { Resource } from './interface.ts'
import { originKeyOf, resourceKeyOf } from './rows.ts'

const retiredMs = 7 * 86_400_000
const duePrefix = 'place-retired/due/'
const unlessOutOfReach = recoverWith(undefined, 'name-unknown', 'access-refused', 'not-a-directory', 'right-missing')

interface Location {
  readonly folder: Directory
  readonly name: string
  readonly key: string
}

/** The name and the resource stay if this process may not remove the name, or if it now leads elsewhere. */
export async function retire({ engine, clock }: Member, root: Directory, resource: Resource): Promise<void> {
  const { object, id, path } = resource
  const [entry, location] = await Promise.all([engine.get(resourceKeyOf(object)), locationOf(root, path)])
  if (entry === undefined || location === undefined || !mayModify(location)) return
  const { folder, name, key } = location
  const found = await folder.lookup(name).catch(unlessOutOfReach)
  if (found === undefined || Capability.partsOf(found.capability).object !== object) return
  const { version } = found
  const retired: RetiredName = { object, version, untilMs: Math.ceil(clock.wallMs()) + retiredMs }
  const puts: Operation[] = [
    { kind: 'put', key, value: encodeRow(retired) },
    { kind: 'put', key: objectKeyOf(object), value: encodeRow({ key }) },
    { kind: 'put', key: dueKeyOf(retired), value: new Uint8Array(0) },
  ]
  await engine.transact({ then: puts })
  const isGone = await folder
    .removeListed(name, version)
    .then(() => true, recoverWith(true, 'name-unknown'))
    .catch(recoverWith(false, 'name-clash', 'right-missing'))
  await engine.transact({
    conditions: [asRead(entry.key, entry)],
    then: deletionsOf(isGone ? [entry.key, originKeyOf(id)] : puts.map((put) => put.key)),
  })
}

/** Deletes the rows whose seven days are over, until the signal aborts. Two members may do this at once. */
export function forgetRetired(member: Member, signal: Signal): void {
  const { engine } = member
  const forget = async (dueKey: string): Promise<boolean> => {
    const { atMs, key: object } = parseTimedKey(duePrefix, dueKey)
    const objectKey = objectKeyOf(Number(object))
    const pointer = await engine.get(objectKey)
    const key = nameKeyIn(pointer)
    const entry = key === undefined ? undefined : await engine.get(key)
    const retired = entry && attempt(() => decodeRow(entry) as RetiredName)
    // The name may have been retired again since, with another object or, in older rows, with this one.
    const isOfOther = retired !== undefined && retired.object !== Number(object)
    const isRenewed = !isOfOther && (retired?.untilMs ?? 0) > atMs
    const keys = isRenewed ? [] : [objectKey, ...(entry === undefined || isOfOther ? [] : [entry.key])]
    const conditions = [asRead(objectKey, pointer), ...(key === undefined ? [] : [asRead(key, entry)])]
    return (await engine.transact({ conditions, then: deletionsOf([dueKey, ...keys]) })).succeeded
  }
  new DueIndex(member, {
    task: 'forget the names of removed schedules',
    prefix: duePrefix,
    signal,
    offer: async (_, dueKeys) => (await Promise.all(dueKeys.map(forget))).filter(Boolean).length,
  }).start()
}

async function locationOf(root: Directory, path: string): Promise<Location | undefined> {
  const names = [...namesToRow(path)]
  const name = names.pop() ?? ''
  const folder = await root.open(names.join('/')).catch(unlessOutOfReach)
  return folder && { folder, name, key: retiredKeyOf(folder.capability, name) }
}

function mayModify({ folder }: Location): boolean {
  return hasRights(folder.capability.rights, rights.modify)
}

function objectKeyOf(object: number): string {
  return `place-retired/object/${object}`
}

function dueKeyOf({ untilMs, object }: RetiredName): string {
  return timedKey(duePrefix, untilMs, String(object))
}

function nameKeyIn(pointer: Entry | undefined): string | undefined {
  return pointer && attempt(() => (decodeRow(pointer) as { readonly key: string }).key)
}

function deletionsOf(keys: readonly string[]): Operation[] {
  return keys.map((key) => ({ kind: 'delete', key }))
}
