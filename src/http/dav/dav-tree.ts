/**
 * The files and folders that one request can reach, with the rights of its directory capability.
 *
 * Gateways and clients may start at different directories, so paths do not identify anything. Locks and properties refer
 * to the objects on a path instead.
 */
import { isProtected, protectedError } from '../../admin/protected-files.ts'
import { followLinks, isLink } from '../../admin/symbolic-links.ts'
import { isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { hasRights, rights } from '../../kernel/capabilities/rights.ts'
import { pathComponentsMax } from '../../core/naming/directory/interface.ts'
import type { Files, FileStat, Stat } from '../../files/storage/interface.ts'
import { Refusal } from '../http-failure.ts'

/** What a path leads to. The path may end in names that do not exist. */
export interface Resource {
  readonly names: readonly string[]
  /** For a symbolic link to a file, it describes that file, but has the name and the version of the link. */
  readonly stat: Stat | undefined
  /** The link itself, in that case. */
  readonly link?: FileStat
  /** Undefined for the root. */
  readonly parent: Resource | undefined
}

export type Existing = Resource & { readonly stat: Stat }

export interface Subtree {
  /** The identifiers of the folder and of all folders below it. */
  readonly folders: ReadonlySet<string>
  /** Whether a folder is reached twice, or one above is reached again. */
  readonly hasLoop: boolean
  /** Whether it has services, queues or other objects that WebDAV does not show. */
  readonly hasOthers: boolean
  /** The first file or folder in it that is write-protected. */
  readonly firstProtected: Resource | undefined
}

/**
 * A name also finds the same text with its accents in another form, and the result has the stored names.
 * @param isNew - the request gives the last name to a file or folder, so that name only means itself.
 * @throws Refusal 508 if the path passes a folder twice.
 */
export async function locate(files: Files, root: Resource, names: readonly string[], isNew = false): Promise<Resource> {
  if (names.length > pathComponentsMax)
    throw new Refusal(414, 'too-large', `A path can have at most ${pathComponentsMax} names.`)
  let resource = root
  for (const [at, name] of names.entries()) {
    const child = childOf(resource, name, undefined)
    const stat = resource.stat?.kind === 'folder' ? await files.stat(pathOf(child)).catch(ifAbsent) : undefined
    const isMeant = stat !== undefined && (stat.name === name || !isNew || at < names.length - 1)
    resource = isMeant ? childOf(resource, stat.name, stat) : child
    if (isLoop(resource)) throw loop(resource)
  }
  return await followed(files, resource)
}

/** A link that does not lead to a file stays as it is. It is listed, and reading it fails with the reason. */
async function followed<Each extends Resource>(files: Files, resource: Each): Promise<Each> {
  const { stat: link } = resource
  if (!isLink(link)) return resource
  try {
    const { stat } = await followLinks(files, pathOf(resource))
    return stat.kind === 'file'
      ? { ...resource, link, stat: { ...stat, name: link.name, version: link.version } }
      : resource
  } catch (error) {
    if (!isCardumenError(error)) throw error
    return resource
  }
}

/**
 * The files and folders in a folder. Links to a folder above are left out, so that a client's walk ends. An object that
 * does not answer is shown as a folder: a client that mirrors it then fails on it, instead of deleting its copies.
 */
export async function* membersOf(files: Files, folder: Resource): AsyncGenerator<Existing> {
  for await (const listed of files.list(pathOf(folder), { stat: true })) {
    if (listed.unreachable?.code === 'file-changed') throw listed.unreachable
    const stat: Stat = listed.unreachable === undefined ? listed : { ...listed, kind: 'folder' }
    const member = { ...childOf(folder, stat.name, stat), stat }
    if (stat.kind !== 'other' && !isLoop(member)) yield await followed(files, member)
  }
}

export async function subtreeOf(files: Files, top: Resource): Promise<Subtree> {
  const subtree = { folders: new Set<string>(), hasLoop: false, hasOthers: false }
  let firstProtected: Resource | undefined
  const visit = async (resource: Resource): Promise<void> => {
    if (resource.stat?.unreachable !== undefined) throw resource.stat.unreachable
    if (isProtected(resource.link ?? resource.stat ?? {})) firstProtected ??= resource
    subtree.hasOthers ||= resource.stat?.kind === 'other'
    if (resource.stat?.kind !== 'folder') return
    if (isLoop(resource) || subtree.folders.has(idOf(resource.stat))) return void (subtree.hasLoop = true)
    subtree.folders.add(idOf(resource.stat))
    for await (const stat of files.list(pathOf(resource), { stat: true }))
      await visit(childOf(resource, stat.name, stat))
  }
  await visit(top)
  return { ...subtree, firstProtected }
}

export function childOf(parent: Resource, name: string, stat: Stat | undefined): Resource {
  return { names: [...parent.names, name], stat, parent }
}

export function pathOf({ names }: Resource): string {
  return `/${names.join('/')}`
}

export function idOf({ capability }: Stat): string {
  const { port, object } = Capability.partsOf(capability)
  return `${port}.${object}`
}

/** Identifies a name in its folder, and the folder that it leads to, if any. The last one is the most specific. */
export function identifiersOf({ names, stat, parent }: Resource): readonly string[] {
  return [
    ...(parent?.stat === undefined ? [] : [`${idOf(parent.stat)}/${names.at(-1)}`]),
    ...(stat?.kind === 'folder' ? [idOf(stat)] : []),
  ]
}

/** The folder that an identifier of `identifiersOf` means, or that holds the name which it means. */
export function folderIn(identifier: string): string {
  return identifier.split('/')[0] ?? ''
}

/** Whether `inner` is `outer`, or is reached through it. */
export function isWithin(inner: Resource | undefined, outer: Resource): boolean {
  if (inner === undefined) return false
  const identifiers = identifiersOf(outer)
  return identifiersOf(inner).some((each) => identifiers.includes(each)) || isWithin(inner.parent, outer)
}

/** @throws Refusal 404 unless it is a file or a folder. */
export function existing(resource: Resource): Existing {
  const { stat } = resource
  if (stat !== undefined && stat.kind !== 'other') return { ...resource, stat }
  throw new Refusal(404, 'name-unknown', `${pathOf(resource)} does not exist.`)
}

/** Returns the folder in which the name can be entered, replaced or removed. @throws Refusal 403, 409. */
export function writableParentOf(resource: Resource): Resource {
  const { parent, stat } = resource
  if (parent === undefined) throw new Refusal(403, 'access-refused', 'The root cannot be replaced, moved or removed.')
  if (parent.stat?.kind !== 'folder')
    throw new Refusal(409, 'not-a-directory', `${pathOf(parent)} is not a folder; create it first.`)
  checkMayModify(parent)
  if (stat?.kind === 'other') throw new Refusal(403, 'wrong-kind', `${pathOf(resource)} is not a file or a folder.`)
  return parent
}

/** The directory checks its own changes. Locks and properties are not among them, and an upload should fail early. */
export function checkMayModify(resource: Resource): void {
  const capability = resource.stat?.capability
  const mayModify =
    capability !== undefined &&
    hasRights(capability.rights, rights.modify) &&
    Capability.partsOf(capability).caveats.every((each) => each.kind !== 'operations' || each.names.includes('replace'))
  if (!mayModify) throw new Refusal(403, 'right-missing', `This needs the right modify for ${pathOf(resource)}.`)
}

/** @throws CardumenError `access-refused`. */
export function checkUnprotected(resource: Resource | undefined): void {
  if (resource?.stat !== undefined && isProtected(resource.link ?? resource.stat))
    throw protectedError(pathOf(resource))
}

export function loop(resource: Resource): Refusal {
  const message = `${pathOf(resource)} leads to a folder twice; remove the link with "cardumen rm".`
  return new Refusal(508, 'loop-detected', message)
}

function isLoop({ stat, parent }: Resource): boolean {
  if (stat?.kind !== 'folder') return false
  for (let above = parent; above?.stat !== undefined; above = above.parent)
    if (idOf(above.stat) === idOf(stat)) return true
  return false
}

const ifAbsent = recoverWith(undefined, 'name-unknown')
