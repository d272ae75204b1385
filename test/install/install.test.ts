/**
 * The installation that runs before every command, in a copy of it that has next to nothing to install.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { after, afterEach, beforeEach, describe, it } from 'node:test'
import { root } from '../../scripts/tools.ts'
import { isSqliteSound, nodeRange, nodeRefusal } from '../../src/os/node-version.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const timeoutMs = 240_000
const lockfile = (version: string) => {
  return { name: 'small', version, lockfileVersion: 3, requires: true, packages: { '': { name: 'small', version } } }
}

describe('the installation before a command', slow, () => {
  let checkout = ''

  beforeEach(() => {
    checkout = temporaryFolder().path
    mkdirSync(join(checkout, 'scripts'))
    for (const name of ['install.ts', 'install-queue.ts', 'check-node.mjs', 'run.mjs']) {
      cpSync(join(root, 'scripts', name), join(checkout, 'scripts', name))
    }
    writeLockfile('1.0.0')
  })

  afterEach(() => rmSync(checkout, { recursive: true, force: true }))

  it('installs at the first run, and says so on stderr only', async () => {
    const { code, stdout, stderr } = await run('install.ts')
    assert.equal(code, 0, stderr)
    assert.equal(stdout, '')
    assert.match(stderr, /installing packages/)
    assert.ok(existsSync(stamp()))
  })

  it('does nothing at the second run', async () => {
    await run('install.ts')
    const before = statSync(stamp()).mtimeMs
    const { code, stderr } = await run('install.ts')
    assert.deepEqual({ code, stderr, stampedAt: statSync(stamp()).mtimeMs }, { code: 0, stderr: '', stampedAt: before })
  })

  it('installs again when the lockfile has changed', async () => {
    await run('install.ts')
    writeLockfile('1.0.1')
    assert.match((await run('install.ts')).stderr, /installing packages/)
  })

  it('installs again when an earlier install was interrupted', async () => {
    mkdirSync(join(checkout, 'node_modules', 'half-a-package'), { recursive: true })
    assert.match((await run('install.ts')).stderr, /installing packages/)
    assert.ok(!existsSync(join(checkout, 'node_modules', 'half-a-package')))
  })

  it('installs once when several commands start at once, and leaves no queue behind', async () => {
    const runs = await Promise.all([1, 2, 3].map(() => run('install.ts')))
    assert.deepEqual(
      runs.map(({ code }) => code),
      [0, 0, 0],
    )
    assert.equal(runs.filter(({ stderr }) => stderr.includes('installing packages')).length, 1)
    assert.deepEqual(readdirSync(checkout).toSorted(), ['node_modules', 'package-lock.json', 'package.json', 'scripts'])
  })

  it('is not held up by a command that died while it installed', async () => {
    const dead = await run('../exit.mjs', 'process.stdout.write(String(process.pid))')
    mkdirSync(join(checkout, '.install-queue'))
    writeFileSync(join(checkout, '.install-queue', `ticket-1-${dead.stdout}`), '')
    assert.equal((await run('install.ts')).code, 0)
    assert.ok(existsSync(stamp()))
  })

  it('fails with a sentence when the lockfile is missing', async () => {
    rmSync(join(checkout, 'package-lock.json'))
    const { code, stderr } = await run('install.ts')
    assert.equal(code, 1)
    assert.match(stderr, /package-lock\.json is missing/)
  })

  it('finishes one folder when another fails, and then installs only the other', async () => {
    const other = join(checkout, 'other')
    mkdirSync(other)
    writeFileSync(join(other, 'package-lock.json'), 'not JSON')
    cpSync(join(checkout, 'package.json'), join(other, 'package.json'))
    const command = [join(checkout, 'scripts', 'install.ts'), 'other']
    const failed = await execute(command)
    assert.equal(failed.code, 1)
    assert.match(failed.stderr, /npm ci in .*other ended with code 1/)
    assert.ok(existsSync(stamp()))

    cpSync(join(checkout, 'package-lock.json'), join(other, 'package-lock.json'))
    const { code, stderr } = await execute(command)
    assert.equal(code, 0, stderr)
    assert.equal(stderr.match(/installing packages/g)?.length, 1)
  })

  it('installs the folders that a command names, and then runs its script', async () => {
    for (const name of ['package.json', 'package-lock.json'])
      cpSync(join(checkout, name), join(checkout, 'other', name))
    writeFileSync(join(checkout, 'script.ts'), "console.log('ran')")
    const { code, stdout, stderr } = await execute([join(checkout, 'scripts', 'run.mjs'), '--with=other', 'script.ts'])
    assert.deepEqual({ code, stdout }, { code: 0, stdout: 'ran\n' })
    assert.equal(stderr.match(/installing packages/g)?.length, 2)
  })

  it('neither installs nor runs anything on a Node that is too old', async () => {
    writeLockfile('1.0.0', { node: '>=100.2' })
    const { code, stderr } = await execute([join(checkout, 'scripts', 'run.mjs'), 'script.ts'])
    assert.equal(code, 1)
    assert.match(stderr, /^cardumen needs Node 100\.2 or later; this is Node [^\n]+\n$/)
    assert.ok(!existsSync(stamp()))
  })

  function writeLockfile(version: string, engines = { node: nodeRange }): void {
    writeFileSync(join(checkout, 'package.json'), JSON.stringify({ name: 'small', version, type: 'module', engines }))
    writeFileSync(join(checkout, 'package-lock.json'), JSON.stringify(lockfile(version)))
  }

  function stamp(): string {
    return join(checkout, 'node_modules', '.cardumen-installed')
  }

  function run(script: string, text?: string): Promise<{ code: number | null; stdout: string; stderr: string }> {
    if (text !== undefined) writeFileSync(join(checkout, 'scripts', script), text)
    return execute([join(checkout, 'scripts', script)])
  }
})

describe('the oldest Node', () => {
  it('is the same for the checkout, the package and a new project', () => {
    assert.partialDeepStrictEqual(JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')), {
      engines: { node: nodeRange },
    })
  })

  it('is compared by numbers', () => {
    const tried = ['8.17.0', '25.9.0', nodeRange.slice('>='.length), '26.100.0', '27.0.0-nightly', '100.0.0']
    assert.deepEqual(
      tried.filter((version) => nodeRefusal(version) !== undefined),
      ['8.17.0', '25.9.0'],
    )
  })

  it('of the members has a SQLite that keeps their state', () => {
    assert.deepEqual(['3.50.4', '3.51.2', '3.51.3', '3.53.0', 'unknown'].map(isSqliteSound), [
      false,
      false,
      true,
      true,
      false,
    ])
  })
})

describe('the command that runs a script', () => {
  const runner = join(root, 'scripts', 'run.mjs')
  const folder = temporaryFolder().path
  const script = join(folder, 'script.mjs')

  after(() => rmSync(folder, { recursive: true, force: true }))

  it('passes arguments through unchanged, and ends with the code of the script', async () => {
    writeFileSync(script, 'console.log(JSON.stringify(process.argv.slice(2))); process.exitCode = 7')
    const { code, stdout } = await execute([runner, script, '--flag', 'two words', '--', '-x'])
    assert.deepEqual(
      { code, list: JSON.parse(stdout) as unknown },
      { code: 7, list: ['--flag', 'two words', '--', '-x'] },
    )
  })

  it(
    'ends by the signal that ended the script',
    onlyIf(process.platform !== 'win32', 'with POSIX signals'),
    async () => {
      writeFileSync(script, "process.kill(process.pid, 'SIGKILL'); setTimeout(() => undefined, 10_000)")
      assert.equal((await execute([runner, script])).signal, 'SIGKILL')
    },
  )

  it(
    'passes a signal on, and waits for the script to end in its own way',
    onlyIf(process.platform !== 'win32', 'with POSIX signals'),
    async () => {
      writeFileSync(
        script,
        "process.on('SIGTERM', () => process.exit(9)); setTimeout(() => undefined, 10_000); console.log('ready')",
      )
      const { code, signal } = await execute([runner, script], 'SIGTERM')
      assert.deepEqual({ code, signal }, { code: 9, signal: null })
    },
  )

  it(
    'ends the script when the shell that npm started it from is killed',
    onlyIf(process.platform !== 'win32', 'with POSIX signals'),
    async () => {
      writeFileSync(
        script,
        "process.on('SIGTERM', () => { console.log('told'); process.exit() }); setTimeout(() => undefined, 30_000); console.log('ready')",
      )
      assert.equal(await orphaned(runner, script), 'ready\ntold\n')
    },
  )
})

/** A shell that starts `run.mjs` as npm does, and dies without a word to it. */
async function orphaned(runner: string, script: string): Promise<string> {
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined, npm_lifecycle_event: 'start' }
  const line = `"${process.execPath}" "${runner}" "${script}"; true`
  const shell = spawn('sh', ['-c', line], { env, timeout: timeoutMs, stdio: ['ignore', 'pipe', 'inherit'] })
  let output = ''
  for await (const chunk of shell.stdout.setEncoding('utf8')) {
    if (output === '') shell.kill('SIGKILL')
    output += chunk as string
  }
  return output
}

type Ending = {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs Node to its end; with a signal, sends it as soon as the program prints something. */
function execute(list: readonly string[], signalAtFirstOutput?: NodeJS.Signals): Promise<Ending> {
  return new Promise((resolve, reject) => {
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined }
    const child = spawn(process.execPath, list, {
      env,
      timeout: timeoutMs,
      killSignal: 'SIGKILL',
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    const output = { stdout: '', stderr: '' }
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      output.stdout += chunk
      if (signalAtFirstOutput !== undefined) child.kill(signalAtFirstOutput)
    })
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => (output.stderr += chunk))
    child.once('error', reject)
    child.once('close', (code, signal) => resolve({ code, signal, ...output }))
  })
}
