/** File names as names of rows, and back. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { anyCharacter, fc } from '../../../test/support/seeded-properties.ts'
import { isName } from '../../core/naming/directory/interface.ts'
import { fileNameOf, rowNameOf, rowPathOf } from './file-names.ts'

describe('the name of a file', () => {
  it('is the name of its row, except for the characters that need an escape', () => {
    for (const name of ['a.txt', 'trailing.', '...', 'año 2026', '100%', '%{x}', '日本語', 'x'.repeat(255)])
      assert.equal(rowNameOf(name), name)
    const escaped = {
      '9.41\u202fAM.png': '9.41%{202F}AM.png',
      ' a b ': '%{20}a b%{20}',
      'año\u20132': 'año%{2013}2',
      'cafe\u0301s': 'cafe%{301}s',
      'чай с мёдом': 'чай %{441} мёдом',
      '5\u00b5m': '5%{B5}m',
      'a\nb': 'a%{A}b',
      '%{2F}': '%{25}{2F}',
    }
    for (const [name, rowName] of Object.entries(escaped))
      assert.deepEqual([rowNameOf(name), fileNameOf(rowName)], [rowName, name])
  })

  it('may have 255 bytes or UTF-16 units, however many of them are escaped', () => {
    for (const name of ['語'.repeat(255), '\u202f'.repeat(255), '한'.normalize('NFD').repeat(85), '%{41}'.repeat(51)])
      assert.deepEqual([isName(rowNameOf(name)), fileNameOf(rowNameOf(name))], [true, name])
  })

  it('is refused if no file system takes it', () => {
    for (const name of ['', '.', '..', 'a/b', 'a\0', '\ud800', 'x'.repeat(256), 'é'.repeat(256)])
      assert.throws(() => rowNameOf(name), { code: 'name-invalid' })
    assert.throws(() => rowPathOf('/a/../b'), { code: 'name-invalid' })
    assert.throws(() => rowPathOf('/a'.repeat(65)), { code: 'too-large' })
  })

  it('is never made from an escape that could lead out of a folder', () => {
    for (const rowName of ['%{2E}%{2E}', 'a%{2F}b', '%{0}', '%{FFFFFF}', '%{41}'])
      assert.equal(fileNameOf(rowName), rowName)
  })

  it('comes back exactly from a valid row name', slow, async () => {
    const tricky = fc.constantFrom(...'%{}25A. =<eсяαµ한ᄒ❤'.split(''), '%{25}', '\u0301', '\u0338', '\u1161', '\ufe0f')
    const unit = fc.oneof(tricky, tricky, fc.string({ unit: anyCharacter, minLength: 1, maxLength: 1 }))
    const names = fc.string({ unit, minLength: 1, maxLength: 20 }).filter((name) => !/^\.\.?$|[/\0]/.test(name))
    await fc.assert(
      fc.property(names, (name) => isName(rowNameOf(name)) && fileNameOf(rowNameOf(name)) === name),
      { numRuns: 1_000 },
    )
  })
})
