/**
 * Bundles the playground, apart from VitePress and with relative paths only:
 *
 *     en.html, en/main.js, main.css          what a lesson's frame shows; "es" has its own page and scripts
 *     lab-worker.js, algorithms/NAME.js      the explorer, and one algorithm at a time
 *     en/code-panel.js, algorithms/NAME.txt  for editing: the editor, and the file of the algorithm
 *     en/sandbox.js, sandbox-worker.js       for running edited code
 *     exercise.en.html, en/exercise/         what an exercise's frame shows, and NAME.json for each exercise
 *     grader-worker.js                       for grading
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build, type BuildOptions, type Plugin } from 'rolldown'
import { isTest } from '../scripts/layers.ts'
import { sourceFiles } from '../scripts/source-files.ts'
import { root } from '../scripts/tools.ts'
import type { Language } from '../src/lab/course/exercise.ts'
import { exercises } from '../src/lab/course/exercises.ts'
import type { AnyAlgorithm } from '../src/lab/protocol/algorithm.ts'
import { algorithms } from '../src/lab/subjects.ts'
import { sheetOf } from './exercise-pages.ts'
import { frameTitles } from './playground-frame.ts'

export interface LabExport {
  readonly path: string
  readonly name: string
  readonly value: unknown
}

const folder = join(root, 'site', 'playground')
const styleSheets = [
  'src/console/page/parts.css',
  'src/console/page/space-time/space-time.css',
  'site/playground/playground.css',
]

export async function buildPlayground(output: string): Promise<void> {
  mkdirSync(join(output, 'algorithms'), { recursive: true })
  const write = (name: string, text: string): void => writeFileSync(join(output, name), text)
  write('main.css', styleSheets.map((path) => compact(readFileSync(join(root, path), 'utf8'))).join(''))
  write(
    'algorithms.txt',
    algorithms
      .map(({ name }) => name)
      .toSorted()
      .join('\n'),
  )

  const exported = await labExports()
  const originals = ['export const originals = new Map()']
  for (const [at, algorithm] of algorithms.entries()) {
    const home = exported.find(({ value }) => value === algorithm)
    if (home === undefined)
      throw new Error(`No file of src/lab exports "${algorithm.name}", so it cannot be loaded alone.`)
    const from = JSON.stringify(home.path)
    const entry = generated('virtual:algorithm', `export { ${home.name} as algorithm } from ${from}`)
    await bundle('virtual:algorithm', { file: join(output, 'algorithms', `${algorithm.name}.js`) }, entry)
    const { text, imports } = sourceOf(algorithm, exported)
    write(`algorithms/${algorithm.name}.txt`, text)
    const fields = imports.map(({ written }, index) => `'${written}': module${at}_${index}`)
    originals.push(
      `import { ${home.name} as algorithm${at} } from ${from}`,
      ...imports.map(({ path }, index) => `import * as module${at}_${index} from ${JSON.stringify(path)}`),
      `originals.set('${algorithm.name}', { algorithm: algorithm${at}, imports: { ${fields.join()} } })`,
    )
  }
  for (const language of ['en', 'es'] as const) {
    const { playground, exercise } = frameTitles[language]
    write(`${language}.html`, pageIn(language, playground, 'main.js'))
    write(`exercise.${language}.html`, pageIn(language, exercise, 'exercise/exercise-main.js'))
    // In one bundle, the two would share chunks, and a lesson would load what only an exercise needs.
    for (const [entry, dir] of Object.entries({ 'main.tsx': '', 'exercise-main.tsx': 'exercise' }))
      await bundle(
        join(folder, entry),
        { dir: join(output, language, dir), chunkFileNames: '[name].js' },
        onlyIn(language),
      )
    for (const each of exercises)
      write(`${language}/exercise/${each.name}.json`, JSON.stringify(sheetOf(each, language)))
  }
  await bundle(join(folder, 'grader-worker.ts'), { dir: output, format: 'iife' })
  await bundle(join(folder, 'lab-worker.ts'), { dir: output })
  const all = generated('virtual:originals', originals.join('\n'))
  await bundle(join(folder, 'sandbox-worker.ts'), { dir: output, format: 'iife' }, all)
}

/** Everything that the pure files of the lab export. */
export async function labExports(): Promise<LabExport[]> {
  const exported: LabExport[] = []
  for (const file of sourceFiles(root, ['src/lab'], ['.ts'])) {
    if (isTest(file.path) || /\/(?:node|course|fixtures)\//.test(file.path)) continue
    const path = join(root, file.path)
    const module = (await import(pathToFileURL(path).href)) as Readonly<Record<string, unknown>>
    for (const [name, value] of Object.entries(module)) exported.push({ path, name, value })
  }
  return exported
}

/** The file that the editor opens: that of the algorithm's solution if it has one, and otherwise its own. */
export function sourceOf(
  algorithm: AnyAlgorithm,
  exported: readonly LabExport[],
): { readonly text: string; readonly imports: readonly { readonly written: string; readonly path: string }[] } {
  const isSolution = ({ value }: LabExport): boolean => {
    const { name, step } = Object(value) as { readonly name?: unknown; readonly step?: unknown }
    return name === undefined && step === Reflect.get(algorithm, 'step')
  }
  const { path = '' } = exported.find(isSolution) ?? exported.find(({ value }) => value === algorithm) ?? {}
  const text = readFileSync(path, 'utf8')
  const names = [...text.matchAll(/^import (?!type )[^']*'(.+)'/gm)].map(([, written = '']) => written)
  return { text, imports: names.map((written) => ({ written, path: join(dirname(path), written) })) }
}

async function bundle(input: string, output: BuildOptions['output'], ...plugins: readonly Plugin[]): Promise<void> {
  await build({
    input,
    cwd: root,
    platform: 'browser',
    tsconfig: false,
    transform: {
      jsx: { runtime: 'automatic', importSource: 'preact' },
      // The console speaks the browser's language, and the playground that of its page.
      define: { 'navigator.languages': '[document.documentElement.lang]' },
    },
    // Without these, an algorithm would bring along all that its neighbours import.
    treeshake: { moduleSideEffects: false, propertyReadSideEffects: false, manualPureFunctions: ['underProblem'] },
    preserveEntrySignatures: 'allow-extension',
    moduleTypes: { '.css': 'empty' },
    plugins: [consolePreact, ...plugins],
    checks: { pluginTimings: false, ineffectiveDynamicImport: false },
    onLog(level, log, handle) {
      // This is how an import of Node's modules shows.
      handle(log.code === 'UNRESOLVED_IMPORT' ? 'error' : level, log)
    },
    output: { ...output, minify: true, comments: false },
  })
}

/** VitePress brings another version of Preact into site/node_modules. */
const consolePreact: Plugin = {
  name: 'console-preact',
  resolveId: {
    filter: { id: /^preact\b/ },
    handler(id) {
      return this.resolve(id, join(root, 'package.json'))
    },
  },
}

/** Replaces each constant `words(english, spanish)` by one of the two, so that a page loads only its own language. */
function onlyIn(language: Language): Plugin {
  return {
    name: 'one-language',
    transform: {
      filter: { id: /\.tsx?$/, code: '= words(' },
      handler(code, id) {
        const values = this.parse(code, { lang: id.endsWith('x') ? 'tsx' : 'ts' })
          .body.map((node) => (node.type === 'ExportNamedDeclaration' ? node.declaration : node))
          .flatMap((node) => (node?.type === 'VariableDeclaration' ? node.declarations : []))
        return values.reduceRight((text, { init }) => {
          if (init?.type !== 'CallExpression' || !code.startsWith('words(', init.start)) return text
          const { start, end } = init.arguments[language === 'en' ? 0 : 1] ?? init
          return text.slice(0, init.start) + code.slice(start, end) + text.slice(init.end)
        }, code)
      },
    },
  }
}

function generated(name: string, code: string): Plugin {
  const filter = { id: new RegExp(`^${name}$`) }
  return { name, resolveId: { filter, handler: () => name }, load: { filter, handler: () => code } }
}

function compact(css: string): string {
  return css.replace(/\/\*[^]*?\*\//g, '').replace(/\s+/g, ' ')
}

function pageIn(language: Language, title: string, script: string): string {
  return `<!doctype html>
<html lang="${language}">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="main.css">
<script type="module" src="${language}/${script}"></script>
</html>
`
}
