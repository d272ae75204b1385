/**
 * Runs the short suite in `project/` against the packed package, installed in an empty project.
 *
 * `npm run test:installed` uses this machine's Node. `npm run test:windows` (`--windows`) does the same on Windows, and
 * elsewhere uses Windows' Node under Wine.
 * Other arguments are options of Node, such as `--test-name-pattern=down`.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempDisposableSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import process from 'node:process'
import { snippetsOf } from '../documents/snippet-extraction.ts'
import { makePackage } from '../../scripts/package.ts'
import { runNpm } from '../../scripts/run-npm.ts'
import { root } from '../../scripts/tools.ts'
import { checkWine, Wine } from './wine.ts'

const suiteMsMax = 600_000

async function runSuite(given: readonly string[]): Promise<number> {
  const needsWine = given.includes('--windows') && process.platform !== 'win32'
  if (needsWine) checkWine()
  const args = ['--test-reporter=spec', ...given.filter((argument) => argument !== '--windows'), 'suite.ts']
  using temporary = mkdtempDisposableSync(join(realpathSync.native(tmpdir()), 'cardumen-installed-'))
  await using wine = needsWine ? await Wine.start(temporary.path) : undefined
  const project = join(wine?.drive ?? temporary.path, 'my project')
  await install(project)
  if (wine !== undefined) return await wine.runNode(project, args, suiteMsMax)
  const suite = spawn(process.execPath, args, { cwd: project, stdio: 'inherit', timeout: suiteMsMax })
  return ((await once(suite, 'exit'))[0] as number | null) ?? 1
}

async function install(project: string): Promise<void> {
  cpSync(join(import.meta.dirname, 'project'), project, { recursive: true })
  writeFileSync(join(project, 'package.json'), '{ "type": "module", "private": true }\n')
  mkdirSync(join(project, 'readme'))
  for (const { path, code } of snippetsOf('README.md', readFileSync(join(root, 'README.md'), 'utf8')))
    for (const ending of ['', '.txt']) writeFileSync(join(project, 'readme', basename(path) + ending), code)
  const options = ['--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund']
  await runNpm(project, ['install', ...options, await makePackage(), 'zod@4'])
}

try {
  process.exitCode = await runSuite(process.argv.slice(2))
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exitCode = 1
}
