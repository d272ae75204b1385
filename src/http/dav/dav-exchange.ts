/** One request that was admitted, with what its method needs to answer it. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Clock } from '../../platform/clock.ts'
import type { Files } from '../../files/storage/interface.ts'
import { drained } from '../http-responses.ts'
import { Refusal } from '../http-failure.ts'
import type { ChecksumTable } from './checksum-table.ts'
import type { LockTable } from './dav-lock-table.ts'
import type { PropertyTable } from './property-table.ts'
import type { Resource } from './dav-tree.ts'
import type { Urls } from './urls.ts'
import { documentStart } from './dav-xml.ts'

export interface Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** Aborts when the client has left. */
  readonly signal: AbortSignal
  /** Gives the client more time for the rest of the body. */
  readonly onProgress: () => void
  /** Below the request's capability, with only its rights. */
  readonly files: Files
  readonly root: Resource
  /** Undefined if the root was given as a capability. */
  readonly rootPath: string | undefined
  /** The branch of the request's capability. */
  readonly principal: string
  readonly urls: Urls
  readonly clock: Clock
  readonly locks: LockTable
  readonly properties: PropertyTable
  readonly checksums: ChecksumTable
}

export type Method = (exchange: Exchange, resource: Resource) => Promise<void>

export const xmlType = 'application/xml; charset=utf-8'

/** A refusal for which RFC 4918 has an element, which clients expect as the body. */
export class FailedCondition extends Refusal {
  readonly xml: string

  constructor(status: number, xml: string) {
    super(status, 'condition-failed', xml)
    this.xml = xml
  }
}

export function headerOf({ request }: Exchange, name: string): string | undefined {
  return request.headers[name]?.toString()
}

/** Returns the first of `allowed` if the header is absent. @throws Refusal 400. */
export function choiceOf(exchange: Exchange, name: string, allowed: readonly [string, ...string[]]): string {
  const value = headerOf(exchange, name)?.toLowerCase() ?? allowed[0]
  if (allowed.includes(value)) return value
  throw new Refusal(400, 'header-invalid', `The header "${name}" must be ${allowed.join(' or ')} here.`)
}

export function sendStatus({ response }: Exchange, status: number): void {
  response.statusCode = status
  response.end()
}

export function sendXml(response: ServerResponse, status: number, rootName: string, content: string): void {
  const body = `${documentStart(rootName)}${content}</D:${rootName}>\n`
  response.writeHead(status, { 'content-type': xmlType, 'content-length': Buffer.byteLength(body) }).end(body)
}

/** Takes a piece only when the client has room. The status waits for the first, so an early error gets its own. */
export async function sendPieces(
  { response, signal }: Pick<Exchange, 'response' | 'signal'>,
  status: number,
  headers: Readonly<Record<string, string | number>>,
  pieces: AsyncIterable<string | Uint8Array> | readonly never[],
): Promise<void> {
  const begun = (): ServerResponse => (response.headersSent ? response : response.writeHead(status, headers))
  for await (const piece of pieces) if (!begun().write(piece)) await drained(response, signal)
  begun().end()
}
