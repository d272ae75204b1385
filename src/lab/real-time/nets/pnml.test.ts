/** PNML in the spellings of several tools is read, and anything else is refused by name. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough } from '../../../../test/support/effort.ts'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { readPnml } from './pnml.ts'
import { reachabilityOf } from './reachability.ts'

function file({ place = '', transition = '', arc = '', more = '' }): string {
  return `<?xml version="1.0"?><pnml><net id="n"><page id="g">
    <place id="p">${place}</place>
    <transition id="t">${transition}</transition>
    <arc id="a" source="p" target="t">${arc}</arc>${more}</page></net></pnml>`
}

const label = (name: string, text: string | number): string => `<${name}><text>${text}</text></${name}>`
const delay = (bounds: string): string => `<delay><interval closure="closed-open">${bounds}</interval></delay>`
const plain = file({ place: label('initialMarking', 3), arc: label('inscription', 2) })

describe('PNML', () => {
  for (const [spelling, source] of Object.entries({
    'namespace prefixes and single quotes': plain.replaceAll(/<(\/?)(?=\w)/g, '<$1x:').replaceAll('"', "'"),
    'comments and CDATA': plain.replace('3', '\r\n<!-- <place> --><![CDATA[3]]> '),
    "PIPE's labels": file({
      place:
        '<initialMarking><value>Default,3</value><graphics/></initialMarking><capacity><value>0</value></capacity>',
      transition: '<timed><value>false</value></timed><priority><value>1</value></priority>',
      arc: '<inscription><value>Default,2</value></inscription><arcpath id="000" x="1"/><type value="normal"/>',
    }),
    'pages, references and data of tools': file({
      place: `${label('initialMarking', 3)}<toolspecific tool="x"><place/></toolspecific>`,
      more: '<page id="h"><referencePlace id="r" ref="p"/><arc id="b" source="r" target="t"/></page>',
    }),
  }))
    it(`reads ${spelling}`, () => assert.deepEqual(readPnml(source), readPnml(plain)))

  it('reads intervals and inhibitors', () => {
    const source = file({ transition: delay('<cn>0.5</cn><ci>infty</ci>'), arc: '<type value="inhibitor"/>' })
    const [{ interval, inhibitors, takes } = assert.fail()] = readPnml(source).transitions
    assert.deepEqual(interval, { earliest: 0.5, latest: Infinity, excludesEarliest: false, excludesLatest: true })
    assert.deepEqual([inhibitors?.get('p'), takes.size], [1, 0])
  })

  it('puts immediate transitions before timed ones, whatever priority those have', () => {
    const more = `<transition id="u"/><transition id="v">${label('priority', 2)}</transition>`
    const { transitions } = readPnml(file({ transition: label('timed', 'true') + label('priority', 9), more }))
    assert.deepEqual(
      transitions.map(({ priority }) => priority),
      [0, 2, 3],
    )
  })

  it('gives each colour a place', () => {
    const source = file({
      place: label('initialMarking', 'Default,0,Red,2'),
      arc: label('inscription', 'Red,0,Blue,1'),
    })
    const { places, transitions } = readPnml(source)
    assert.deepEqual(Object.fromEntries(places), { 'p.Red': 2, 'p.Blue': 0 })
    assert.deepEqual(transitions[0]?.takes, new Map([['p.Blue', 1]]))
  })

  it('never fills a place beyond its capacity', () => {
    const more = `<transition id="u"/><arc source="u" target="p">${label('inscription', 2)}</arc>`
    const { isComplete, bounds } = reachabilityOf(readPnml(file({ place: label('capacity', 5), more })))
    assert.deepEqual([isComplete, bounds.get('p')], [true, 5])
  })

  it('reads final markings', () => {
    const final = '<finalmarkings><marking><place idref="p"><text>1</text></place></marking></finalmarkings></net>'
    assert.deepEqual(readPnml(plain.replace('</net>', final)).finalMarkings, [new Map([['p', 1]])])
  })

  it('keeps places with the same name apart', () => {
    const { places } = readPnml(file({ place: label('name', 'q'), more: '<place id="q"/>' }))
    assert.deepEqual([...places.keys()], ['p', 'q'])
  })

  for (const [source, message] of [
    ['', /no <pnml>/],
    ['<svg/>', /<svg> is not <pnml>/],
    ['<pnml><net id="a"/><net id="b"/></pnml>', /<net id="b"> .* single/],
    ['<!DOCTYPE pnml [<!ENTITY a "b">]><pnml/>', /<!DOCTYPE> is not/],
    ['<a>'.repeat(200), /nested too deeply/],
    [`<${'ж'.repeat(7_000_000)}`, /…> is malformed/],
    [plain.slice(0, -7), /<pnml> is never closed/],
    [file({ place: '<name>' }), /<name> is closed by/],
    [file({ place: '<hlinitialMarking/>' }), /Line 2: <hlinitialMarking> in <place> is not supported/],
    [file({ place: label('capacity', 1), arc: label('inscription', 'Red,1,Blue,1') }), /capacity and several colours/],
    [file({ arc: label('inscription', 'Default,#(p)') }), /<inscription> must be a whole number/],
    [file({ place: label('initialMarking', '1,000') }), /<initialMarking> must be a whole number/],
    [file({ arc: label('arctype', 'reset') }), /Line 4: <arc id="a"> has the type "reset"/],
    [file({ transition: delay('<cn>2</cn><cn>2</cn>') }), /<interval> is empty/],
    [
      file({ transition: label('priority', 2) + delay('<cn>1</cn><cn>2</cn>'), more: '<transition id="u"/>' }),
      /net with priorities/,
    ],
    [file({ more: '<place id="q" initialMarking="1"/>' }), /attribute "initialMarking"/],
    [file({ more: '<place id="t"/>' }), /id of its own/],
    [file({ more: '<arc source="p" target="p"/>' }), /must join a place and a transition/],
    [file({ more: '<referencePlace id="r" ref="r"/><arc source="r" target="t"/>' }), /leads to no place/],
  ] as const)
    it(`refuses with ${message.source}`, () =>
      assert.throws(() => readPnml(source), { code: 'option-invalid', message }))

  it('reads back any name, tokens and weight', async () => {
    const names = fc.string({ unit: fc.constantFrom('a', '<', '&', ';', '"', 'ñ', '🐟'), minLength: 1 })
    await fc.assert(
      fc.property(names, fc.nat(1e6), (name, count) => {
        const escaped = name.replaceAll('&', '&amp;').replaceAll('<', '&#60;').replaceAll('🐟', '&#x1F41F;')
        const place = label('name', escaped) + label('initialMarking', count)
        const { places, transitions } = readPnml(file({ place, arc: label('inscription', count + 1) }))
        assert.deepEqual([places.get(name), transitions[0]?.takes.get(name)], [count, count + 1])
      }),
    )
  })

  it('reads a damaged file or refuses it, and never fails otherwise', async () => {
    const survives = fc.property(fc.nat(plain.length), fc.nat(20), fc.string(), (at, cut, added) => {
      try {
        return readPnml(plain.slice(0, at) + added + plain.slice(at + cut)).places.size <= 1
      } catch (error) {
        return isCardumenError(error, 'option-invalid')
      }
    })
    await fc.assert(survives, { numRuns: isThorough ? 500 : 150 })
  })
})
