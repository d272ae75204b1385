/** AWS Signature Version 4, for requests to S3. It is shorter than the options of a library that has it. */
import { createHmac, hash } from 'node:crypto'
import type { Credentials } from './bucket-credentials.ts'
import { realDateMs } from '../../../os/own-reading.ts'

interface Unsigned {
  readonly method: string
  /** Its path needs no escapes, and its query is from `queryOf`. */
  readonly url: URL
  /** The SHA-256 of the body in hexadecimal, which the server checks. */
  readonly bodyDigest: string
  /** Its MD5 in Base64. */
  readonly bodyMd5?: string | undefined
  readonly region: string
}

/** The query in its canonical form, so that what is sent is what is signed. */
export function queryOf(parameters: Readonly<Record<string, string>>): string {
  const escape = (text: string): string =>
    encodeURIComponent(text).replace(/[!'()*]/g, (each) => `%${each.charCodeAt(0).toString(16).toUpperCase()}`)
  return Object.keys(parameters)
    .sort()
    .map((name) => `${name}=${escape(parameters[name] ?? '')}`)
    .join('&')
}

/** The headers that authenticate a request. */
export function signedHeaders(request: Unsigned, credentials: Credentials): Record<string, string> {
  const { method, url, bodyDigest, bodyMd5, region } = request
  const time = new Date(realDateMs()).toISOString().replace(/[-:]|\.\d+/g, '')
  // In the order of their names.
  const headers = {
    ...(bodyMd5 !== undefined && { 'content-md5': bodyMd5 }),
    host: url.host,
    'x-amz-content-sha256': bodyDigest,
    'x-amz-date': time,
    ...(credentials.token !== undefined && { 'x-amz-security-token': credentials.token }),
  }
  const names = Object.keys(headers).join(';')
  const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}`)
  const canonical = [method, url.pathname, url.search.slice(1), ...lines, '', names, bodyDigest].join('\n')
  const scope = [time.slice(0, 8), region, 's3', 'aws4_request']
  const signed = ['AWS4-HMAC-SHA256', time, scope.join('/'), hash('sha256', canonical)].join('\n')
  let key = Buffer.from(`AWS4${credentials.secret}`)
  for (const text of [...scope, signed]) key = createHmac('sha256', key).update(text).digest()
  const fields = `Credential=${credentials.id}/${scope.join('/')}, SignedHeaders=${names}, Signature=${key.toString('hex')}`
  return { ...headers, authorization: `AWS4-HMAC-SHA256 ${fields}` }
}
