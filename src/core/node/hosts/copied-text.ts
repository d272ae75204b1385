/** A value as one word that people copy between machines: a scheme and, as base64url, its JSON with a checksum. */
import { fromBase64Url, toBase64Url } from '../../../base/base64url.ts'
import { crc32 } from '../../../base/crc32.ts'
import type { Schema } from '../../../kernel/schemas.ts'
import { checkedJson } from '../local/checked-json.ts'

const checksumBytes = 4

export function toCopiedText(scheme: string, value: object): string {
  const json = Buffer.from(JSON.stringify(value))
  return scheme + toBase64Url(Buffer.concat([json, checksumOf(json)]))
}

/** Ignores white space, which terminals and mail insert into long lines. Undefined if the text is damaged. */
export function fromCopiedText<Value>(scheme: string, schema: Schema<Value>, given: string): Value | undefined {
  const compact = given.replaceAll(/\s/g, '')
  const bytes = (compact.startsWith(scheme) && fromBase64Url(compact.slice(scheme.length))) || new Uint8Array(0)
  const json = bytes.subarray(0, -checksumBytes)
  return checksumOf(json).equals(bytes.subarray(-checksumBytes)) ? checkedJson(schema, json) : undefined
}

function checksumOf(bytes: Uint8Array): Buffer {
  const checksum = Buffer.alloc(checksumBytes)
  checksum.writeUInt32BE(crc32(bytes) >>> 0)
  return checksum
}
