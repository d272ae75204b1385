/** What is hidden or spelt out on the way to a reader, and what must stay as it is. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../test/support/seeded-properties.ts'
import { redacted, safeLine, safeText, visible } from './safe-text.ts'

const capability = `cap:AQ${'x-_9'.repeat(20)}`

describe('safe text', () => {
  for (const [given, shown] of [
    [`cannot open ${capability}.`, 'cannot open cap:….'],
    [JSON.stringify(`first\n${capability}`), '"first\\ncap:…"'],
    [`/open?with=${encodeURIComponent(capability)}&x=1`, '/open?with=cap%3A…&x=1'],
    [capability.slice(0, 24), 'cap:…'],
    ['join:eyJpZCI6 and invite:eyJhIjox', 'join:… and invite:…'],
    ['postgres://app:s3:cr%40t@db/shop', 'postgres://app:…@db/shop'],
    ['postgres://app:p@ss@db/mail', 'postgres://app:…@db/mail'],
    ['smtp://ana@example.com:secret@mail', 'smtp://ana@example.com:…@mail'],
    ['postgres://db/shop?user=app&password=s3\\cret&ssl=1', 'postgres://db/shop?user=app&password=…&ssl=1'],
    ['redis://:secret@cache', 'redis://:…@cache'],
  ] as const) {
    it(`redacts ${shown}`, () => assert.equal(redacted(given), shown))
  }

  it('leaves ordinary text as it is', () => {
    for (const text of ['recap:2024-meeting-notes-final', 'cap:…', 'http://db:5432/a@b', 'Отчёт 👩‍👩‍👧', 'join:now'])
      assert.equal(safeLine(text), text)
  })

  it('spells out what would control a terminal, and keeps lines only on request', () => {
    const text = 'a\u001B[2J\u009B\u202E\r\n\tb\rc'
    assert.equal(safeLine(text), 'a\\u001b[2J\\u009b\\u202e\\r\\n\\tb\\rc')
    assert.equal(safeText(text), 'a\\u001b[2J\\u009b\\u202e\n\tb\\rc')
  })

  it('keeps the value of a line of JSON, and redacted JSON valid', async () => {
    const pieces = fc.constantFrom(capability, '://', '?password=', ':', '@', '\\', '"', '\n', '\u0085', '\u2028', 'a')
    const texts = fc.array(pieces).map((each) => each.join(''))
    await fc.assert(
      fc.property(fc.array(texts), (value) => {
        const json = JSON.stringify(value)
        assert.deepEqual(JSON.parse(visible(json)), value)
        assert.equal((JSON.parse(redacted(json)) as string[]).length, value.length)
        assert.ok(!redacted(json).includes(capability))
      }),
    )
  })
})
