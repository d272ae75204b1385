/**
 * Bundles `src/console/page` for browsers. Each `NAME-main.tsx` there is a page, with the style sheets that its modules import.
 *
 * The package contains the results (`bundle.ts`). In a checkout, `src/console/built-pages.ts` runs
 * `node scripts/pages.ts NAME`, which prints one page as JSON.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { build, type Plugin } from 'rolldown'
import type { BuiltPage } from '../src/console/built-pages.ts'
import { root } from './tools.ts'

const folder = join(root, 'src', 'console', 'page')
const ending = '-main.tsx'
const commentsAndIndents = /\/\*[^]*?\*\/|^ +/gm

export async function buildPages(): Promise<Record<string, BuiltPage>> {
  const names = readdirSync(folder).flatMap((file) => (file.endsWith(ending) ? [file.slice(0, -ending.length)] : []))
  return Object.fromEntries(await Promise.all(names.map(async (name) => [name, await buildPage(name)] as const)))
}

async function buildPage(name: string): Promise<BuiltPage> {
  const input = join(folder, name + ending)
  const sheets = new Map<string, string>()
  let style = ''
  const styles: Plugin = {
    name: 'styles',
    transform: {
      filter: { id: /\.css$/ },
      handler(code, id) {
        sheets.set(id, code)
        return { code: '', moduleType: 'js' }
      },
    },
    generateBundle() {
      // Breadth first, so the rules of a view follow the general ones.
      const modules = new Set([input])
      for (const id of modules) for (const next of this.getModuleInfo(id)?.importedIds ?? []) modules.add(next)
      style = [...modules]
        .map((id) => sheets.get(id) ?? '')
        .join('')
        .replace(commentsAndIndents, '')
    },
  }
  const { output } = await build({
    input,
    cwd: root,
    platform: 'browser',
    tsconfig: join(folder, 'tsconfig.json'),
    moduleTypes: { '.css': 'js' },
    plugins: [styles],
    checks: { pluginTimings: false },
    onLog(level, log, handle) {
      // This is how an import of Node's modules shows.
      handle(log.code === 'UNRESOLVED_IMPORT' ? 'error' : level, log)
    },
    write: false,
    output: { format: 'iife', minify: true, comments: false },
  })
  return { script: output[0].code, style }
}

if (import.meta.main) console.log(JSON.stringify(await buildPage(process.argv[2] ?? 'console')))
