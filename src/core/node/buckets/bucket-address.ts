/** Where a bucket is, from its address and the `AWS_*` variables. No error repeats the address, which may have a secret by mistake. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { intendedName } from '../../../base/misspelling.ts'

const parameters = ['endpoint', 'region', 'pathStyle']

export interface BucketAddress {
  /** `s3://bucket/prefix` */
  readonly name: string
  readonly region: string
  /** The start of each object's URL, which the object's name follows. */
  readonly base: string
}

/** A parameter of the address has priority over a variable. @throws CardumenError `option-invalid`. */
export function parseBucketAddress(address: string, variables: NodeJS.ProcessEnv): BucketAddress {
  const [, bucket, path = '', query] = /^s3:\/\/([^/?]*)([^?]*)(?:\?(.*))?$/s.exec(address) ?? []
  if (bucket === undefined) throw invalid('it must be "database", "disks" or an address such as s3://bucket/prefix')
  if (`${bucket}${path}`.includes('@'))
    throw invalid('it must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY')
  if (!/^[a-z\d][a-z\d._-]+[a-z\d]$/.test(bucket))
    throw invalid('the name of a bucket has three or more lower-case letters, digits, "." and "-"')
  const segments = path.split('/').filter((segment) => segment !== '')
  if (!segments.every((segment) => /^(?!\.\.?$)[\w.-]+$/.test(segment)))
    throw invalid('the names in a prefix have letters, digits, ".", "_" and "-"')
  const given = new URLSearchParams(query)
  for (const name of given.keys()) {
    if (parameters.includes(name)) continue
    const meant = intendedName(name, parameters)
    throw invalid(
      meant ? `it has the parameter "${name}"; write "${meant}"` : `its parameters are ${parameters.join(', ')}`,
    )
  }

  const region = given.get('region') ?? (variables['AWS_REGION'] || variables['AWS_DEFAULT_REGION'] || 'us-east-1')
  if (!/^[\w-]+$/.test(region)) throw invalid('the region has letters, digits and "-", as in eu-west-1')
  const custom = given.get('endpoint') ?? (variables['AWS_ENDPOINT_URL_S3'] || variables['AWS_ENDPOINT_URL'] || null)
  const endpoint = URL.parse(custom ?? awsEndpoint('s3', region))
  if (endpoint === null || !/^https?:$/.test(endpoint.protocol) || endpoint.username + endpoint.password !== '')
    throw invalid('the endpoint must be a URL without credentials, such as https://storage.example.com')
  // Amazon's certificate does not cover a bucket whose name has a dot.
  const pathStyle = given.get('pathStyle') ?? String(custom !== null || bucket.includes('.'))
  if (pathStyle !== 'true' && pathStyle !== 'false') throw invalid('pathStyle must be true or false')

  const host = pathStyle === 'true' ? endpoint.host : `${bucket}.${endpoint.host}`
  const folders = [...endpoint.pathname.split('/'), pathStyle === 'true' ? bucket : '', ...segments]
  const base = `${endpoint.protocol}//${[host, ...folders.filter((folder) => folder !== '')].join('/')}/`
  if (!URL.canParse(base)) throw invalid('an endpoint that is an IP address needs pathStyle=true')
  return { name: `s3://${[bucket, ...segments].join('/')}`, region, base }
}

/**
 * Extra checks for a newly chosen address. They are not part of parsing, because a stored address with these mistakes
 * must still open.
 * @throws CardumenError `option-invalid`.
 */
export function checkBucketQuery(address: string): void {
  const given = new URLSearchParams(/\?.*/s.exec(address)?.[0])
  for (const name of parameters) {
    if (/[?;#]\w+=/.test(given.get(name) ?? '')) throw invalid('write "&" between its parameters')
    if (new Set(given.getAll(name)).size > 1) throw invalid(`it has two values for "${name}"`)
  }
}

export function awsEndpoint(service: 's3' | 'sts', region: string): string {
  return `https://${service}.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`
}

function invalid(reason: string): CardumenError {
  return new CardumenError('option-invalid', `The store of contents is not valid: ${reason}.`, {
    hint: 'Check the option "contents", CARDUMEN_CONTENTS and the AWS_* variables.',
  })
}
