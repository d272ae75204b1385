/** Which texts are names of rows: what is refused and why, and that what is accepted is accepted once and for all. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../../test/support/effort.ts'
import { anyCharacter, fc } from '../../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { nameLengthMax, nameOf } from './row-names.ts'

const accepted = [
  'a',
  'mail-server_2.old',
  '.hidden',
  'with space',
  'Ünïcode',
  'ελλάδα',
  'отчёт.pdf',
  '日本語ファイル',
  'résumé (2)',
  '한국어',
  'x'.repeat(255),
  '語'.repeat(255),
  '%{202F}'.repeat(255),
  '😀',
]

const refused: readonly (readonly [string, RegExp])[] = [
  ['', /empty/],
  ['.', /special meaning in paths/],
  ['..', /special meaning in paths/],
  ['a/b', /"\/"/],
  ['a\u2215b', /looks like "\/"/],
  ['a\u2044b', /looks like "\/"/],
  ['a\u2010b', /looks like "-"/],
  ['nul\0', /control/],
  ['line\nbreak', /control/],
  ['\u001b[31m', /control/],
  ['del\u007f', /control/],
  ['\u202egpj.exe', /invisible/],
  ['zero\u200bwidth', /invisible/],
  ['soft\u00adhyphen', /invisible/],
  ['bom\ufeff', /invisible/],
  ['line\u2028', /invisible/],
  ['lone \ud800', /unassigned/],
  ['private \ue000', /private-use/],
  ['nonbreaking\u00a0space', /space/],
  [' leading', /space/],
  ['trailing ', /space/],
  ['\u0301accent', /mark/],
  ['z\u0351\u0352\u0353\u0354\u0355', /marks/],
  ['ｆｕｌｌ', /compatibility forms/],
  ['ﬁle', /compatibility forms/],
  ['pаypal', /mixes scripts/],
  ['scоpe.txt', /mixes scripts/],
  ['αdmin', /mixes scripts/],
  ['рора', /look like Latin/],
  ['ΝΟΤΕ', /look like Latin/],
  ['x'.repeat(256), /255 characters/],
  ['é'.repeat(256), /255 characters/],
  ['%{20}'.repeat(256), /255 characters/],
  ['x'.repeat(65_536), /255 characters/],
]

describe('the name of a row', () => {
  for (const name of accepted)
    it(`may be ${JSON.stringify(name.slice(0, 20))}`, () => assert.equal(nameOf(name), name.normalize('NFC')))

  for (const [name, reason] of refused)
    it(`may not be ${JSON.stringify(name.slice(0, 20))}, and the refusal says why`, () =>
      assert.throws(
        () => nameOf(name),
        (error) => isCardumenError(error, 'name-invalid') && reason.test(error.message),
      ))

  it('is the same in whichever form its letters are written', () =>
    assert.equal(nameOf('re\u0301sume\u0301'), nameOf('résumé')))

  it('is never repeated in a refusal', () =>
    assert.throws(
      () => nameOf('secret\u202e'),
      (error) => isCardumenError(error) && !error.message.includes('secret'),
    ))

  it(
    'is well-formed, short, without slash or control, and means itself, whatever text it came from',
    slow,
    async () => {
      await fc.assert(
        fc.property(fc.oneof(fc.string({ unit: anyCharacter }), fc.string({ unit: 'grapheme' })), (text) => {
          const name = nameOrUndefined(text)
          if (name === undefined) return
          assert.equal(nameOf(name), name)
          assert.ok(name.isWellFormed() && name.length <= nameLengthMax && name !== '')
          assert.doesNotMatch(name, /[/\p{Cc}\p{Cf}]/u)
          assert.ok(name !== '.' && name !== '..')
          assert.equal(name.normalize('NFKC'), name)
        }),
        { numRuns: 2_000 },
      )
    },
  )

  it('is refused where a single Latin letter of a word was replaced by a look-alike', async () => {
    const lookAlikes = { a: 'а', c: 'с', e: 'е', o: 'ο', p: 'р', x: 'х', y: 'у', i: 'і' } as const
    await fc.assert(
      fc.property(
        fc.stringMatching(/^[b-z]{1,8}$/),
        fc.constantFrom(...(Object.keys(lookAlikes) as (keyof typeof lookAlikes)[])),
        fc.nat(8),
        (word, letter, at) => {
          const forged = `${word.slice(0, at)}${lookAlikes[letter]}${word.slice(at)}`
          assert.equal(nameOrUndefined(forged), undefined, forged)
        },
      ),
    )
  })
})

function nameOrUndefined(text: string): string | undefined {
  try {
    return nameOf(text)
  } catch (error) {
    assert.ok(isCardumenError(error, 'name-invalid'), String(error))
    return undefined
  }
}
