/** Reads the body of a request into memory, up to a limit. */
import type { IncomingMessage } from 'node:http'
import { Refusal } from './failure.ts'

/** @throws Refusal 413. Answer it with `connection: close`, since the rest of the body stays unread. */
export async function readBody(request: IncomingMessage, sizeBytesMax: number): Promise<Buffer> {
  const check = (sizeBytes: number): void => {
    if (sizeBytes > sizeBytesMax) throw new Refusal(413, 'too-large', `The request is over ${sizeBytesMax} bytes.`)
  }
  check(Number(request.headers['content-length'] ?? 0))
  const chunks: Buffer[] = []
  let readBytes = 0
  for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    check((readBytes += chunk.length))
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

/** What a body parser of the user's server has made of the body; undefined if the body is still unread. */
export function parsedBody(request: IncomingMessage): { readonly body?: unknown } | undefined {
  return request.readableEnded ? (request as { readonly body?: unknown }) : undefined
}
