/** A reader follows the README literally. On any runtime it works, or the first message says what to install. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { delimiter, dirname, join } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { makePackage } from '../../scripts/package.ts'
import { runNpm } from '../../scripts/run-npm.ts'
import { root } from '../../scripts/tools.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { installing } from '../support/installing.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { type TemporaryFolder, temporaryFolder } from '../support/temporary-folder.ts'
import { install, installNode } from './older-node.ts'

const readme = readFileSync(join(root, 'README.md'), 'utf8')
const blockOf = (kind: string): string => new RegExp(`^\`{3}${kind}\\n([^]*?)^\`{3}`, 'm').exec(readme)?.[1] ?? ''
const shipped = /^shipped with receipt 42$/m
const isLinuxX64 = onlyIf(process.platform === 'linux' && process.arch === 'x64', 'on Linux with x64')

describe("the README's first program", slow.skip === false ? isLinuxX64 : slow, () => {
  let scratch: TemporaryFolder
  let packed: string

  async function newProject(): Promise<string> {
    const project = await mkdtemp(join(scratch.path, 'app-'))
    writeFileSync(join(project, 'package.json'), '{ "type": "module" }')
    writeFileSync(join(project, 'main.ts'), blockOf('ts run'))
    return project
  }

  /** Returns the output of a script that stops at its first failure. */
  function follow(project: string, runtime: string, script: string, variables: object = {}): string {
    const own = Object.entries(process.env).filter(([name]) => !/^npm_(?!config_registry)|^INIT_CWD$/.test(name))
    const PATH = `${dirname(runtime)}${delimiter}${process.env['PATH']}`
    const env = { ...Object.fromEntries(own), PATH, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1', ...variables }
    rmSync(join(project, '.cardumen'), { recursive: true, force: true })
    return spawnSync('sh', ['-ec', `exec 2>&1\n${script}`], { cwd: project, env, encoding: 'utf8' }).stdout
  }

  before(async () => {
    scratch = temporaryFolder()
    symlinkSync(root, join(scratch.path, 'cardumen'))
    packed = await newProject()
    await runNpm(packed, ['install', '--prefer-offline', '--no-audit', await makePackage()])
  }, installing)
  after(() => scratch[Symbol.dispose]())

  it('runs from a clone on Node 26', async () => {
    const output = follow(await newProject(), process.execPath, `${blockOf('sh install')}${blockOf('sh')}echo followed`)
    assert.match(output, shipped)
    assert.match(output, /\nfollowed\n$/)
  })

  for (const version of ['20.19.0', '22.18.0'])
    it(`names the Node to install on ${version}`, async () => {
      const output = follow(await newProject(), await installNode(version), blockOf('sh install') + blockOf('sh'))
      assert.match(output, /Install Node 26 or later/)
      assert.doesNotMatch(output, /SyntaxError|Unknown file extension/)
    })

  it('runs from the tarball on Node 22 with PostgreSQL, and says so without', needsPostgres, async () => {
    const node = await installNode('22.18.0')
    await using postgres = await TestPostgres.start()
    assert.match(follow(packed, node, 'node main.ts'), /needs Node 26[^]*PostgreSQL/)
    assert.match(follow(packed, node, 'node main.ts', { CARDUMEN_ENGINE: postgres.newSystem() }), shipped)
  })

  for (const [name, version, program, command] of [
    ['@oven/bun-linux-x64', '1.5.0', 'bin/bun', 'bun main.ts'],
    ['@deno/linux-x64-glibc', '2.9.10', 'deno', 'deno run -A main.ts'],
  ] as const)
    it(`runs from the tarball with ${command}`, async () => {
      const runtime = join(await install(name, { [name]: version }), 'node_modules', name, program)
      assert.match(follow(packed, runtime, `chmod +x "${runtime}"; ${command}`), shipped)
    })
})
