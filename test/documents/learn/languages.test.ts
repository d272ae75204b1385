/** The pages for students say the same in both languages, and show every teaching program that there is. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { lessons } from '../../../scripts/reference/lessons.ts'
import { sourceFiles } from '../../../scripts/source-files.ts'
import { root } from '../../../scripts/tools.ts'
import { documentedPrograms } from './documented.ts'

const read = (path: string): string => readFileSync(join(root, path), 'utf8')

/** What both languages have in common: the levels of the headings, and the blocks of code. */
function skeletonOf(page: string): readonly string[] {
  const text = read(page).replaceAll('# viola ', '# breaks ').replaceAll('```ts run', '```ts')
  return text.match(/^```[^]*?^```$|^#+ |^<\/?details>/gm) ?? []
}

/** The programs that are to be shown: `main.ts` of each folder, and in `learn-threads` all that have a Python twin. */
function teachingPrograms(): readonly string[] {
  const folders = readdirSync(join(root, 'examples')).filter((name) => name.startsWith('learn-'))
  return folders.flatMap((folder) => {
    const files = readdirSync(join(root, 'examples', folder))
    const hasTwin = (name: string): boolean =>
      existsSync(join(root, 'examples', folder, 'python', `${name.replaceAll('-', '_').replace('.ts', '')}.py`))
    const programs = files.filter((name) => name === 'main.ts' || (hasTwin(name) && name !== 'count-to-three.ts'))
    return programs.map((name) => `examples/${folder}/${name}`)
  })
}

describe('the pages for students', () => {
  const english = lessons.filter((path) => !path.endsWith('.es.md'))

  for (const page of [...english, 'docs/course/README.md', 'docs/course/errata.md', 'docs/lab/threads.md'])
    it(`have the same headings and code in both languages of ${page}`, () => {
      assert.deepEqual(skeletonOf(page.replace(/md$/, 'es.md')), skeletonOf(page))
    })

  it('are twelve lessons with the same five parts, and one or two playgrounds', () => {
    assert.equal(english.length, 12)
    for (const text of english.map(read)) {
      assert.deepEqual(text.match(/(?<=^## )(?!Quiz).+/gm), [
        'Predict',
        'Play',
        'Break',
        'Write',
        'See it in production',
      ])
      assert.ok([1, 2].includes(text.split('```sh playground').length - 1))
    }
  })

  it("use the glossary's Spanish word for each concept, as the exercises and verdicts do", () => {
    const withOtherMeanings = /^(?:proceso|registro|corte|nodo|sitio|acuerdo|precede|cabo|testigo|bloqueo|posibilidad)$/
    const synonyms = [...read('docs/course/glossary.es.md').matchAll(/^\| [^|]+ \| (\w.*?) \|/gm)]
      .flatMap(([, others = '']) => others.split(', '))
      .filter((word) => !withOtherMeanings.test(word))
    assert.ok(synonyms.includes('fallo') && synonyms.includes('rebasar'))
    const pattern = new RegExp(String.raw`\b(?:${synonyms.join('|')})(?:e?s)?\b`, 'gi')
    const folders = ['docs/course', 'docs/lab', 'src/lab/course', 'src/lab/spanish', 'site/playground']
    const found = sourceFiles(root, folders, ['.es.md', '.ts', '.tsx'])
      .filter(({ path }) => !path.includes('glossary'))
      .flatMap(({ path, text }) => text.match(pattern)?.map((word) => `${path}: ${word}`) ?? [])
    assert.deepEqual(found, [])
  })

  it('show every teaching program, each once', () => {
    const shown = documentedPrograms().map(({ program }) => program)
    assert.deepEqual(shown.toSorted(), teachingPrograms().toSorted())
    assert.equal(shown.length, 15)
  })
})
