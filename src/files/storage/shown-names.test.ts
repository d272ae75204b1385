/** Which characters of a name a listing marks. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import { markedName, shownPathOf, unmarkedName } from './shown-names.ts'

describe('a shown name', () => {
  it('is the name itself if it is ordinary writing', () => {
    const names = [
      ...['Отчёт о работе', 'роса.jpg', 'PDFфайл', 'Οδηγίες για όλους', 'ประจำปี', '写真（１）', 'Tシャツ', '丿'],
      ...[
        'می\u200cخواهم',
        'ශ්\u200dරී',
        'cancio\u0301n',
        '한글'.normalize('NFD'),
        '5 µm',
        'ΔT',
        'nº 1 – m²…',
        'ⵜⴰⵎⴰⵣⵉⵖⵜ',
      ],
      ...['9.41\u202fAM', '❤\ufe0f', '👨\u200d👩\u200d👧', '1\ufe0f\u20e3', '100%'],
    ]
    for (const name of names) assert.equal(markedName(name), name)
  })

  it('has escapes for what is invisible or disguised, and leads back to the name', () => {
    const marked = {
      'm\u0430il о нас': 'm%{430}il о нас',
      'п\u0061роль': 'п%{61}роль',
      ' a b ': '%{20}a b%{20}',
      'a\nb': 'a%{A}b',
      '\u202egpj.exe': '%{202E}gpj.exe',
      'ma\u200dil': 'ma%{200D}il',
      'о\u200bн': 'о%{200B}н',
      'a\u2215b': 'a%{2215}b',
      '%{41}': '%{25}{41}',
    }
    for (const [name, shown] of Object.entries(marked))
      assert.deepEqual([markedName(name), unmarkedName(shown)], [shown, name])
    assert.equal(unmarkedName('%{41}'), '%{41}')
  })

  it('has escapes beside the plainer name that it looks like', () =>
    playOnHosts(async (world) => {
      const { files, directory } = world.system('m1')
      for (const [name, twin, shown] of [
        ['роса', 'poca', '%{440}%{43E}%{441}%{430}'],
        ['cafe\u0301', 'caf\u00e9', 'cafe%{301}'],
        ['a\u2013b', 'a-b', 'a%{2013}b'],
        ['a\u00a0b', 'a b', 'a%{A0}b'],
      ]) {
        await files.put(`/${name}`, '')
        assert.equal(await shownPathOf(directory, `/${name}`), `/${name}`)
        await files.put(`/${twin}`, '')
        assert.equal(await shownPathOf(directory, `/${name}`), `/${shown}`)
        assert.equal(await shownPathOf(directory, `/${twin}`), `/${twin}`)
      }
    }))
})
