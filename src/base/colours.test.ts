/** Which colours are read from a program's output, and that nothing else in it reaches a terminal. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough } from '../../test/support/effort.ts'
import { fc } from '../../test/support/seeded-properties.ts'
import { spansOf, withColours, withoutColours } from './colours.ts'

const escaped = (text: string): string => text.replaceAll('^', '\u001B')
// oxlint-disable-next-line no-control-regex -- a style begins with the escape character
const styleAndReset = /\u001B\[[\d;]+m([^\n]+?)\u001B\[0m/g

describe('colours', () => {
  for (const [what, given, shown] of [
    ['keep a colour', '^[32mready^[39m now', '^[32mready^[0m now'],
    ['add styles up, until a reset', '^[1m^[4;91ma^[22mb^[mc', '^[1;4;31ma^[0m^[4;31mb^[0mc'],
    ['end within each line', '^[33ma\nb', '^[33ma^[0m\n^[33mb^[0m'],
    ['reduce the palette', '^[38;5;46ma^[38;5;240mb^[38:5:12mc', '^[32ma^[0m^[90mb^[0m^[34mc^[0m'],
    ['reduce true colours', '^[38;2;250;10;10;1ma^[0;38:2::0:200:210mb', '^[1;31ma^[0m^[36mb^[0m'],
    ['take no colour of an underline for a style', '^[58;5;1ma', 'a'],
    ['hide no text', '^[8;5ma^[31;41mb^[0;30mc', 'a^[30;41mb^[0m^[90mc^[0m'],
    ['drop what moves or erases', '^[2J^[1;1H^[?25l^7a^[K^(B^c', 'a'],
    ['drop a title and a link', '^]0;title\u0007^]8;;http://a^\\text^]8;;^\\', 'text'],
    ['spell out what is unknown or unfinished', '^Pq\u009B2J\r^[3', '\\u001bPq\\u009b2J\\r\\u001b[3'],
    ['redact a secret in a colour', '^[32mredis://:secret@a', '^[32mredis://:…@a^[0m'],
    ['redact a secret across colours', 'redis://:^[1msecret^[0m@a', 'redis://:…@a'],
  ] as const)
    it(what, () => assert.equal(withColours(escaped(given)), escaped(shown)))

  it('leave the same safe text in every form, whatever was printed', async () => {
    const pieces = fc.oneof(
      fc.constantFrom(...'^ ^[ ^] ^\\ [ m ; : 0 1 38 5 2 H a $& \u0007 \u009B \u202E \r \n ://u: @'.split(' ')),
      fc.array(fc.nat(110), { maxLength: 6 }).map((codes) => `^[${codes.join(';')}m`),
      fc.nat(0xffff).map((unit) => String.fromCharCode(unit)),
    )
    await fc.assert(
      fc.property(fc.array(pieces, { size: 'medium' }), (parts) => {
        const text = escaped(parts.join(''))
        const plain = withoutColours(text)
        assert.doesNotMatch(plain.replaceAll(/[\n\t]/g, ''), /[\p{Cc}\p{Bidi_Control}]/u)
        assert.equal(
          spansOf(text)
            .map((span) => span.text)
            .join(''),
          plain,
        )
        assert.equal(withColours(text).replace(styleAndReset, '$1'), plain)
      }),
      { numRuns: isThorough ? 1_000 : 250 },
    )
  })
})
