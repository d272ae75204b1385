/**
 * Prints how large Cardumen is for its readers and its users: `node scripts/sizes.ts`.
 *
 * It packs the package, and installs it with its dependencies in an empty project. It also runs a workflow of two steps on
 * SQLite, to count the source files that its main thread loads.
 */
import { mkdtempDisposableSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { largestCycleOf } from './import-cycles.ts'
import { isTest } from './layers.ts'
import { makePackage } from './package.ts'
import { packagedWordsIn } from './packaged-pages.ts'
import { runNpm } from './run-npm.ts'
import { sourceFiles } from './source-files.ts'
import { root } from './tools.ts'

const sources = sourceFiles(root, ['src'], ['.ts', '.tsx']).filter(({ path }) => !isTest(path))
console.log(`largest cycle of imports, types included: ${largestCycleOf(sources)} files`)
console.log(`words of the manual in the package, without the course and the lab: ${packagedWordsIn(root)}`)
const loaded = await filesOfWorkflow()
const byFolder = Map.groupBy(loaded, (path) => path.split('/')[0])
const counts = Array.from(byFolder, ([folder, paths]) => `${folder} ${paths.length}`)
console.log(`source files that a workflow loads: ${loaded.length} (${counts.join(', ')})`)
console.log(`an application's installation: ${((await installedBytes()) / 1e6).toFixed(1)} MB`)

/** Resolves to their paths below `src/`. */
async function filesOfWorkflow(): Promise<readonly string[]> {
  const folderUrl = new URL('../src/', import.meta.url).href
  const paths: string[] = []
  const hooks = registerHooks({
    load(url, context, next) {
      if (url.startsWith(folderUrl)) paths.push(url.slice(folderUrl.length))
      return next(url, context)
    },
  })
  const cardumen = await import('../src/cardumen.ts')
  const work = cardumen.defineWork('sizes', {
    async twoSteps(): Promise<void> {
      await cardumen.step('first', () => 1)
      await cardumen.step('second', () => 2)
    },
  })
  using home = mkdtempDisposableSync(join(tmpdir(), 'cardumen-sizes-'))
  await using system = await cardumen.join({ engine: 'sqlite', home: home.path })
  await system.serve(work)
  await (await system.open(work).twoSteps.start()).result()
  hooks.deregister()
  return paths
}

/** Resolves to the sum of the sizes of all files in `node_modules`. */
async function installedBytes(): Promise<number> {
  using project = mkdtempDisposableSync(join(tmpdir(), 'cardumen-sizes-'))
  writeFileSync(join(project.path, 'package.json'), '{}')
  await runNpm(project.path, ['install', '--no-audit', '--no-fund', await makePackage()])
  return readdirSync(join(project.path, 'node_modules'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .reduce((sum, { parentPath, name }) => sum + statSync(join(parentPath, name)).size, 0)
}
