/**
 * Stages the package's code for the tests that start processes: a member that loads a few compiled chunks starts in half the time.
 *
 * The staged code is never stale, because its folder is named after a hash of everything that goes into it. It differs from the published code
 * in two ways. Each module that a test imports keeps a file, to which `test-hooks.mjs` redirects the import. A run without the slow tests
 * gets it unminified.
 */
import { createHash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
} from 'node:fs'
import { join } from 'node:path'
import { isTest } from './layers.ts'
import { sourceFiles } from './source-files.ts'
import { referencesOf } from './test-imports.ts'
import { root } from './tools.ts'

const parent = join(root, 'build', 'staged')
/** Another run may still use a younger folder. */
const keptMs = 2 * 3_600_000

/** Resolves to the folder of the staged package. `users` are the folders whose files may import it. */
export async function stageForTests(users: readonly string[], minifies = true): Promise<string> {
  const inputs = sourceFiles(root, ['src', 'scripts', 'bin'], ['']).filter(({ path }) => !isTest(path))
  const sources = new Set(inputs.map(({ path }) => path).filter((path) => path.startsWith('src/')))
  const imported = importedSources(users, sources)
  const settings = ['package.json', 'package-lock.json', 'tsconfig.base.json'].map((name) =>
    readFileSync(join(root, name), 'utf8'),
  )
  const hash = createHash('sha256').update(JSON.stringify([inputs, imported, settings, minifies]))
  const folder = join(parent, hash.digest('hex').slice(0, 16))
  if (!existsSync(folder)) {
    mkdirSync(parent, { recursive: true })
    for (const old of readdirSync(parent).map((name) => join(parent, name)))
      if (Date.now() - statSync(old).mtimeMs > keptMs) rmSync(old, { recursive: true, force: true })
    const unfinished = mkdtempSync(`${folder}-`)
    const { stageCode } = await import('./package.ts')
    await stageCode(unfinished, imported, minifies)
    // Another run may have been faster.
    if (existsSync(folder)) rmSync(unfinished, { recursive: true })
    else renameSync(unfinished, folder)
  }
  utimesSync(folder, new Date(), new Date())
  return folder
}

/** Follows the references of the tests through their fixtures, up to the first source file. */
function importedSources(users: readonly string[], sources: ReadonlySet<string>): readonly string[] {
  const files = new Map(
    sourceFiles(root, ['src', 'test', 'examples', 'scripts'], ['.ts']).map((file) => [file.path, file]),
  )
  const reached = new Set(files.keys().filter((path) => users.some((folder) => path.startsWith(`${folder}/`))))
  for (const path of reached) {
    const file = files.get(path)
    if (file !== undefined && !sources.has(path)) for (const next of referencesOf(file)) reached.add(next)
  }
  return [...reached.intersection(sources)].toSorted()
}
