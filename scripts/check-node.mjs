/**
 * Ends the process with one sentence if this Node is older than `engines` of package.json asks for.
 *
 * This file and those that import it are plain JavaScript, because an older Node may be unable to load TypeScript. For the same reason, it
 * cannot share `src/os/node-version.ts`, which does this for the package.
 */
import { readFileSync } from 'node:fs'
import process from 'node:process'

const { engines } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'))
const oldest = engines.node.slice('>='.length)
const { node } = process.versions

if (node.localeCompare(oldest, 'en', { numeric: true }) < 0) {
  process.stderr.write(
    `cardumen needs Node ${oldest} or later; this is Node ${node}. Install a newer one from https://nodejs.org.\n`,
  )
  process.exit(1)
}
