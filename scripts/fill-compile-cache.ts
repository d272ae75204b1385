/**
 * Fills Node's compile cache with the tests, and the modules that they run in other processes and threads: `node scripts/fill-compile-cache.ts [threads]`.
 *
 * Node writes the cache when a process or thread ends normally. Tests kill most of theirs, so each one would load the type stripper and compile the
 * same modules again. The stripper is also slow until V8 has optimised it, so one process strips all tests for less than each group would.
 * Our threads run with a V8 flag of their own, for which Node keeps a separate cache.
 */
import { flushCompileCache } from 'node:module'
import { join } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { sourceFiles, testFiles } from './source-files.ts'
import { thoroughFiles } from './thorough-files.ts'
import { root } from './tools.ts'

const inProcesses =
  /^(?:test|src\/(?:threads|os|\w+\/node))\/(?:.*\/)?fixtures\/|-(?:main|thread|work)\.ts$|^src\/[\w-]+\.ts$|^scripts\/test-/
const inThreads =
  /^(?:src\/threads|test\/threads|test\/compute)\/(?:.*\/)?fixtures\/|^src\/(?:threads|compute\/node\/jobs|engines\/sqlite)\/.*-(?:main|thread|work)\.ts$/

export async function compileAll(paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    // Linking fails after the module and its imports were compiled, and before any of them runs.
    const text = `import { noSuchExport } from ${JSON.stringify(pathToFileURL(join(root, path)))}`
    await import(`data:text/javascript,${encodeURIComponent(text)}`).catch(() => undefined)
  }
  flushCompileCache()
}

if (import.meta.main) {
  const paths = sourceFiles(root, ['src', 'test', 'scripts'], ['.ts']).map(({ path }) => path)
  if (process.argv[2] === 'threads') {
    const { Thread } = await import('../src/threads.ts')
    const args = [paths.filter((path) => inThreads.test(path))]
    const thread = new Thread(new URL(import.meta.url), 'compileAll', { args })
    thread.start()
    await thread.joinAsync()
  } else {
    const tests = testFiles(root).filter((path) => !thoroughFiles.has(path))
    await compileAll([...paths.filter((path) => inProcesses.test(path)), ...tests])
  }
}
