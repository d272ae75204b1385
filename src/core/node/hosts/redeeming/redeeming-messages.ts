/**
 * How a token is redeemed: three lines of JSON over TLS 1.3.
 *
 *     joiner                                   agent
 *        <── greeting: certificates, time ───────   the joiner checks them against the token's fingerprint
 *        ─── request: token id, proof, location ───>   the agent enters the host and spends the token, in one
 *        transaction
 *        <── reply: sealed credentials ──────────   or a refusal
 *
 * The token's secret is never sent. The proof is valid only on its own connection, so its receiver cannot pass it on.
 */
import { createHmac } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { objectOf, optional, type Schema, text, wholeNumber } from '../../../../kernel/schemas.ts'
import { checkedJson } from '../../local/checked-json.ts'

const word = text(256)
const long = text(1_048_576)

export const greetingSchema = objectOf({ authority: long, certificate: long, nowMs: wholeNumber() })
export const requestSchema = objectOf({
  id: word,
  proof: word,
  attempt: word,
  name: word,
  site: optional(word),
  address: word,
})
export const replySchema = objectOf({
  sealed: optional(long),
  refusal: optional(objectOf({ code: word, message: long, hint: optional(long) })),
})

export type MessageOf<Of> = Of extends Schema<infer Value> ? Value : never

/** For the whole exchange, which includes the agent's requests to the engine. */
export const exchangeMsMax = 30_000

export function proofOf(socket: TLSSocket, proofKey: Uint8Array): string {
  const binding = socket.exportKeyingMaterial(32, 'EXPORTER-cardumen-token', Buffer.alloc(0))
  return createHmac('sha256', proofKey).update(binding).digest('hex')
}

export function lineOf(message: object): string {
  return `${JSON.stringify(message)}\n`
}

/** The sides alternate, so nothing follows a line. */
export async function receive<Value>(socket: TLSSocket, schema: Schema<Value>, lengthMax: number): Promise<Value> {
  let line = ''
  for await (const chunk of socket.setEncoding('utf8').iterator({ destroyOnReturn: false })) {
    line += String(chunk)
    if (line.length > lengthMax || line.endsWith('\n')) break
  }
  const message = line.length > lengthMax ? undefined : checkedJson(schema, line)
  if (message === undefined) throw new Error(line === '' ? 'it closed the connection' : 'it sent a malformed message')
  return message
}
