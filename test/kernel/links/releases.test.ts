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

const recordedAt = (version: string): string =>
  `63617264756d656e${version}${'01'.repeat(32)}${'02'.repeat(32)}01730361233103622332`
const expected = { versions: protocolVersions, self: 'b#2' as Address, systemId: 's', peer: undefined }

test('a member that was frozen during the conversion of its system gets no link', () => {
  const hello = decodeHello(Uint8Array.fromHex(recordedAt('0001'))) ?? assert.fail()
  assert.match(refusalOf(hello, expected) ?? '', /protocol version 1, but this member speaks 2/)
})

// Change these bytes only when every release that works beside this one speaks a newer version too.
test('the recorded handshake is still understood', () => {
  const recorded = recordedAt('0002')
  const hello = decodeHello(Uint8Array.fromHex(recorded)) ?? assert.fail()
  const { versions, self } = expected
  assert.equal(refusalOf(hello, expected), undefined)
  assert.ok(
    encodeHello({ ...hello, versions })
      .toHex()
      .startsWith(recorded),
  )
  const nonce = `[${hello.nonce.join()}]`
  assert.equal(
    fromUtf8(proofMessage('dialler', hello, { ...hello, versions, from: self })),
    `["cardumen link",2,"dialler","s","a#1","b#2",${nonce},${nonce}]`,
  )
})
