/** The methods that change names: PUT, MKCOL, DELETE, COPY and MOVE. */
import { buffer } from 'node:stream/consumers'
import { followLinks } from '../../admin/symbolic-links.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { commonMasks, type Masks } from '../../core/naming/directory/client.ts'
import type { Stat } from '../../files/storage/interface.ts'
import { Refusal } from '../http-failure.ts'
import { piecesOf } from '../request-body.ts'
import { newFileChecksums } from './checksum-table.ts'
import { checkConditions, checkUnlocked, etagOf, failed } from './conditions.ts'
import { choiceOf, type Exchange, headerOf, sendStatus } from './dav-exchange.ts'
import type { Lock, Locks } from './dav-lock-table.ts'
import { timeOfSeconds } from './times.ts'
import {
  checkUnprotected,
  childOf,
  type Existing,
  existing,
  folderIn,
  identifiersOf,
  idOf,
  isWithin,
  locate,
  loop,
  membersOf,
  pathOf,
  type Resource,
  type Subtree,
  subtreeOf,
  writableParentOf,
} from './dav-tree.ts'

const attemptsMax = 100
/** Bytes in memory are stored in fewer steps than a stream. */
const smallBodyBytesMax = 64 * 1_024
/** Headers that say that the body is only a part of the file. */
const headersOfParts = ['Content-Range', 'X-Update-Range', 'OC-Chunked']

/** The file gets its name only when it is whole. An upload takes time, so everything is checked again then. */
export async function onPut(exchange: Exchange, resource: Resource): Promise<void> {
  const { files, request, response, signal } = exchange
  const partial = headersOfParts.find((header) => headerOf(exchange, header.toLowerCase()) !== undefined)
  if (partial !== undefined)
    throw new Refusal(400, 'header-invalid', `PUT replaces a whole file; leave out "${partial}".`)
  await checkPut(exchange, resource)
  const modifiedMs = timeOfSeconds(headerOf(exchange, 'x-oc-mtime') ?? '')
  const checksums = newFileChecksums()
  const body = withProgress(exchange, piecesOf(request, response, checksums))
  const isSmall = Number(headerOf(exchange, 'content-length')) <= smallBodyBytesMax
  const { copies, mode, isExecutable } = resource.stat?.kind === 'file' ? resource.stat : {}
  const file = await files.create(isSmall ? await buffer(body) : body, {
    copies,
    mode,
    isExecutable,
    modifiedMs,
    temporary: true,
    signal,
  })
  await exchange.checksums.put(file, checksums)
  await repeatedOnClash(exchange, resource, async () => {
    const current = await locate(files, exchange.root, resource.names, true)
    await checkPut(exchange, current)
    if (current.stat !== undefined) await exchange.properties.copy(current.stat, file)
    await files.link(pathOf(current), file.capability, { expected: current.stat?.version ?? 'absent' })
    response.setHeader('etag', etagOf(file) ?? '')
    if (modifiedMs !== undefined) response.setHeader('x-oc-mtime', 'accepted')
    sendStatus(exchange, current.stat === undefined ? 201 : 204)
  })
}

export async function onMkcol(exchange: Exchange, resource: Resource): Promise<void> {
  const exists = new Refusal(405, 'name-exists', `${pathOf(resource)} exists already.`)
  if (Number(headerOf(exchange, 'content-length')) > 0 || headerOf(exchange, 'transfer-encoding') !== undefined)
    throw new Refusal(415, 'input-refused', 'MKCOL takes no body.')
  if (resource.stat !== undefined) throw exists
  const parent = writableParentOf(resource)
  checkUnprotected(parent)
  const locks = await checkConditions(exchange, resource)
  for (const each of [parent, resource]) checkUnlocked(exchange, locks, each)
  await exchange.files.mkdir(pathOf(resource)).catch((error: unknown) => {
    throw isCardumenError(error, 'name-exists') ? exists : error
  })
  sendStatus(exchange, 201)
}

export async function onDelete(exchange: Exchange, first: Resource): Promise<void> {
  await repeatedOnClash(exchange, first, async (resource) => {
    const { stat } = existing(resource)
    if (stat.kind === 'folder') choiceOf(exchange, 'depth', ['infinity'])
    writableParentOf(resource)
    const ended = await checkRemoval(exchange, await checkConditions(exchange, resource), resource)
    await exchange.files.remove(pathOf(resource), { expected: stat.version, recursive: true })
    await exchange.locks.remove(ended)
    sendStatus(exchange, 204)
  })
}

export async function onCopy(exchange: Exchange, first: Resource): Promise<void> {
  await repeatedOnClash(exchange, first, async (resource) => {
    const source = existing(resource)
    const isDeep = choiceOf(exchange, 'depth', ['infinity', '0']) === 'infinity'
    const locks = await checkConditions(exchange, source)
    const target = await destinationOf(exchange, source)
    if (isDeep && (await subtreeOf(exchange.files, source)).hasLoop) throw loop(source)
    const { replaced, masksMax } = await makeRoom(exchange, locks, source, target)
    await copy(exchange, source, { ...target, stat: replaced }, { isDeep, masksMax })
    sendStatus(exchange, target.stat === undefined ? 201 : 204)
  })
}

export async function onMove(exchange: Exchange, first: Resource): Promise<void> {
  const { files } = exchange
  await repeatedOnClash(exchange, first, async (resource) => {
    const source = existing(resource)
    const { kind, capability, version } = source.link ?? source.stat
    if (kind === 'folder') choiceOf(exchange, 'depth', ['infinity'])
    writableParentOf(source)
    const locks = await checkConditions(exchange, source)
    const target = await destinationOf(exchange, source)
    const ended = await checkRemoval(exchange, locks, source, { keepsContents: true })
    const { replaced, masksMax } = await makeRoom(exchange, locks, source, target)
    const path = pathOf(target)
    // Only `move` takes folders, but only `install` compares versions.
    if (replaced === undefined && (kind === 'folder' || !asksForVersion(exchange)))
      await files.move(pathOf(source), path)
    else
      try {
        await files.install([
          { kind: 'remove', path: pathOf(source), expected: version },
          replaced
            ? { kind: 'replace', path, capability, expected: replaced.version }
            : { kind: 'enter', path, capability },
        ])
      } catch (error) {
        // Only `move` takes a hard link to another folder.
        if (!isCardumenError(error, 'operation-unsupported') || asksForVersion(exchange)) throw error
        await files.move(pathOf(source), path, { overwrite: true })
      }
    if (masksMax !== undefined) await files.narrow(path, masksMax)
    await exchange.locks.remove(ended)
    sendStatus(exchange, target.stat === undefined ? 201 : 204)
  })
}

/** Repeats a change, with the checks of its conditions, if a row has changed since it was checked. */
async function repeatedOnClash(
  exchange: Exchange,
  first: Resource,
  change: (resource: Resource) => Promise<void>,
): Promise<void> {
  for (let attempt = 1, resource = first; ; attempt++) {
    try {
      return await change(resource)
    } catch (error) {
      const isClash = isCardumenError(error, 'name-clash') || isCardumenError(error, 'name-exists')
      if (!isClash || attempt === attemptsMax) throw error
    }
    resource = await locate(exchange.files, exchange.root, first.names, true)
  }
}

async function checkPut(exchange: Exchange, resource: Resource): Promise<void> {
  if (resource.stat?.kind === 'folder') throw new Refusal(405, 'wrong-kind', `${pathOf(resource)} is a folder.`)
  const parent = writableParentOf(resource)
  checkUnprotected(resource.stat === undefined ? parent : resource)
  const locks = await checkConditions(exchange, resource)
  checkUnlocked(exchange, locks, resource)
  if (resource.stat === undefined) checkUnlocked(exchange, locks, parent)
}

async function* withProgress({ onProgress }: Exchange, pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const piece of pieces) {
    onProgress()
    yield piece
  }
}

/** Checks that a name can go, with all that is below it. Returns the locks that end with it. */
async function checkRemoval(
  exchange: Exchange,
  locks: Locks,
  resource: Resource,
  { keepsContents = false } = {},
): Promise<readonly Lock[]> {
  checkUnlocked(exchange, locks, writableParentOf(resource))
  checkUnprotected(resource.parent)
  if (keepsContents && locks.all.length === 0) return []
  const subtree = await subtreeOf(exchange.files, resource)
  checkUnlocked(exchange, locks, resource, subtree)
  if (!keepsContents) checkUnprotected(subtree.firstProtected)
  if (!keepsContents && subtree.hasLoop) throw loop(resource)
  // Clients do not see other objects, so such a folder may look empty, and a sync would remove it.
  if (!keepsContents && subtree.hasOthers)
    throw new Refusal(403, 'wrong-kind', `${pathOf(resource)} contains objects that are not files or folders.`)
  return [...locks.on(resource).filter(({ root }) => root === resource), ...locks.within(subtree)]
}

async function destinationOf(exchange: Exchange, source: Resource): Promise<Resource> {
  const url = headerOf(exchange, 'destination')
  if (url === undefined) throw new Refusal(400, 'header-invalid', 'The header "Destination" is missing.')
  const mayOverwrite = choiceOf(exchange, 'overwrite', ['t', 'f']) === 't'
  const names = exchange.urls.namesOf(url)
  if (names === undefined) throw new Refusal(502, 'destination-refused', 'The destination is not on this gateway.')
  const target = await locate(exchange.files, exchange.root, names, true)
  writableParentOf(target)
  if (target.stat !== undefined && !mayOverwrite) throw failed('Overwrite')
  if (isWithin(target, source) || isWithin(source, target))
    throw new Refusal(403, 'destination-refused', 'The source and the destination must not contain each other.')
  return target
}

/**
 * Removes what is at the destination, unless a file replaces a file, which takes one step. Returns what is still there, or
 * the masks of what was removed: the name must not give more rights afterwards.
 */
async function makeRoom(
  exchange: Exchange,
  locks: Locks,
  source: Existing,
  target: Resource,
): Promise<{ readonly replaced?: Stat; readonly masksMax?: Masks | undefined }> {
  if (source.stat.kind === 'file' && target.stat?.kind === 'file') {
    checkUnprotected(target)
    checkUnlocked(exchange, locks, target)
    return { replaced: target.stat }
  }
  const ended = await checkRemoval(exchange, locks, target)
  if (target.stat === undefined) return {}
  if (target.stat.kind === 'folder' && isReachedFrom(await subtreeOf(exchange.files, target), source))
    throw loop(target)
  const masksMax = await exchange.files.getMasks(pathOf(target))
  await exchange.files.remove(pathOf(target), { expected: target.stat.version, recursive: true })
  await exchange.locks.remove(ended)
  return { masksMax }
}

/** Through a link, the destination may contain the source although their paths differ. */
function isReachedFrom({ folders }: Subtree, source: Resource): boolean {
  return identifiersOf(source).some((identifier) => folders.has(folderIn(identifier)))
}

async function copy(
  exchange: Exchange,
  source: Existing,
  target: Resource,
  { isDeep, masksMax: limit }: { readonly isDeep: boolean; readonly masksMax?: Masks | undefined },
  made = new Set<string>(),
): Promise<void> {
  const { files, properties, signal } = exchange
  const path = pathOf(target)
  signal.throwIfAborted()
  const masks = await files.getMasks(source.link ? (await followLinks(files, pathOf(source))).path : pathOf(source))
  const masksMax = masks && commonMasks(masks, limit ?? masks)
  if (source.stat.kind === 'file') {
    const expected = target.stat?.version ?? 'absent'
    return await properties.copy(source.stat, await files.copy(source.stat.capability, path, { expected, masksMax }))
  }
  // A link may lead from the source to the copy, which must not be copied again.
  if (made.has(idOf(source.stat))) return
  await files.mkdir(path, { masksMax, mode: source.stat.mode })
  const folder = await files.stat(path)
  made.add(idOf(folder))
  await properties.copy(source.stat, folder)
  for await (const { link, ...member } of isDeep ? membersOf(files, source) : []) {
    // As with `cp -r`, a link inside a folder is copied as a link.
    const inner = { ...member, stat: link ?? member.stat }
    await copy(exchange, inner, childOf(target, member.stat.name, undefined), { isDeep }, made)
  }
}

function asksForVersion(exchange: Exchange): boolean {
  const { headers } = exchange.request
  return 'if-match' in headers || 'if-unmodified-since' in headers || headerOf(exchange, 'if')?.includes('[') === true
}
