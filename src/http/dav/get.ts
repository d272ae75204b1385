/** GET and HEAD: a file or one range of it, or the names in a folder as text. */
import { followLinks, isLink } from '../../admin/symbolic-links.ts'
import { visible } from '../../base/safe-text.ts'
import { fileNamesIn } from '../../files/storage/inspect.ts'
import type { FileStat, ReadFileOptions } from '../../files/storage/interface.ts'
import { Refusal } from '../http-failure.ts'
import { checkConditions, etagOf } from './conditions.ts'
import { type Exchange, headerOf, sendPieces } from './dav-exchange.ts'
import { existing, locate, membersOf, pathOf, type Resource } from './dav-tree.ts'

const textType = 'text/plain; charset=utf-8'
/** Only types that a browser does not run. HTML, SVG, XML and scripts are sent as plain bytes. */
const typesByExtension = new Map(
  Object.entries({
    txt: textType,
    md: textType,
    csv: 'text/csv',
    json: 'application/json',
    pdf: 'application/pdf',
    zip: 'application/zip',
    gif: 'image/gif',
    jpeg: 'image/jpeg',
    jpg: 'image/jpeg',
    png: 'image/png',
    webp: 'image/webp',
    mp3: 'audio/mpeg',
    mp4: 'video/mp4',
    webm: 'video/webm',
  }),
)

export function mediaTypeOf({ names }: Resource): string {
  const extension = /\.(\w+)$/.exec(names.at(-1) ?? '')?.[1] ?? ''
  return typesByExtension.get(extension.toLowerCase()) ?? 'application/octet-stream'
}

export async function onGet(exchange: Exchange, located: Resource): Promise<void> {
  const { request, response } = exchange
  const resource = hasLink(located) ? await fileBehindLinks(exchange, located) : located
  const { stat } = existing(resource)
  const isHead = request.method === 'HEAD'
  const etag = etagOf(stat)
  if (etag !== undefined) response.setHeader('etag', etag)
  await checkConditions(exchange, resource)
  if (stat.kind !== 'file')
    return await sendPieces(exchange, 200, { 'content-type': textType }, isHead ? [] : linesOf(exchange, resource))
  const modified = new Date(stat.modifiedMs).toUTCString()
  const range = !isHead && allowsRange(exchange, etag) ? rangeOf(exchange, stat.sizeBytes) : undefined
  const sha256 = await exchange.checksums.sha256Of(stat, exchange.signal)
  const headers = {
    'accept-ranges': 'bytes',
    'content-length': (range ?? stat).sizeBytes,
    'content-type': mediaTypeOf(resource),
    'last-modified': modified,
    ...(sha256 !== undefined && {
      'repr-digest': `sha-256=:${Buffer.from(sha256, 'hex').toString('base64')}:`,
    }),
    ...(range && { 'content-range': `bytes ${range.offset}-${range.offset + range.sizeBytes - 1}/${stat.sizeBytes}` }),
  }
  // A file of an exported folder can change its size while it is read.
  response.strictContentLength = !isHead
  // By capability, so that the bytes belong to the headers even if the name is replaced meanwhile.
  await sendPieces(exchange, range ? 206 : 200, headers, isHead ? [] : piecesOf(exchange, stat, range ?? {}))
}

/** Whether the path has a link that `locate` has not followed. */
function hasLink(resource: Resource | undefined): boolean {
  return resource !== undefined && (isLink(resource.stat) || hasLink(resource.parent))
}

/** A link to a folder is listed as a file, so a mirror would store the folder's names as its contents. */
async function fileBehindLinks({ files, root }: Exchange, resource: Resource): Promise<Resource> {
  const { path, stat } = await followLinks(files, pathOf(resource))
  if (stat.kind !== 'file')
    throw new Refusal(409, 'wrong-kind', `${pathOf(resource)} leads to ${path}, which is not a file.`)
  return await locate(files, root, fileNamesIn(path))
}

/** A file without a digest can change in place. Its last piece waits for a check, so that a mixed answer is never complete. */
async function* piecesOf({ files }: Exchange, stat: FileStat, range: ReadFileOptions): AsyncGenerator<Uint8Array> {
  const pieces = files.stream(stat.capability, range)
  if (stat.digest !== undefined) return yield* pieces
  let last: Uint8Array | undefined
  for await (const piece of pieces) {
    if (last !== undefined) yield last
    last = piece
  }
  if (etagOf(await files.stat(stat.capability)) !== etagOf(stat))
    throw new Refusal(409, 'file-changed', 'The file has changed while it was read; start again.')
  if (last !== undefined) yield last
}

/** A date does not identify a version: two can be written in one second, and a writer can set any time. */
function allowsRange(exchange: Exchange, etag: string | undefined): boolean {
  const wanted = headerOf(exchange, 'if-range')
  if (wanted !== undefined) return wanted === etag
  return headerOf(exchange, 'if-unmodified-since') === undefined || headerOf(exchange, 'if-match') === etag
}

/** Several ranges or a malformed one get the whole file, as HTTP allows. @throws Refusal 416. */
function rangeOf(exchange: Exchange, fileBytes: number): { offset: number; sizeBytes: number } | undefined {
  const [, first = '', last = ''] = /^bytes=(\d*)-(\d*)$/i.exec(headerOf(exchange, 'range') ?? '') ?? []
  if (first + last === '' || (last !== '' && Number(last) < Number(first))) return undefined
  const offset = first === '' ? Math.max(0, fileBytes - Number(last)) : Number(first)
  const end = first === '' || last === '' ? fileBytes : Math.min(fileBytes, Number(last) + 1)
  if (offset < end) return { offset, sizeBytes: end - offset }
  exchange.response.setHeader('content-range', `bytes */${fileBytes}`)
  throw new Refusal(416, 'range-invalid', `The range is outside the file, which has ${fileBytes} bytes.`)
}

async function* linesOf({ files }: Exchange, folder: Resource): AsyncGenerator<string> {
  for await (const { stat } of membersOf(files, folder))
    yield `${visible(stat.name)}${stat.kind === 'folder' ? '/' : ''}\n`
}
