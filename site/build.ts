/**
 * Builds the manual as a static site in build/site: `npm run docs [-- --serve] [--port N] [--base /path/]`.
 * With `--check` it then runs the tests in this folder, some of them in a browser.
 *
 * The pages are written for the repository. They are copied to site/build/pages with their links rewritten, and VitePress
 * builds that copy. At the end every link of the result is checked.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { build } from 'vitepress'
import { compileSources, root } from '../scripts/tools.ts'
import { icon } from '../src/console/assets.ts'
import { apiPages } from './api.ts'
import { buildPlayground } from './build-playground.ts'
import { deadLinks } from './dead-links.ts'
import { landingPages } from './landing.ts'
import { llmsFiles } from './llms.ts'
import { readNavigation } from './navigation.ts'
import { collectPages } from './pages.ts'
import { searchDocuments } from './search/documents.ts'
import { serve } from './serve.ts'

const { values } = parseArgs({
  options: {
    check: { type: 'boolean', default: false },
    serve: { type: 'boolean', default: false },
    port: { type: 'string', default: '4173' },
    base: { type: 'string', default: '/' },
  },
})
const base = `/${values.base}/`.replace(/\/+/g, '/')
const testsMsMax = 20 * 60_000
const work = join(root, 'site', 'build')
const output = join(root, 'build', 'site')

rmSync(work, { recursive: true, force: true })
const navigation = readNavigation()
const compiled = await compileSources(root)
if (compiled.code !== 0) fail(`The sources do not compile:\n${compiled.output}`)
const { pages: manual, images } = collectPages(navigation)
const pages = [...manual, ...apiPages(manual)]
for (const { route, text } of [...pages, ...landingPages(manual)]) write(join(work, 'pages', route), text)
write(join(work, 'pages', 'public', 'logo.svg'), icon)
for (const { path, route } of images) cpSync(join(root, path), join(work, 'pages', route))

await build(join(root, 'site'), { base, outDir: output })
await buildPlayground(join(output, 'playground'))
const searched = searchDocuments(navigation, pages)
write(join(output, 'search.json'), JSON.stringify(searched))
for (const [name, text] of llmsFiles(navigation, pages, base)) write(join(output, name), text)
// Vite renames the pictures, and the Markdown copies link to the original names.
for (const { path, route } of images) cpSync(join(root, path), join(output, route))

const dead = deadLinks(output, base, searched)
if (dead.length > 0) fail(`These links lead nowhere:\n${dead.join('\n')}`)
if (values.check) {
  const env = { ...process.env, SITE_BASE: base }
  const options = { env, stdio: 'inherit', timeout: testsMsMax, killSignal: 'SIGKILL' } as const
  const tests = readdirSync(import.meta.dirname).filter((name) => name.endsWith('.test.ts'))
  const failed = tests.filter((name) => spawnSync(process.execPath, [join(root, 'site', name)], options).status !== 0)
  if (failed.length > 0) fail(`These tests of the site failed: ${failed.join(', ')}.`)
}
if (values.serve) console.log(`The site is at ${(await serve(output, base, Number(values.port))).address}`)
else console.log('The site is in build/site. To look at it: npm run docs -- --serve')

function fail(message: string): never {
  console.error(message)
  process.exit(1)
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}
