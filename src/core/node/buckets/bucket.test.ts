/** What a real server rarely does, from one on loopback that plays a script. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import dns from 'node:dns'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { checkBucketQuery, parseBucketAddress } from './bucket-address.ts'
import { Bucket } from './bucket.ts'
import { isContainerEndpoint } from './bucket-credentials.ts'

const keys = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'hunter2-secret', AWS_SESSION_TOKEN: 'hunter2-token' }

type Reply = (response: ServerResponse) => unknown

const answer =
  (status: number, body = '', headers = {}): Reply =>
  (response) =>
    response.writeHead(status, headers).end(body)
const refusal = (status: number, code: string, message = ''): Reply =>
  answer(status, `<Error><Code>${code}</Code><Message>${message}</Message></Error>`)
const hangUp: Reply = (response) => response.destroy()

async function scripted(...replies: Reply[]) {
  const requests: (IncomingMessage & { body: string })[] = []
  const server = createServer((request, response) => {
    void text(request).then((body) => replies[requests.push(Object.assign(request, { body })) - 1]?.(response))
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return {
    requests,
    endpoint,
    bucket: (variables: NodeJS.ProcessEnv = keys) =>
      new Bucket('s3://shop/prefix', undefined, { ...variables, AWS_ENDPOINT_URL: endpoint }),
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  }
}

function grant(id: string, leftMs: number): Reply {
  const Expiration = new Date(Date.now() + leftMs).toISOString()
  return answer(200, JSON.stringify({ AccessKeyId: id, SecretAccessKey: 's', Token: `token-${id}`, Expiration }))
}

/** The key that has signed each request. */
function signersOf(requests: readonly IncomingMessage[]): (string | undefined)[] {
  return requests.map(({ headers }) => /Credential=(\w+)/.exec(headers.authorization ?? '')?.[1])
}

describe('the address of a bucket', () => {
  it('leads to Amazon, or to the endpoint of a parameter or a variable', () => {
    const variables = { AWS_REGION: 'eu-west-1', AWS_ENDPOINT_URL: 'http://any:1', AWS_ENDPOINT_URL_S3: 'http://s3:2' }
    for (const [address, given, base] of [
      ['s3://shop', {}, 'https://shop.s3.us-east-1.amazonaws.com/'],
      ['s3://a.b/x//y/', { AWS_DEFAULT_REGION: 'eu-west-1' }, 'https://s3.eu-west-1.amazonaws.com/a.b/x/y/'],
      ['s3://shop?region=cn-north-1', {}, 'https://shop.s3.cn-north-1.amazonaws.com.cn/'],
      ['s3://shop/x', variables, 'http://s3:2/shop/x/'],
      ['s3://shop/x?endpoint=https://own/v1/s3/', variables, 'https://own/v1/s3/shop/x/'],
      ['s3://shop/x?endpoint=https://own&pathStyle=false', {}, 'https://shop.own/x/'],
    ] as const)
      assert.equal(parseBucketAddress(address, given).base, base)
  })

  it('is refused without repeating it', () => {
    for (const address of [
      ...['', 'hunter2', 'https://shop/x', 's3://', 's3://Shop', 's3://shop/../x', 's3://shop/a b'],
      ...['s3://id:hunter2@shop', 's3://id:hunter2/x@shop', 's3://shop?secret=hunter2', 's3://shop?region=a/b'],
      ...['s3://shop?endpoint=minio:9000', 's3://shop?endpoint=http://id:hunter2@minio', 's3://shop?pathStyle=yes'],
      's3://shop?endpoint=http://127.0.0.1&pathStyle=false',
    ])
      assert.throws(
        () => parseBucketAddress(address, {}),
        (error) => inspect(error).includes('option-invalid') && !inspect(error).includes('hunter2'),
        address,
      )
  })
})

describe('a bucket', () => {
  it('repeats a request that is throttled, dropped or cut short', async () => {
    const cutShort: Reply = (response) =>
      response.writeHead(206, { 'content-length': 3 }).write('a', () => response.destroy())
    using server = await scripted(refusal(503, 'SlowDown'), answer(200), hangUp, cutShort, answer(206, 'abc'))
    await server.bucket().put('a', Buffer.from('abc'))
    assert.deepEqual(await server.bucket().read('a', 4, 3), new Uint8Array([97, 98, 99]))
    assert.deepEqual([server.requests[1]?.body, server.requests[4]?.headers.range], ['abc', 'bytes=4-6'])
  })

  it('completes an upload whose first answers were an error with status 200, and lost', async () => {
    const gone = refusal(404, 'NoSuchUpload')
    const script = [refusal(200, 'InternalError'), hangUp, gone, answer(206, 'a'), gone, refusal(404, 'NoSuchKey')]
    using server = await scripted(...script)
    await server.bucket().completeUpload('a', 'id', ['"tag"'])
    await assert.rejects(server.bucket().completeUpload('b', 'id', ['"tag"']), { message: /NoSuchUpload/ })
  })

  it('tells a missing object from a missing bucket, another region and a full store', async () => {
    using server = await scripted(
      refusal(404, 'NoSuchKey'),
      refusal(404, 'NoSuchBucket'),
      answer(404, '<html>'),
      answer(301, '', { 'x-amz-bucket-region': 'eu-west-1' }),
      refusal(507, 'XMinioStorageFull'),
    )
    const read = (): Promise<unknown> => server.bucket().read('a', 0, 1)
    assert.equal(await read(), undefined)
    await assert.rejects(read(), { code: 'store-failed', hint: /Create the bucket/ })
    await assert.rejects(read(), { code: 'store-failed', message: /HTTP status 404/ })
    await assert.rejects(read(), { code: 'store-failed', hint: /is in eu-west-1/ })
    await assert.rejects(server.bucket().put('a', Buffer.from('a')), { code: 'disk-full' })
  })

  it('shows no secret that the server repeats', async () => {
    using server = await scripted(refusal(400, 'InvalidToken', 'hunter2-token is not hunter2-secret'))
    await assert.rejects(
      server.bucket().remove('a'),
      (error) => /… is not …/.test(inspect(error)) && !inspect(error).includes('hunter2'),
    )
  })

  it('stops waiting when it is cancelled', async () => {
    const cancel = new AbortController()
    using server = await scripted(() => cancel.abort())
    await assert.rejects(server.bucket().read('a', 0, 1, cancel.signal), { code: 'cancelled' })
  })

  it('trades a web identity for credentials, and again shortly before they expire', async (context) => {
    using folder = temporaryFolder()
    const file = join(folder.path, 'token')
    const granted = (id: string, hours: number): Reply =>
      answer(
        200,
        `<AccessKeyId>${id}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>
        <Expiration>${new Date(Date.now() + hours * 3_600_000).toISOString()}</Expiration>`,
      )
    using server = await scripted(granted('first', 1), answer(204), answer(204), granted('second', 2), answer(204))
    const bucket = server.bucket({ AWS_WEB_IDENTITY_TOKEN_FILE: file, AWS_ROLE_ARN: 'role' })
    writeFileSync(file, 'identity\n')
    await bucket.remove('a')
    await bucket.remove('a')
    context.mock.timers.enable({ apis: ['Date'], now: Date.now() + 3_400_000 })
    await bucket.remove('a')
    assert.match(server.requests[0]?.body ?? '', /RoleArn=role&.*WebIdentityToken=identity$/)
    assert.deepEqual(signersOf(server.requests), [undefined, 'first', 'first', undefined, 'second'])
  })

  it('takes credentials from the endpoint that a container is given', async () => {
    const granted = { AccessKeyId: 'id', SecretAccessKey: 's', Token: 'granted', Expiration: '2999-01-01T00:00:00Z' }
    using server = await scripted(answer(200, 'null'), answer(200, JSON.stringify(granted)), answer(204))
    const bucket = server.bucket({
      AWS_CONTAINER_CREDENTIALS_FULL_URI: server.endpoint,
      AWS_CONTAINER_AUTHORIZATION_TOKEN: 'own',
    })
    await assert.rejects(bucket.remove('a'), { code: 'store-failed', message: /malformed/ })
    await bucket.remove('a')
    assert.equal(server.requests[1]?.headers.authorization, 'own')
    assert.equal(server.requests[2]?.headers['x-amz-security-token'], 'granted')
  })

  it('keeps valid credentials while their source fails or is silent, and none that have expired', async (context) => {
    const [done, silence] = [answer(204), () => {}]
    const script = [grant('first', 240_000), done, answer(503), done, done, silence, done, answer(403)]
    using server = await scripted(...script)
    const bucket = server.bucket({ AWS_CONTAINER_CREDENTIALS_FULL_URI: server.endpoint })
    context.mock.timers.enable({ apis: ['Date'], now: Date.now() })
    for (const laterMs of [0, 0, 0, 60_000]) {
      context.mock.timers.tick(laterMs)
      await bucket.remove('a')
    }
    context.mock.timers.tick(180_000)
    await assert.rejects(bucket.remove('a'), { code: 'store-failed', message: /no credentials.*403/ })
    const expected = [undefined, 'first', undefined, 'first', 'first', undefined, 'first', undefined]
    assert.deepEqual(signersOf(server.requests), expected)
  })

  it('renews a token that the server calls expired, once for each request', async () => {
    const expired = refusal(400, 'ExpiredToken')
    const [first, second, third] = [grant('a', 3_600_000), grant('b', 3_600_000), grant('c', 3_600_000)]
    using server = await scripted(first, expired, second, answer(204), expired, third, expired)
    const bucket = server.bucket({ AWS_CONTAINER_CREDENTIALS_FULL_URI: server.endpoint })
    await bucket.remove('a')
    await assert.rejects(bucket.remove('a'), { code: 'store-failed', message: /ExpiredToken/ })
    assert.deepEqual(signersOf(server.requests), [undefined, 'a', undefined, 'b', 'b', undefined, 'c'])
  })

  it('repeats a request that is throttled with the status 400', async () => {
    for (const code of ['Throttling', 'RequestLimitExceeded', 'TooManyRequestsException']) {
      using server = await scripted(refusal(400, code), answer(204))
      await server.bucket().remove('a')
      assert.equal(server.requests.length, 2)
    }
  })

  it('looks a name up again that was not found', async (context) => {
    using server = await scripted(answer(204))
    const lookup = context.mock.method(dns, 'lookup', (_: string, __: object, done: (...all: unknown[]) => void) => {
      const failure = lookup.mock.callCount() === 0 ? Object.assign(new Error('unknown'), { code: 'ENOTFOUND' }) : null
      setImmediate(done, failure, [{ address: '127.0.0.1', family: 4 }])
    })
    const endpoint = server.endpoint.replace('127.0.0.1', 'localhost')
    await new Bucket(`s3://shop?endpoint=${endpoint}`, undefined, keys).remove('a')
    assert.deepEqual([lookup.mock.callCount(), server.requests.length], [2, 1])
  })

  it('sends the checksum that Object Lock needs with an object and with a part', async () => {
    using server = await scripted(answer(200), answer(200, '', { etag: 'tag' }))
    await server.bucket().put('a', Buffer.from('abc'))
    await server.bucket().putPart('a', 'upload', 0, Buffer.from('def'))
    assert.deepEqual(
      server.requests.map(({ headers }) => headers['content-md5']),
      ['abc', 'def'].map((body) => hash('md5', body, 'base64')),
    )
  })

  it('prefers keys of its own, and never mixes them with those for Amazon', async () => {
    using server = await scripted(answer(204))
    const half = { ...keys, CARDUMEN_CONTENTS_ACCESS_KEY_ID: 'own' }
    await assert.rejects(server.bucket(half).remove('a'), { message: /CARDUMEN_CONTENTS_SECRET_ACCESS_KEY are not/ })
    await server.bucket({ ...half, CARDUMEN_CONTENTS_SECRET_ACCESS_KEY: 'secret' }).remove('a')
    assert.deepEqual(signersOf(server.requests), ['own'])
    assert.equal(server.requests[0]?.headers['x-amz-security-token'], undefined)
  })
})

describe('the endpoint of a container', () => {
  it('has HTTPS, or is on loopback or at an address of ECS or EKS', () => {
    const isAllowed = (address: string): boolean => isContainerEndpoint(new URL(address))
    const local = ['localhost', '127.8.0.1:81', '[0::1]', '169.254.170.2', '169.254.170.23', '[fd00:ec2::23]']
    const others = ['keys.example', '192.0.2.1', '127.0.0.1.example', '169.254.170.2@keys.example', '169.254.170.20']
    assert.deepEqual(
      [...local, ...others].filter((host) => isAllowed(`http://${host}/keys`)),
      local,
    )
    assert.deepEqual(['https://keys.example', 'ftp://localhost'].map(isAllowed), [true, false])
  })

  it('is not asked if it is none of these', async (context) => {
    using server = await scripted(grant('id', 3_600_000), answer(204))
    // Every name leads to the scripted server.
    context.mock.method(dns, 'lookup', (_: string, __: object, done: (...all: unknown[]) => void) =>
      setImmediate(done, null, [{ address: '127.0.0.1', family: 4 }]),
    )
    const address = server.endpoint.replace('127.0.0.1', 'keys.localhost')
    const bucket = server.bucket({ AWS_CONTAINER_CREDENTIALS_FULL_URI: address })
    await assert.rejects(bucket.remove('a'), { code: 'store-failed', message: /must use HTTPS/ })
    assert.equal(server.requests.length, 0)
  })
})

it('an address that loses a parameter cannot be chosen, but opens if it was stored', () => {
  for (const address of ['s3://shop?endpoint=http://minio?region=auto', 's3://shop?region=a&region=b']) {
    assert.throws(() => checkBucketQuery(address), { code: 'option-invalid' })
    assert.equal(parseBucketAddress(address, {}).name, 's3://shop')
  }
})
