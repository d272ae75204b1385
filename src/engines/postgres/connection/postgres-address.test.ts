/** How URLs of PostgreSQL are read, and that no message shows their password. It needs no server. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { parsePostgresAddress, type PostgresAddress } from './postgres-address.ts'

const parse = (url: string, environment = {}) => parsePostgresAddress(url, { HOME: '/absent', ...environment })
/** The settings for the first server. */
const flat = ({ config, servers }: PostgresAddress): object => ({ ...config, ...servers[0] })

describe('the address of a system in PostgreSQL', () => {
  const urls: Record<string, object> = {
    'postgres://app:secret@db/shop': {
      host: 'db',
      port: 5432,
      database: 'shop',
      password: 'secret',
      sslMode: 'prefer',
    },
    ' postgresql://app.ref:a%40b%2Fc@pool.example:6543/postgres?pgbouncer=true\r\n': {
      user: 'app.ref',
      password: 'a@b/c',
      port: 6543,
    },
    'postgres://app:p@ss/w#r?d+100%@db/shop': { password: 'p@ss/w#r?d+100%', host: 'db', database: 'shop' },
    'postgres://app@server:pw@db/shop': { user: 'app@server', password: 'pw', host: 'db' },
    'postgres://db:6432/shop?user=app@server&password=a@b': {
      user: 'app@server',
      password: 'a@b',
      host: 'db',
      port: 6432,
    },
    'postgres://app@[::1]:5433/my%20shop': { host: '::1', port: 5433, database: 'my shop' },
    'postgres://app@/shop?host=/run/postgresql&sslmode=require': { host: '/run/postgresql', sslMode: 'disable' },
    'postgres://app@%2Fcloudsql%2Fa%3Ab/shop': { host: '/cloudsql/a:b' },
    'postgres://app@db?sslmode=require&channel_binding=require&options=endpoint%3Dep-1': {
      database: 'app',
      sslMode: 'require',
      options: 'endpoint=ep-1',
    },
    'postgres://app@db/shop?sslrootcert=system': { sslMode: 'verify-full' },
    'postgres://app@db/shop?ssl=true': { sslMode: 'require' },
    'postgres://app@db/shop?sslaccept=strict': { sslMode: 'verify-full' },
    'postgres://app@db/shop?sslmode=require&sslaccept=strict': { sslMode: 'verify-full' },
    'postgres://app@db/shop?sslmode=disable&sslaccept=strict': { sslMode: 'disable' },
    'postgres://app@db/shop?sslmode=require&sslaccept=accept_invalid_certs': { sslMode: 'require' },
    'postgres://app@db/shop?target_session_attrs=prefer-standby': { host: 'db' },
    'postgres://app@a,b/shop?connect_timeout=5': { serverTimeoutMs: 5_000 },
  }
  for (const [url, expected] of Object.entries(urls))
    it(`reads ${JSON.stringify(url)}`, () => assert.partialDeepStrictEqual(flat(parse(url)), expected))

  it('takes what the URL leaves out from the variables', () => {
    const variables = {
      PGHOST: 'h',
      PGPORT: '1',
      PGUSER: 'u',
      PGPASSWORD: 'p%41',
      PGDATABASE: 'd',
      PGSSLMODE: 'disable',
    }
    const expected = { host: 'h', port: 1, user: 'u', password: 'p%41', database: 'd', sslMode: 'disable' }
    assert.partialDeepStrictEqual(flat(parse('postgres://', variables)), expected)
    assert.partialDeepStrictEqual(flat(parse('postgres://db/shop', variables)), {
      ...expected,
      host: 'db',
      database: 'shop',
    })
  })

  for (const [rest, environment, servers] of [
    ['a:1,b,[::1]:3/shop?target_session_attrs=read-write', {}, 'a:1,b:5432,[::1]:3'],
    ['/shop?host=a,b&port=1,2', {}, 'a:1,b:2'],
    ['c:3/shop?host=a,/run/pg', {}, 'a:3,%2Frun%2Fpg:3'],
    ['a,/shop?port=7', {}, 'a:7,localhost:7'],
    ['/shop', { PGHOST: 'a,b', PGPORT: '1,2', PGTARGETSESSIONATTRS: 'primary' }, 'a:1,b:2'],
    ['a,b/shop?target_session_attrs=any', { PGTARGETSESSIONATTRS: 'standby' }, 'a:5432,b:5432'],
  ] as const)
    it(`finds the servers of ${rest} with ${JSON.stringify(environment)}`, () => {
      const { label } = parse(`postgres://app:p,w@${rest}`, environment)
      assert.equal(label, `postgres://app@${servers}/shop`)
      assert.equal(parse(label).label, label)
    })

  it("keeps out of the application's schema", () => {
    const schemas = ['', '?schema=public', '?schema=jobs'].map((query) => parse(`postgres://a@db/shop${query}`).schema)
    assert.deepEqual(schemas, ['cardumen', 'cardumen', 'jobs'])
  })

  for (const [rest, says] of [
    ['a:b:c/shop', /form of a URL/],
    ['/shop?host=a,b,c&port=1,2', /one for each host/],
    ['a,b/shop?target_session_attrs=prefer-standby', /must be read-write/],
    ['a,b/shop?target_session_attrs=read-only', /must be read-write/],
    ['db/shop?target_session_attrs=standby', /must be read-write/],
    [`db/shop?sslidentity=${encodeURIComponent(import.meta.filename)}`, /sslidentity cannot be opened/],
    ['db:0/shop', /port/],
    ['db/shop?schema=a";drop', /schema/],
    ['db/shop?ssl=verify-full', /write sslmode=/],
    ['db/shop?channel_binding=required', /channel_binding must be/],
    ['db/shop?require_auth=scram', /require_auth must list/],
    ['db/shop?require_auth=md5,!password', /require_auth must list/],
    ['db/shop?sslmode=yes', /sslmode must be/],
    ['db/shop?sslmode=verify-ca', /needs a file/],
    ['db/shop?sslrootcert=absent.pem', /sslrootcert cannot be read/],
  ] as const)
    it(`refuses ${rest.slice(0, 48)}`, () =>
      assert.throws(
        () => parse(`postgres://app:hunter2@${rest}`),
        (error: Error) => says.test(error.message) && !inspect(error).includes('hunter2'),
      ))

  it('reads any escaped password, and leaves it out of the label', () =>
    fc.assert(
      fc.property(fc.string({ minLength: 1, unit: 'grapheme' }), (password) => {
        const { config, label } = parse(`postgres://app:${encodeURIComponent(password)}@db/shop`)
        assert.deepEqual([config.password, label], [password, 'postgres://app@db:5432/shop'])
      }),
    ))
})
