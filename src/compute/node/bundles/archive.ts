/**
 * The format of a bundle.
 *
 *     u32 length of the index (little-endian) │ the index, as JSON │ the bytes of its files, in its order
 *
 * Paths are relative to the bundle's folder, with `/` between their parts. An archive has no times and no absolute
 * paths, so the same files give the same digest on every host.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { listOf, objectOf, optional, text, truth, wholeNumber } from '../../../kernel/schemas.ts'
import { cannotSend } from '../../bundles/interface.ts'
import { checkedJson } from '../../../core/node/local/checked-json.ts'

export const bundleFilesMax = 20_000
export const archiveFormat = 1
const lengthBytes = 4

interface Link {
  readonly path: string
  readonly target: string
}

export interface ArchiveIndex {
  readonly format: number
  readonly module: string
  /** The query of the module's URL, with its `?`. */
  readonly query: string
  /** The folder that stands for the sender's project; empty for the bundle's own. */
  readonly project: string
  /** A native addon among the files, and the platform that has packed it. */
  readonly addon?: { readonly path: string; readonly platform: string } | undefined
  /** The modules that its program loads first. */
  readonly preloads?: readonly string[] | undefined
  readonly files: readonly {
    readonly path: string
    readonly sizeBytes: number
    readonly isExecutable?: boolean | undefined
  }[]
  readonly links: readonly Link[]
  /** Their targets are relative to the folder of the host's own copy of Cardumen. */
  readonly ownLinks: readonly Link[]
}

const name = text(4_096)
const links = listOf(objectOf({ path: name, target: name }), bundleFilesMax)
const indexSchema = objectOf({
  format: wholeNumber(),
  module: name,
  query: name,
  project: name,
  addon: optional(objectOf({ path: name, platform: name })),
  preloads: optional(listOf(name, bundleFilesMax)),
  files: listOf(objectOf({ path: name, sizeBytes: wholeNumber(), isExecutable: optional(truth()) }), bundleFilesMax),
  links,
  ownLinks: links,
})

export function writeArchive(index: ArchiveIndex, files: readonly Uint8Array[]): Uint8Array {
  const json = Buffer.from(JSON.stringify(index))
  const length = Buffer.alloc(lengthBytes)
  length.writeUInt32LE(json.length)
  const bytes = Buffer.concat([length, json, ...files])
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
}

/**
 * Takes an archive, or only its head: everything before the first file.
 * @throws CardumenError `state-damaged`, also for a path that could lead out of the bundle; `module-differs`.
 */
export function readHead(bytes: Uint8Array): { readonly index: ArchiveIndex; readonly headBytes: number } {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const headBytes = lengthBytes + (buffer.length < lengthBytes ? 0 : buffer.readUInt32LE())
  const json = buffer.toString('utf8', lengthBytes, headBytes)
  const format = checkedJson(objectOf({ format: wholeNumber() }), json)?.format ?? archiveFormat
  if (format > archiveFormat) throw cannotSend('a newer release of Cardumen has packed it.')
  const index = checkedJson(indexSchema, json)
  if (index === undefined) throw damagedBundle('its index cannot be read')
  checkPaths(index)
  return { index, headBytes }
}

export function damagedBundle(why: string): CardumenError {
  return new CardumenError('state-damaged', `The bundle is damaged: ${why}.`, { executed: 'no' })
}

export function isBelowAny(path: string, folders: ReadonlySet<string>): boolean {
  for (let end = path.indexOf('/'); end !== -1; end = path.indexOf('/', end + 1))
    if (folders.has(path.slice(0, end))) return true
  return false
}

function checkPaths({ module, preloads = [], project, files, links: inner, ownLinks }: ArchiveIndex): void {
  const all = [...inner, ...ownLinks]
  const written = [module, ...[...files, ...all].map(({ path }) => path), ...(project === '' ? [] : [project])]
  const targets = [...preloads, ...all.map(({ target }) => target).filter((target) => target !== '')]
  // Compared without case, as some file systems do.
  const linkPaths = new Set(all.map(({ path }) => path.toLowerCase()))
  const outside =
    [...written, ...targets].find((path) => path.split('/').some((part) => /^\.{0,2}$|[\\\0]/.test(part))) ??
    written.find((path) => isBelowAny(path.toLowerCase(), linkPaths))
  if (outside !== undefined) throw damagedBundle(`the path ${JSON.stringify(outside)} leaves its folder`)
}
