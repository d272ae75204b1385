/**
 * `npm run package:check` packs the package, and checks it with publint and with attw ("Are the types wrong?").
 *
 * The two bring 60 packages and a second TypeScript, so they are installed here, into `build/`, and not with every clone.
 */
import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { makePackage } from './package.ts'
import { runNpm } from './run-npm.ts'
import { root } from './tools.ts'

const folder = join(root, 'build', 'package-checks')
const dependencies = { publint: '0.3.25', '@arethetypeswrong/cli': '0.18.5' }

mkdirSync(folder, { recursive: true })
writeFileSync(join(folder, 'package.json'), JSON.stringify({ private: true, dependencies }))
const [tarball] = await Promise.all([makePackage(), runNpm(folder, ['install', '--ignore-scripts', '--no-audit'])])

const checks = [
  ['publint/src/cli.js', 'run', tarball, '--strict'],
  ['@arethetypeswrong/cli/dist/index.js', tarball],
]
for (const check of checks) {
  const { status } = spawnSync(process.execPath, check, { cwd: join(folder, 'node_modules'), stdio: 'inherit' })
  if (status !== 0) process.exitCode = 1
}
