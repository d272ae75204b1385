#!/usr/bin/env node
/**
 * The entry point of the `cardumen` command.
 *
 * This file only prepares the process: it refuses unsupported Node versions and a removed folder with a clear message,
 * returns to the folder where npm was called, and turns on the compile cache before anything else is loaded.
 */
import { enableCompileCache } from 'node:module'
import process from 'node:process'
import { compileCacheFolder } from '../os/compile-cache.ts'
import { nodeRefusal } from '../os/node-version.ts'

const refusal = nodeRefusal()
if (refusal !== undefined) {
  process.stderr.write(`${refusal}\n`)
  process.exit(1)
}
// "npm run cardumen" starts in the folder of the package, but the user's paths refer to the folder where npm was called.
const calledFrom = process.env['INIT_CWD']
if (process.env['npm_lifecycle_event'] === 'cardumen' && calledFrom !== undefined) process.chdir(calledFrom)
try {
  process.cwd()
} catch (error) {
  // Node cannot start a thread in such a folder, so the engine would seem to have failed.
  if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
  process.stderr.write('error [enoent]: The current folder was removed.\n')
  process.stderr.write('next: Enter another one, as with "cd /", and repeat the command.\n')
  process.exit(1)
}
process.env['NODE_COMPILE_CACHE'] ??= compileCacheFolder()
enableCompileCache(process.env['NODE_COMPILE_CACHE'])
const { runCommandLine } = await import('./command-line.ts')
await runCommandLine(process.argv.slice(2))
