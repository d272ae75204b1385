/** What the short suite needs to run on another version of Node. */
import { globSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { build } from 'rolldown'
import { runNpm } from '../../scripts/run-npm.ts'
import { root } from '../../scripts/tools.ts'

/** Returns the path of the program. */
export async function installNode(version: string): Promise<string> {
  const name = `node-${process.platform}-${process.arch}`
  return join(await install(`node-${version}`, { [name]: version }), 'node_modules', name, 'bin', 'node')
}

/** Compiles a project's files in place, as a user of Node 22 does, since it has no `using`. */
export async function compileInPlace(project: string): Promise<void> {
  for (const file of globSync(join(project, '{.,fixtures,readme}/*.ts')))
    await build({
      input: file,
      platform: 'node',
      external: /^(?:\.|node:|cardumen|zod)/,
      transform: { target: 'es2024' },
      output: { file },
    })
}

/** Returns a folder of `build` that has these packages. */
export async function install(name: string, dependencies: Readonly<Record<string, string>>): Promise<string> {
  const folder = join(root, 'build', name)
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ private: true, dependencies }))
  await runNpm(folder, ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'])
  return folder
}
