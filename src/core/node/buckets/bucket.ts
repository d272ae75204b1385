/** `ObjectStore` in a bucket of Amazon S3, or of any server that speaks its protocol. */
import { hash } from 'node:crypto'
import { plainView } from '../../../base/bytes.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { attempt } from '../../../base/thrown.ts'
import { bucketLoginOf } from '../../../os/host-login.ts'
import type { ObjectStore } from '../../../platform/object-store.ts'
import { type BucketAddress, parseBucketAddress } from './bucket-address.ts'
import { type Credentials, type CredentialSource, credentialsFrom } from './bucket-credentials.ts'
import { type Answer, elementOf, exchange, type Request } from './bucket-exchange.ts'
import { queryOf, signedHeaders } from './signature.ts'

const messageCharactersMax = 300
const nothing = new Uint8Array(0)
const expiryCodes = ['ExpiredToken', 'TokenRefreshRequired', 'InvalidToken']
const keysHint =
  'Check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, or the CARDUMEN_CONTENTS_* keys if they are set.'
const hints: Readonly<Record<string, string>> = {
  NoSuchBucket: 'Create the bucket, or correct its name.',
  InvalidAccessKeyId: `${keysHint} For a server other than Amazon's, set AWS_ENDPOINT_URL.`,
  SignatureDoesNotMatch: keysHint,
  ExpiredToken: keysHint,
  InvalidToken: keysHint,
  AccessDenied: 'Allow s3:GetObject, s3:PutObject, s3:DeleteObject, s3:AbortMultipartUpload and s3:ListBucket.',
  RequestTimeTooSkewed: "Correct this machine's clock.",
}

interface Call extends Pick<Request, 'method' | 'body'> {
  readonly query?: Readonly<Record<string, string>>
  readonly range?: { readonly offset: number; readonly sizeBytes: number }
  /** Codes of errors that are returned instead of thrown. */
  readonly accepts?: readonly string[]
  readonly signal?: Signal | undefined
}

interface SignedAnswer extends Answer {
  /** Those of the last attempt. */
  readonly credentials: Credentials
}

export class Bucket implements ObjectStore {
  readonly name: string
  /** An upload may have 10,000 parts, and some servers want them all of one size. */
  readonly partBytes = 16 * 1_048_576
  readonly #address: BucketAddress
  readonly #credentials: CredentialSource
  readonly #closed: Signal | undefined

  /** @param closed - cancels all requests. @throws CardumenError `option-invalid`. */
  constructor(address: string, closed?: Signal, variables: NodeJS.ProcessEnv = bucketLoginOf(process.env)) {
    this.#address = parseBucketAddress(address, variables)
    this.name = this.#address.name
    this.#credentials = credentialsFrom(variables, this.#address.region, closed)
    this.#closed = closed
  }

  async put(object: string, body: Uint8Array, signal?: Signal): Promise<void> {
    await this.#call(object, { method: 'PUT', body, signal })
  }

  async beginUpload(object: string, signal?: Signal): Promise<string> {
    const { body } = await this.#call(object, { method: 'POST', query: { uploads: '' }, body: nothing, signal })
    return elementOf(body, 'UploadId') ?? this.#throwMalformed()
  }

  async putPart(object: string, uploadId: string, index: number, body: Uint8Array, signal?: Signal): Promise<string> {
    const query = { partNumber: String(index + 1), uploadId }
    return (await this.#call(object, { method: 'PUT', query, body, signal })).headers.etag ?? this.#throwMalformed()
  }

  async completeUpload(object: string, uploadId: string, receipts: readonly string[], signal?: Signal): Promise<void> {
    const parts = receipts.map((tag, at) => `<Part><PartNumber>${at + 1}</PartNumber><ETag>${tag}</ETag></Part>`)
    const body = Buffer.from(`<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`)
    const answer = await this.#call(object, {
      method: 'POST',
      query: { uploadId },
      body,
      accepts: ['NoSuchUpload'],
      signal,
    })
    // An earlier attempt may have completed it. Or this one may have been cut off while the server kept it waiting.
    if (answer.body.includes('<CompleteMultipartUploadResult') || (await this.read(object, 0, 1, signal))) return
    throw answer.error === undefined ? this.#throwMalformed() : this.#refusal('POST', answer)
  }

  async read(object: string, offset: number, sizeBytes: number, signal?: Signal): Promise<Uint8Array | undefined> {
    const accepts = ['NoSuchKey', 'InvalidRange', 'HTTP status 416']
    const { error, body } = await this.#call(object, { method: 'GET', range: { offset, sizeBytes }, accepts, signal })
    if (error !== undefined) return error === 'NoSuchKey' ? undefined : nothing
    // A small buffer is part of a pool, which its reader must not see or transfer.
    return body.length === body.buffer.byteLength ? plainView(body) : new Uint8Array(body)
  }

  async remove(object: string, uploadId?: string): Promise<void> {
    const accepts = ['NoSuchUpload', 'NoSuchKey']
    if (uploadId !== undefined) await this.#call(object, { method: 'DELETE', query: { uploadId }, accepts })
    await this.#call(object, { method: 'DELETE', accepts })
  }

  async #call(object: string, { method, body, query = {}, range, accepts = [], signal }: Call): Promise<SignedAnswer> {
    const { base, region } = this.#address
    const url = new URL(base + object)
    url.search = queryOf(query)
    const digest = await crypto.subtle.digest('SHA-256', (body ?? nothing) as Uint8Array<ArrayBuffer>)
    // A bucket with Object Lock needs a checksum, and all servers know this one. Node lacks MD5 in FIPS mode.
    const bodyMd5 = method === 'PUT' ? attempt(() => hash('md5', body ?? nothing, 'base64')) : undefined
    const unsigned = { method, url, region, bodyDigest: Buffer.from(digest).toString('hex'), bodyMd5 }
    let credentials!: Credentials
    const headers = async (): Promise<Record<string, string>> => ({
      ...signedHeaders(unsigned, (credentials = await this.#credentials())),
      ...(range && { range: `bytes=${range.offset}-${range.offset + range.sizeBytes - 1}` }),
    })
    const either = AbortSignal.any([signal ?? [], this.#closed ?? []].flat())
    const request = { label: this.name, method, url, headers, body, expectedBytes: range?.sizeBytes, signal: either }
    let answer = { ...(await exchange(request)), credentials }
    if (
      expiryCodes.includes(answer.error ?? '') &&
      (await this.#credentials(credentials)).token !== answer.credentials.token
    )
      answer = { ...(await exchange(request)), credentials }
    if (answer.error === undefined || accepts.includes(answer.error)) return answer
    throw this.#refusal(method, answer)
  }

  /** It has no cause, and only the code and message of the answer: the rest may repeat the request's token. */
  #refusal(method: string, { status, headers, body, error = '', credentials }: SignedAnswer): CardumenError {
    const { secret, token = secret } = credentials
    const said = (elementOf(body, 'Message') ?? '').replaceAll(secret, '…').replaceAll(token, '…')
    const { base, region } = this.#address
    const actual = String(headers['x-amz-bucket-region'] ?? elementOf(body, 'Region') ?? region)
    const hint = actual === region ? hints[error] : `The bucket is in ${actual}: set AWS_REGION to that.`
    const message = `${this.name} at ${new URL(base).origin} answered a ${method} with ${error}. ${said.slice(0, messageCharactersMax)}`
    const isFull = status === 507 || /QuotaExceeded|StorageFull/.test(error)
    return new CardumenError(isFull ? 'disk-full' : 'store-failed', message.trim(), { hint })
  }

  #throwMalformed(): never {
    throw new CardumenError('store-failed', `The answer of ${this.name} is not that of an S3 server.`, {
      hint: 'Check the endpoint in the address or in AWS_ENDPOINT_URL.',
    })
  }
}
