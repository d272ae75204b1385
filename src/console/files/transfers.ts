/** Uploads and downloads, which pass through a piece at a time. The handler has admitted their requests. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { checkedPath, lastName } from '../../admin/path-text.ts'
import { followLinks } from '../../admin/symbolic-links.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { ChangeGuard } from '../../http/dav/change-guard.ts'
import { sendPieces } from '../../http/dav/dav-exchange.ts'
import { Refusal } from '../../http/http-failure.ts'
import { parsedBody, piecesOf } from '../../http/request-body.ts'
import { markedPath } from '../../files/storage/inspect.ts'
import type { Files } from '../../files/storage/interface.ts'
import type { System } from '../../system/system.ts'

export interface Transfer {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly parameters: URLSearchParams
  /** Aborts when the browser has left, or the console closes. */
  readonly signal: AbortSignal
}

/** Stores the body at `path`, and creates the folders above it. Only with `overwrite` may a file be there already. */
export async function upload(system: System, files: Files, transfer: Transfer): Promise<void> {
  const { request, response, parameters, signal } = transfer
  const path = checkedPath(parameters.get('path') ?? '')
  // What is left of the body would be stored as an empty file.
  if (parsedBody(request) !== undefined)
    throw new Refusal(
      400,
      'input-refused',
      'A body parser of the server has read the file. Mount the console before it.',
    )
  const expected = parameters.has('overwrite') ? undefined : 'absent'
  const guard = new ChangeGuard(system, files)
  await guard.checkWrite(path, await guard.statOf(path))
  try {
    await files.put(path, piecesOf(request, response), { expected, parents: true, signal })
  } catch (cause) {
    if (expected === undefined || !isCardumenError(cause, 'name-clash')) throw cause
    throw new CardumenError('name-exists', `${markedPath(path)} exists already.`, { cause })
  }
}

/** Whatever the file contains, a browser only saves it: a page of the console's origin could use the session. */
export async function download(files: Files, transfer: Transfer): Promise<void> {
  const { response, parameters, signal } = transfer
  const path = checkedPath(parameters.get('path') ?? '')
  const { stat } = await followLinks(files, path)
  if (stat.kind !== 'file') throw new CardumenError('wrong-kind', `${markedPath(path)} is not a file.`)
  const headers = {
    'content-type': 'application/octet-stream',
    'content-disposition': `attachment; filename*=UTF-8''${headerValueOf(lastName(path))}`,
    'content-security-policy': "default-src 'none'; frame-ancestors 'none'; sandbox",
    'content-length': stat.sizeBytes,
  }
  // A file of an exported folder can change its size while it is read.
  response.strictContentLength = true
  // By capability, so that the bytes belong to the headers even if the name is replaced meanwhile.
  await sendPieces(transfer, 200, headers, files.stream(stat.capability, { signal }))
}

/** RFC 8187 allows fewer characters than a URL does. */
function headerValueOf(name: string): string {
  return encodeURIComponent(name).replace(/['()*]/g, (character) => `%${character.charCodeAt(0).toString(16)}`)
}
