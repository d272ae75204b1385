/** The locks of WebDAV clients as an operator sees them, and their removal without the capability that took them. */
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { fileNameOf, rowPathOf } from '../../files/storage/interface.ts'
import type { System } from '../../system/system.ts'
import { type Lock, type Locks, LockTable } from './dav-lock-table.ts'
import { locate, subtreeOf } from './dav-tree.ts'
import { textIn } from './dav-xml.ts'

/** A lock that a WebDAV client holds. */
export interface DavLock {
  readonly token: string
  /** Where it was taken. It begins with `…` if the client's root was given as a capability. */
  readonly path: string
  readonly isShared: boolean
  /** Whether it also covers everything below a folder. */
  readonly isDeep: boolean
  /** What the client said about itself. */
  readonly owner: string
  /** Milliseconds since 1970. */
  readonly expiresAtMs: number
}

/** The locks of all gateways, sorted by path. With `path`, those that bind it or something below it. */
export async function listDavLocks(system: System, path?: string): Promise<readonly DavLock[]> {
  const locks = await tableOf(system).read()
  return shown(path === undefined ? locks.all : await locksAt(system, locks, path))
}

/**
 * Ends the lock with this token, or the locks that `listDavLocks` gives for this path, and returns them.
 * @throws CardumenError `name-unknown` if there is none.
 */
export async function breakDavLocks(system: System, tokenOrPath: string): Promise<readonly DavLock[]> {
  const isPath = typeof tokenOrPath === 'string' && tokenOrPath.startsWith('/')
  const token = /^<?(urn:uuid:[\da-f-]+)>?$/.exec(tokenOrPath)?.[1]
  if (!isPath && token === undefined)
    throw invalidOption('The lock', tokenOrPath, 'a token such as urn:uuid:…, or a path that begins with "/"')
  const table = tableOf(system)
  const locks = await table.read()
  const broken = isPath ? await locksAt(system, locks, tokenOrPath) : locks.all.filter((lock) => lock.token === token)
  if (broken.length === 0)
    throw new CardumenError('name-unknown', `There is no WebDAV lock ${isPath ? `on ${tokenOrPath}` : token}.`, {
      hint: '"cardumen dav --locks" lists the locks.',
    })
  await table.remove(broken)
  return shown(broken)
}

function tableOf({ clock, internals: { member } }: System): LockTable {
  return new LockTable(member.engine, clock)
}

async function locksAt({ files }: System, locks: Locks, path: string): Promise<readonly Lock[]> {
  const names = rowPathOf(path).split('/').filter(Boolean).map(fileNameOf)
  if (locks.all.length === 0 || names.length === 0) return locks.all
  const resource = await locate(files, { names: [], stat: await files.stat('/'), parent: undefined }, names)
  const found = [...locks.on(resource), ...locks.within(await subtreeOf(files, resource))]
  return [...new Map(found.map((lock) => [lock.token, lock])).values()]
}

function shown(locks: readonly Lock[]): readonly DavLock[] {
  return locks
    .map(({ token, target, path = target.replace(/^[^/]*/, '…'), isShared, isDeep, owner, expiresAtMs }) => {
      return { token, path, isShared, isDeep, owner: textIn(owner), expiresAtMs }
    })
    .sort((left, right) => left.path.localeCompare(right.path, 'en'))
}
