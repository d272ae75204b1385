#!/usr/bin/env node
/**
 * The entry point of the `cardumen` command.
 *
 * This file only prepares the process: it refuses unsupported Node versions with a clear message, returns to the folder
 * where npm was called, and turns on the compile cache before anything else is loaded.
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
process.env['NODE_COMPILE_CACHE'] ??= compileCacheFolder()
enableCompileCache(process.env['NODE_COMPILE_CACHE'])
const { runCommandLine } = await import('./command-line.ts')
await runCommandLine(process.argv.slice(2))
