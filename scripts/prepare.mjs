/**
 * npm runs this as the script "prepare" when this folder becomes a dependency of another project. Written in plain JavaScript for Node 20.
 *
 * - `npm install git+…`: npm clones the repository into its cache and packs the clone. Node does not run TypeScript below node_modules, so the
 *   clone is turned into the compiled package, the same that `npm run package` makes.
 * - `npm install ../cardumen`: npm links this folder. The sources run directly; only the type declarations are compiled.
 * - `npm install` in this folder: does nothing, since every command here installs what it needs.
 * - `npm pack`, and `npm install --install-links ../cardumen`, would pack sources that cannot run: refused, with the command that works.
 */
import { spawnSync } from 'node:child_process'
import { dirname, join, relative, sep } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const { npm_config_cache: cache, npm_package_resolved: packed, INIT_CWD: calledFrom } = process.env

// The clone is a temporary folder in npm's cache, so it may be changed.
if (cache !== undefined && isWithin(join(cache, '_cacache'), root)) {
  run('install.mjs', '--only-node')
  run('with-node.mjs', 'scripts/package.ts', '--in-place')
} else if (packed === root) {
  process.stderr.write(
    `cardumen: run "npm run package" in ${root} instead, and install the tarball whose path it prints\n`,
  )
  process.exitCode = 1
} else if (calledFrom !== undefined && !isWithin(root, calledFrom)) {
  checkNodeOfLink()
  run('install.mjs')
  run('with-node.mjs', 'node_modules/typescript/bin/tsc', '-b', 'src')
}

/** An older Node fails while it parses the program or our sources, so this is the last moment at which we can say why. */
function checkNodeOfLink() {
  const { npm_command: command, npm_config_local_prefix: project = root, npm_node_execpath: node } = process.env
  if (command !== 'install' || node === undefined || isWithin(root, project)) return
  const version = spawnSync(node, ['-p', 'process.versions.node'], { encoding: 'utf8' }).stdout?.trim() ?? ''
  if (!(Number.parseInt(version, 10) < 24)) return
  process.stderr.write(
    `cardumen: a link to a clone does not run on Node ${version}. Install Node 26 or later from https://nodejs.org, and repeat this command.\n` +
      `For Node 22.18 with PostgreSQL, Bun or Deno, run "npm run package" in ${root}, and install the tarball whose path it prints.\n`,
  )
  process.exit(1)
}

function run(script, ...list) {
  const { status } = spawnSync(process.execPath, [join(root, 'scripts', script), ...list], {
    cwd: root,
    stdio: 'inherit',
  })
  if (status !== 0) process.exit(status ?? 1)
}

function isWithin(folder, path) {
  const way = relative(folder, path)
  return way !== '..' && !way.startsWith(`..${sep}`) && way !== path
}
