/** OpenSSL reads from our certificates what was written into them. */
import assert from 'node:assert/strict'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { createAuthority, fingerprintOf, issueIntermediate, issueLeaf, validityOf } from './certificates.ts'

const authority = createAuthority({ name: 'shop, "año" + 1' })
const host = issueIntermediate(authority, { name: 'host' })
const read = (of: { certificate: string }): X509Certificate => new X509Certificate(of.certificate)

test('each certificate is signed by its issuer, and only issuers are authorities', () => {
  const leaf = issueLeaf(host, { name: 'member' })
  for (const [subject, issuer] of [
    [authority, authority],
    [host, authority],
    [leaf, host],
  ] as const) {
    assert.ok(read(subject).checkIssued(read(issuer)))
    assert.ok(read(subject).verify(read(issuer).publicKey))
    assert.ok(read(subject).checkPrivateKey(createPrivateKey(subject.key)))
    assert.equal(read(subject).ca, subject !== leaf)
  }
  assert.ok(!read(leaf).checkIssued(read(issueIntermediate(authority, { name: 'host' }))))
})

test('a renewed certificate keeps its key and has another fingerprint', () => {
  const renewed = issueIntermediate(authority, { name: 'host', key: host.key })
  assert.ok(read(renewed).publicKey.equals(read(host).publicKey))
  assert.notEqual(fingerprintOf(renewed.certificate), fingerprintOf(host.certificate))
  assert.equal(fingerprintOf(read(host).raw), read(host).fingerprint256.replaceAll(':', '').toLowerCase())
})

test('any addresses and times are read back', async () => {
  const atMs = fc.integer({ min: 0, max: 5_000_000_000 }).map((seconds) => seconds * 1_000)
  const [ips, domains] = [fc.array(fc.oneof(fc.ipV4(), fc.ipV6())), fc.array(fc.domain())]
  const property = fc.property(ips, domains, atMs, atMs, (numbers, names, fromMs, untilMs) => {
    const leaf = issueLeaf(host, { name: 'a', addresses: [...numbers, ...names], validity: { fromMs, untilMs } })
    for (const ip of numbers) assert.equal(read(leaf).checkIP(ip), ip)
    for (const name of names) assert.equal(read(leaf).checkHost(name), name)
    assert.deepEqual(validityOf(leaf.certificate), { fromMs, untilMs })
  })
  await fc.assert(property, { numRuns: 30 })
})

test('a malformed address is refused', () => {
  for (const address of ['', 'a b', 'a:2379', 'fe80::1%eth0'])
    assert.throws(() => issueLeaf(host, { name: 'a', addresses: [address] }), { code: 'option-invalid' })
})
