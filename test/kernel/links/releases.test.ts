/** Members of neighbouring releases link; others are told why they cannot. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Address } from '../../../src/base/identifiers.ts'
import { fromUtf8 } from '../../../src/base/text.ts'
import {
  decodeHello,
  encodeHello,
  proofMessage,
  protocolVersions,
  refusalOf,
} from '../../../src/kernel/links/handshake.ts'
import { realSite } from './real-sockets.ts'

const { newest } = protocolVersions

test('a member links with one of the next release, whichever of them dials', async (context) => {
  const site = await realSite(context, 'tls')
  const next = await site.member('next#1', { versions: { oldest: newest, newest: newest + 1 } })
  const [ana, bruno] = [await site.member('ana#2'), await site.member('bruno#3')]
  ana.send(next, 'up')
  next.send(bruno, 'down')
  await Promise.all([next.gets(1), bruno.gets(1)])
  assert.deepEqual([next.texts, bruno.texts], [['up'], ['down']])
})

test('members without a common version are told to upgrade one release at a time', async (context) => {
  const site = await realSite(context, 'tls')
  const later = await site.member('later#1', { versions: { oldest: newest + 1, newest: newest + 2 } })
  const ana = await site.member('ana#2')
  for (const [from, to] of [
    [ana, later],
    [later, ana],
  ] as const) {
    from.send(to, 'hello')
    await from.sees(`unreachable ${to.address} handshake-refused`)
    assert.match(from.unreachable.at(-1)?.message ?? '', /protocol version \d.*one release at a time/)
  }
})

// Change these bytes only when the previous release speaks a newer version too.
test('the handshake of the previous release is still understood', () => {
  const recorded = `63617264756d656e0001${'01'.repeat(32)}${'02'.repeat(32)}01730361233103622332`
  const hello = decodeHello(Uint8Array.from(Buffer.from(recorded, 'hex'))) ?? assert.fail()
  const [versions, self] = [protocolVersions, 'b#2' as Address]
  assert.equal(refusalOf(hello, { versions, self, systemId: 's', peer: undefined }), undefined)
  assert.ok(
    encodeHello({ ...hello, versions })
      .toHex()
      .startsWith(recorded),
  )
  const nonce = `[${hello.nonce.join()}]`
  assert.equal(
    fromUtf8(proofMessage('dialler', hello, { ...hello, versions, from: self })),
    `["cardumen link",1,"dialler","s","a#1","b#2",${nonce},${nonce}]`,
  )
})
