/** A parameter that selects the system or its TLS is understood or named, and those of providers pass. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { parametersOf, selectingNames } from './url-parameters.ts'

const base = 'postgres://app:hunter2@db/shop'
const realQueries = [
  'sslmode=require&supa=base-pooler.x&workaround=supabase-pooler.vercel',
  'sslmode=require&channel_binding=require&options=endpoint%3Dep-1',
  'schema=public&pgbouncer=true&connection_limit=1&pool_timeout=0&socket_timeout=0&max_idle_connection_lifetime=0',
  'pool=true&uselibpqcompat=true&statement_cache_size=0&application_name=web@1.2',
  'sslsni=1&sslcompression=0&keepalives=1&gssencmode=disable&client_encoding=utf8&password=a?b=c&passfile=/a',
  'statusColor=686B6F&env=local&name=shop&tLSMode=0',
  'serverVersion=16&charset=utf8&currentSchema=public&database=shop',
]

describe('the parameters of a URL of PostgreSQL', () => {
  it('pass without a warning if providers and other drivers add them', () => {
    for (const query of realQueries) assert.deepEqual(parametersOf(`${base}?${query}`).warnings, [], query)
  })

  it('select an appended schema or are refused, whatever joins it to the URL', () => {
    for (const url of [base, ...realQueries.map((query) => `${base}?${query}`)]) {
      const [right, ...wrong] = url === base ? ['?', '&', '??'] : ['&', '?', '&?', '&amp;']
      assert.equal(parametersOf(`${url}${right}schema=staging`).given.get('schema'), 'staging')
      for (const separator of [...wrong, ';', '#'])
        assert.throws(
          () => parametersOf(`${url}${separator}schema=staging`),
          { code: 'option-invalid' },
          url + separator,
        )
    }
  })

  it('are refused with the right spelling after any one slip, and without the password', async () => {
    const slips: readonly ((head: string, tail: string) => string)[] = [
      (head, tail) => head + tail.slice(1),
      (head, tail) => `${head}x${tail}`,
      (head, tail) => `${head}x${tail.slice(1)}`,
      (head, tail) => `${head}_${tail}`,
      (head, tail) => head + tail.toUpperCase(),
      (head, tail) => head + tail.charAt(1) + tail.charAt(0) + tail.slice(2),
    ]
    await fc.assert(
      fc.property(fc.constantFrom(...selectingNames), fc.constantFrom(...slips), fc.nat(), (name, slip, at) => {
        const typed = slip(name.slice(0, at % name.length), name.slice(at % name.length))
        fc.pre(typed !== name)
        assert.throws(
          () => parametersOf(`${base}?${typed}=hunter2`),
          (error: Error) => error.message.includes(`write "${name}"`) && !inspect(error).includes('hunter2'),
        )
      }),
      { numRuns: 500 },
    )
  })

  it('are refused without their "=", or under another word', () => {
    for (const query of [
      'schema',
      'schema:staging',
      'schema%3Dstaging',
      'a=1%26schema=b',
      'a=1schema=b',
      'system=staging',
    ])
      assert.throws(() => parametersOf(`${base}?${query}`), /"schema=?"/, query)
  })

  it('get only a warning for a slip that can neither weaken TLS nor change the system', () => {
    const pairs = [
      ['pgbouncer=true?connection_limit=1', 'sslmode=require?connection_limit=1'],
      ['pgbouncer=true?schema=public', 'pgbouncer=true?shema=staging'],
      ['a=1&amp;schema=public', 'schema=staging&amp;schema=public'],
      ['sslMode=disable', 'sslMode=require'],
      ['sslmode=verify-full&ssl_mode=require', 'sslmode=require&ssl_mode=verify-full'],
      ['sslmode=require&tls=true', 'tls=true'],
      ['sslmode=require&ssl', 'ssl'],
      ['Port=5432', 'Port=6432'],
      ['channel_binding=off', 'channel_binding=required'],
      ['sslmode=require&sslnegotiation=drect', 'sslnegotiation=drect'],
      ['option=-c%20lock_timeout%3D5s', 'option=endpoint%3Dep-1'],
    ]
    for (const [harmless, harmful] of pairs) {
      assert.match(parametersOf(`${base}?${harmless}`).warnings.join(), /mistake, which is ignored/, harmless)
      assert.throws(() => parametersOf(`${base}?${harmful}`), { code: 'option-invalid' }, harmful)
    }
    assert.throws(() => parametersOf(`${base}?sslMode=prefer`, { PGSSLMODE: 'disable' }), /write "sslmode"/)
  })

  it('are refused if ignoring them could select another system or weaken TLS', () => {
    const ofSchema = ['schema=', 'currentSchema=a', 'search_path=a', 'options=-c%20search_path%3Da']
    for (const query of [...ofSchema, 'sslmode=', 'hostaddr=127.0.0.2', 'service=a', 'sslcrl=a', 'requiressl=1'])
      assert.throws(() => parametersOf(`${base}?${query}`), { code: 'option-invalid' }, query)
    for (const query of ofSchema.slice(1))
      assert.deepEqual(parametersOf(`${base}?${query}&schema=cardumen`).warnings, [], query)
  })

  it('get a warning if the URL says what Cardumen should do instead', () => {
    for (const query of ['schema=a&schema=b', 'sslmode=require&ssl_min_protocol_version=TLSv1.3'])
      assert.equal(parametersOf(`${base}?${query}`).warnings.length, 1, query)
  })
})
