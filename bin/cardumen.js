#!/usr/bin/env node
/**
 * The command `cardumen`: compiled JavaScript where the package was built, the sources in a checkout that a project links to.
 *
 * npm reads the path of a command before it builds a git dependency, so this file has to be the same before and after.
 */
import { existsSync } from 'node:fs'
import process from 'node:process'

const compiled = new URL('../dist/cli/main.js', import.meta.url)
if (existsSync(compiled)) await import(compiled.href)
else {
  process.argv.splice(2, 0, 'src/cli/main.ts')
  await import(new URL('../scripts/run.mjs', import.meta.url).href)
}
