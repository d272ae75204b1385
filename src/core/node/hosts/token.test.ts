/** The text of a token, and what its keys seal. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { seal, unseal } from './sealing.ts'
import { parseToken, tokenAgentsMax, tokenKey, tokenText } from './token.ts'

const word = fc.string({ unit: 'grapheme' })
const tokens = fc.record(
  { id: word, secret: word, authority: word, engine: word, agents: fc.array(word, { maxLength: tokenAgentsMax }) },
  { noNullPrototype: true },
)

test('a token is one word for the shell, and survives being wrapped', async () => {
  await fc.assert(
    fc.property(tokens, (token) => {
      assert.match(tokenText(token), /^join:[\w-]+$/)
      assert.deepEqual(parseToken(tokenText(token).replaceAll(/.{40}/g, '$&\r\n ')), token)
    }),
  )
})

test('a token that is cut off, or has a wrong character, is refused', async () => {
  await fc.assert(
    fc.property(tokens.map(tokenText), fc.nat(), fc.stringMatching(/^\S$/), (text, index, character) => {
      const at = index % text.length
      fc.pre(text[at] !== character)
      for (const mangled of [text.slice(0, at), text.slice(at + 1), text.slice(0, at) + character + text.slice(at + 1)])
        assert.throws(() => parseToken(mangled), { code: 'token-invalid' })
    }),
  )
})

test('the key that the engine stores does not unseal the credentials', async () => {
  await fc.assert(
    fc.property(tokens, word, (token, text) => {
      const sealed = seal(tokenKey(token, 'seal'), text)
      assert.equal(unseal(tokenKey(token, 'seal'), sealed), text)
      assert.equal(unseal(tokenKey(token, 'proof'), sealed), undefined)
      assert.equal(unseal(tokenKey(token, 'seal'), sealed.slice(0, -4)), undefined)
    }),
  )
})
