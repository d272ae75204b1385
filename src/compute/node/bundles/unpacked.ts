/**
 * The folder of one unpacked bundle.
 *
 *     head                    the archive up to its first file
 *     package.json            ends Node's search for one, which would otherwise reach the host's project
 *     node_modules/cardumen   a link to the host's own copy
 *     files/                  the files of the archive
 *
 * Nothing is synced. Instead, the digest is computed again from the folder before each use.
 */
import { createHash, hash } from 'node:crypto'
import { mkdir, readFile, realpath, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type ArchiveIndex, damagedBundle, readHead } from './archive.ts'
import { hostLinks } from './bundle-links.ts'
import { ownFolder } from './own-package.ts'

const ownLink = 'node_modules/cardumen'
const filesAtOnce = 32
const newFile = { flag: 'wx', mode: 0o600 } as const

export function filesOf(folder: string): string {
  return join(folder, 'files')
}

/**
 * @param finalFolder - what `folder` will be renamed to.
 * @throws CardumenError `state-damaged` before anything is written; the errors of the file system.
 */
export async function unpack(archive: Uint8Array, digest: string, folder: string, finalFolder = folder): Promise<void> {
  if (hash('sha256', archive) !== digest) throw damagedBundle(`its hash is not ${digest}`)
  const { index, headBytes } = readHead(archive)
  const root = filesOf(folder)
  let end = headBytes
  const files = index.files.map(({ sizeBytes, ...file }) => ({
    ...file,
    bytes: archive.subarray(end, (end += sizeBytes)),
  }))
  if (end !== archive.length) throw damagedBundle('its size is not that of its files')
  const parents = [...files, ...index.links, ...index.ownLinks].map(({ path }) => dirname(join(root, path)))
  for (const each of new Set([dirname(join(folder, ownLink)), join(root, index.project), ...parents]))
    await mkdir(each, { recursive: true, mode: 0o700 })
  for (let start = 0; start < files.length; start += filesAtOnce) {
    const some = files.slice(start, start + filesAtOnce)
    await Promise.all(
      some.map(({ path, bytes, isExecutable = false }) =>
        writeFile(join(root, path), bytes, isExecutable ? { ...newFile, mode: 0o500 } : newFile),
      ),
    )
  }
  for (const { path, target } of index.links)
    await hostLinks.within(join(root, path), join(root, target), join(filesOf(finalFolder), target))
  for (const { path, target } of index.ownLinks) await hostLinks.toOwnFile(join(root, path), join(ownFolder, target))
  await hostLinks.toOwnPackage(join(folder, ownLink), ownFolder)
  await writeFile(join(folder, 'package.json'), '{}\n', newFile)
  await writeFile(join(folder, 'head'), archive.subarray(0, headBytes), newFile)
}

/** Undefined if the folder is missing, or its files are not those of the archive. */
export async function verified(folder: string, digest: string): Promise<ArchiveIndex | undefined> {
  try {
    const head = await readFile(join(folder, 'head'))
    const { index } = readHead(head)
    const running = createHash('sha256').update(head)
    for (let start = 0; start < index.files.length; start += filesAtOnce) {
      const some = index.files.slice(start, start + filesAtOnce)
      for (const bytes of await Promise.all(some.map(({ path }) => readFile(join(filesOf(folder), path)))))
        running.update(bytes)
    }
    JSON.parse(await readFile(join(folder, 'package.json'), 'utf8'))
    await realpath(join(folder, ownLink))
    return running.digest('hex') === digest ? index : undefined
  } catch {
    return undefined
  }
}
