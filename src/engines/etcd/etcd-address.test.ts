/** Which addresses are accepted, and when they mean TLS. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { type EtcdAddress, parseEtcdAddress } from './etcd-address.ts'

function parsed(address: string): EtcdAddress | undefined {
  try {
    return parseEtcdAddress({ address })
  } catch (error) {
    assert(isCardumenError(error, 'option-invalid'), String(error))
    return undefined
  }
}

describe('an address of etcd', () => {
  it('has endpoints and a prefix', () => {
    const { endpoints, dataPrefix } = parseEtcdAddress({ address: 'etcd://A,b:1,[::1]:2,a:2379/shop/test/' })
    assert.deepEqual([endpoints, dataPrefix], [['a:2379', 'b:1', '[::1]:2'], '/shop/test/data/'])
  })

  it('means TLS unless it says otherwise, or stays on loopback without an authority', () => {
    for (const start of ['etcd://127.0.0.1,localhost,[::1]', 'etcd+plain://a'])
      assert.equal(parsed(`${start}/s`)?.usesTls, false)
    for (const hosts of ['127.0.0.1,a', '127.0.0.1.example']) assert.equal(parsed(`etcd://${hosts}/s`)?.usesTls, true)
    assert.equal(parseEtcdAddress({ address: 'etcd://localhost/s', ca: 'PEM' }).usesTls, true)
    assert.throws(() => parseEtcdAddress({ address: 'etcd+plain://a/s', ca: 'PEM' }), /uses no TLS/)
  })

  it('is refused if a part is missing or malformed', () => {
    for (const rest of ['', 'a', 'a/', '/s', 'a,/s', 'a:0/s', 'a:65536/s', '::1/s', '[a]/s', 'a//s', 'a/..', 'a/s t'])
      assert.equal(parsed(`etcd://${rest}`), undefined, rest)
    assert.equal(parsed('https://a/s'), undefined)
  })

  it('is not repeated in the error if it contains a password', () => {
    assert.throws(() => parseEtcdAddress({ address: 'etcd://root:secret@a/s' }), { message: /^(?!.*secret)/ })
  })

  it('is either refused, or means the same when it is written out again', async () => {
    const text = fc.string({ unit: fc.constantFrom(...'a1.,:/[]-% \n'.split(''), '::1', '0x', 'xn--'), maxLength: 6 })
    const property = fc.property(text, (middle) => {
      const address = parsed(`etcd://${middle}/s`)
      if (address) assert.deepEqual(parsed(`etcd://${address.endpoints.join(',')}${address.prefix}`), address)
    })
    await fc.assert(property, { numRuns: 1_000 })
  })

  it('never has keys in common with another prefix', async () => {
    const address = fc
      .array(fc.constantFrom('a', 'data', 'admin'), { minLength: 1, maxLength: 3 })
      .map((parts) => parsed(`etcd://a/${parts.join('/')}`))
    const property = fc.property(address, address, (outer, inner) => {
      if (!outer || !inner || outer.prefix === inner.prefix) return
      for (const keys of [outer.dataPrefix, outer.adminPrefix]) assert(!inner.dataPrefix.startsWith(keys))
    })
    await fc.assert(property, { numRuns: 500 })
  })
})
