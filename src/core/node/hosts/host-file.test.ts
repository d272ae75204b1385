/** Host files of this format, damaged ones and newer ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { parseHostFile } from './host-file.ts'

const host = {
  format: 1,
  systemId: 'system',
  id: 'id',
  name: 'a',
  site: 'lima',
  address: '127.0.0.1',
  isAddressOwn: true,
  ports: { first: 7400, last: 7499 },
  engine: { address: 'etcd://127.0.0.1/shop', ca: 'ca', user: 'user', password: 'SECRET' },
  authority: 'authority',
  certificate: 'certificate',
  key: 'SECRET',
}

test('a host file of format 1 is read, and one of a newer format is refused as such', () => {
  assert.deepEqual(parseHostFile(JSON.stringify(host), 'host.json'), host)
  assert.throws(() => parseHostFile('{ "format": 2 }', 'host.json'), { code: 'state-newer' })
})

test('a damaged host file is refused without showing its secrets', async () => {
  const json = JSON.stringify(host)
  const broken = fc.nat(json.length - 1).map((at) => `${json.slice(0, at)}\0${json.slice(at + 1)}`)
  const mistyped = fc
    .tuple(fc.constantFrom(...Object.keys(host)), fc.constantFrom<unknown>(null, true, [], {}, -1))
    .map(([field, value]) => JSON.stringify({ ...host, [field]: value }))
    .filter((text) => text !== json)
  const isDiscreet = (error: unknown): boolean =>
    isCardumenError(error, 'state-damaged') && !inspect(error).includes('SECRET')
  await fc.assert(
    fc.property(fc.oneof(broken, mistyped), (text) =>
      assert.throws(() => parseHostFile(text, 'host.json'), isDiscreet),
    ),
  )
})
