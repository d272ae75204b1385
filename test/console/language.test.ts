/** The Spanish of the page has one form of address and one word for each term, and its numbers read alike everywhere. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { pathToFileURL } from 'node:url'
import { root } from '../../scripts/tools.ts'
import { sentences } from '../../src/console/spanish-sentences.ts'
import { intervalInWords } from '../../src/work/schedules/calendar.ts'
import { patternInWords } from '../../src/work/schedules/pattern-words.ts'
import { fc } from '../support/seeded-properties.ts'

const folder = join(root, 'src/console/page')

/** Pronouns and verbs of "tú", "vos" and "vosotros". */
const familiar = wordsOf(
  'tú|tus?|te|ti|tuy[oa]s?|contigo|vos|vosotr[oa]s|vuestr[oa]s?|puedes|podés|quieres|querés|tienes|tenés|debes|necesitas|estás|verás|hayas|quieras|haz|pon',
)
/** These also mean "it selects", so they count only as the first word of a sentence, and before an object. */
const familiarOrder =
  /(?<=['`]|[.:;] )(?:Selecciona|Elige|Pulsa|Escribe|Inicia|Ejecuta|Abre|Usa|Prueba|Revisa|Comprueba|Añade|Arrastra|Suelta|Introduce|Intenta) (?:el|la|los|las|un|una|otro|otra|esto|aquí)\b/g
/** The word to use, and those that must not stand in for it. */
const strays: Readonly<Record<string, string>> = {
  archivo: 'ficheros?',
  cerrojo: 'candados?',
  evento: 'sucesos?',
  gráfica: 'gráficos?',
  interbloqueo: 'bloqueos? mutuos?|abrazos? mortal(?:es)?',
  máquina: 'anfitri(?:ón|ones)|ordenador(?:es)?|computadoras?',
  propietario: 'dueñ[oa]s?',
  ejecución: 'corridas?',
  falla: 'fallos?',
  tema: 'tópicos?',
  vaciar: 'drena(?:r|je|d[oa]s?|ndo)',
  añadir: 'agregar',
  concesión: 'arrendamientos?',
}

function wordsOf(alternatives: string): RegExp {
  return new RegExp(`(?<![\\p{L}.-])(?:${alternatives})(?![\\p{L}-])`, 'giu')
}

function faultsIn(text: string): string[] {
  const found = (pattern: RegExp, advice: string): string[] =>
    (text.match(pattern) ?? []).map((word) => `"${word}": ${advice}`)
  return [
    ...[familiar, familiarOrder].flatMap((pattern) => found(pattern, 'address the reader as "usted"')),
    ...Object.entries(strays).flatMap(([term, others]) => found(wordsOf(others), `say "${term}"`)),
    ...found(/Intl\.NumberFormat|toLocaleString/g, 'write numbers with page-language.ts'),
  ]
}

describe('the Spanish of the page', () => {
  it('says "usted", and has one word for each term', () => {
    const files = [...globSync('**/*.{ts,tsx}', { cwd: folder }), '../spanish-sentences.ts']
    assert.ok(files.includes('page-language.ts'))
    const faults = files.flatMap((file) => {
      const text = readFileSync(join(folder, file), 'utf8')
      const checked = file === 'page-language.ts' ? text.replaceAll('Intl.NumberFormat', '') : text
      return faultsIn(checked).map((fault) => `${file}: ${fault}`)
    })
    assert.deepEqual(faults, [])
  })

  it('is checked by rules that tell the two forms of address apart', () => {
    for (const text of ["'Elige un paso.'", "'No hay nada. Pulsa el botón.'", "'Aquí verás algo'", "'El fichero'"])
      assert.equal(faultsIn(text).length, 1, text)
    assert.deepEqual(faultsIn("'Elija un paso. La consola ejecuta el escenario, y usted verá su estado.'"), [])
  })
})

describe("the Spanish of the server's texts", () => {
  interface Sentences {
    readonly setTranslations: (table: typeof sentences) => void
    readonly inLanguage: (english: string) => { readonly text: string; readonly isWhole: boolean }
    readonly timingText: (english: string) => string
  }

  async function inSpanish(test: TestContext): Promise<Sentences> {
    test.mock.getter(navigator, 'languages', () => ['es'])
    const texts = (await import(pathToFileURL(join(folder, 'server-texts.ts')).href)) as Sentences
    texts.setTranslations(sentences)
    return texts
  }

  it('has only sentences whose words the server still says', () => {
    const files = globSync('src/{admin,console/work,core,coordination,work,files,compute,system}/**/*.ts', {
      cwd: root,
      exclude: ['**/*.test.ts'],
    })
    const source = files.map((file) => readFileSync(join(root, file), 'utf8')).join('\n')
    // The server joins these from smaller parts.
    const joined =
      /^(directory|at step|At least|\{#\} jobs|1 job|Not acknowledged|The (alarm|job|run waits|queue runs|group|queue \{\} is|run has failed|step "|schedule has a))/
    const lost = sentences
      .filter(([english]) => !joined.test(english))
      .flatMap(([english]) => english.split(/\{#?\}|(?<=\.) /).map((part) => part.replace(/\.$/, '').trim()))
      .filter((part) => !source.includes(part))
    assert.deepEqual(lost, [])
  })

  it('translates any sequence of its sentences, and keeps their names and an unknown end', async (test) => {
    const { inLanguage } = await inSpanish(test)
    const name = fc.stringMatching(/^[\w/$&-]([\w/.$&-]{0,8}\w)?$/)
    const sentence = fc.tuple(fc.constantFrom(...sentences), name).map(([[english, spanish], word]) => {
      const values = (english.match(/\{#?\}/g) ?? []).map((place) => (place === '{}' ? word : '12'))
      const filled = english.replace(/\{#?\}/g, (place) => (place === '{}' ? word : '12'))
      return [filled.trimEnd(), spanish.replace(/\$(\d)/g, (_, at) => values[at - 1] ?? '').trimEnd()]
    })
    await fc.assert(
      fc.property(
        fc.array(sentence, { minLength: 1, maxLength: 3 }),
        fc.constantFrom('', 'card declined'),
        (all, end) => {
          const [english = '', text] = [0, 1].map((side) => [...all.map((pair) => pair[side]), end].join(' '))
          assert.deepEqual(inLanguage(english), { text, isWhole: end === '' })
        },
      ),
      { numRuns: 300 },
    )
  })

  it('leaves no English word in the timing of a schedule', async (test) => {
    const { timingText } = await inSpanish(test)
    assert.equal(
      timingText('at 02:00 every day (America/Port_of_Spain)'),
      'a las 02:00 cada día (America/Port_of_Spain)',
    )
    const field = (...special: string[]) => fc.constantFrom('*', '1', '2,4', '1-5', '*/2', ...special)
    const pattern = fc.tuple(
      field('0'),
      field('0'),
      field(),
      field('L', 'LW', '15W', '1,L'),
      field('7-12', '6', '8,9', '10,11'),
      field('0,6', '5L', '1#1', '1#2', '2#3', '3#4', '4#5', '+1'),
    )
    const timing = fc.oneof(
      pattern.map((fields) => patternInWords(fields.join(' '))),
      fc.constantFrom(1e3, 9e4, 6e4, 12e4, 36e5, 72e5, 864e5, 1728e5).map(intervalInWords),
    )
    await fc.assert(
      fc.property(timing, (english) => {
        const left = new Set(timingText(english).match(/\p{L}+/gu)).intersection(new Set(english.match(/\p{L}+/gu)))
        assert.deepEqual([...left], [])
      }),
      { numRuns: 300 },
    )
  })
})

describe('a number on the page', () => {
  type Writers = Record<'number' | 'size' | 'duration', (value: number) => string>

  function writersFor(test: TestContext, tag: string): Promise<Writers> {
    test.mock.getter(navigator, 'languages', () => [tag])
    return import(`${pathToFileURL(join(folder, 'page-language.ts')).href}?${tag}`)
  }

  for (const [tag, sign] of [
    ['en-GB', '.'],
    ['es-ES', ','],
    ['es-MX', '.'],
  ] as const)
    it(`has groups parted by a narrow space, and never three decimals, in ${tag}`, async (test) => {
      const { number, size, duration } = await writersFor(test, tag)
      assert.deepEqual(
        [number(1_234), number(1_234_567.891), number(1.234), size(1_234e9), duration(1_234)],
        ['1\u202f234', `1\u202f234\u202f567${sign}89`, `1${sign}23`, `1${sign}23\u00a0TB`, `1${sign}23\u00a0s`],
      )
    })
})
