/**
 * npm runs this as the script "prepare" when this folder becomes a dependency of another project. It is plain JavaScript for the sake of `check-node.mjs`.
 *
 * - `npm install git+…`: npm clones the repository into its cache and packs the clone. Node does not run TypeScript below node_modules, so the
 *   clone is turned into the compiled package, the same that `npm run package` makes.
 * - `npm install ../cardumen`: npm links this folder, whose sources run directly. `npm run setup` installs their packages and compiles
 *   their type declarations. npm 12 skips this script for a link, so the manual has the user run that command.
 * - `npm install` in this folder: does nothing, since every command here installs what it needs.
 * - `npm pack`, and `npm install --install-links ../cardumen`, would pack sources that cannot run: refused, with the command that works.
 */
import './check-node.mjs'
import { spawnSync } from 'node:child_process'
import { dirname, join, relative, sep } from 'node:path'
import process from 'node:process'

const root = dirname(import.meta.dirname)
const { npm_config_cache: cache, npm_package_resolved: packed, INIT_CWD: calledFrom } = process.env

// The clone is a temporary folder in npm's cache, so it may be changed. npm has installed its packages.
if (cache !== undefined && isWithin(join(cache, '_cacache'), root)) run('scripts/package.ts', '--in-place')
else if (packed === root) {
  process.stderr.write(
    `cardumen: run "npm run package" in ${root} instead, and install the tarball whose path it prints\n`,
  )
  process.exitCode = 1
} else if (calledFrom !== undefined && !isWithin(root, calledFrom)) run('--run', 'setup')

function run(...list) {
  process.exitCode = spawnSync(process.execPath, list, { cwd: root, stdio: 'inherit' }).status ?? 1
}

function isWithin(folder, path) {
  const way = relative(folder, path)
  return way !== '..' && !way.startsWith(`..${sep}`) && way !== path
}
