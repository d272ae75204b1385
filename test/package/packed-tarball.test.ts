/**
 * The package as a user gets it: packed, installed into an empty project, and used there by the programs of the README,
 * without members and with those that the installed command has started; and its simulator in a test runner that is not
 * Node's.
 *
 * Nothing here comes from this checkout but the tarball: the project has a folder, a package.json and a node_modules of its own.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, globSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, delimiter, dirname, join } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { makePackage } from '../../scripts/package.ts'
import { packagedText } from '../../scripts/packaged-pages.ts'
import { runNpm } from '../../scripts/run-npm.ts'
import { root } from '../../scripts/tools.ts'
import { exercises } from '../../src/lab/course/exercises.ts'
import { fileNameOf, skeletonOf } from '../../src/lab/course/skeleton.ts'
import { snippetsOf } from '../documents/snippet-extraction.ts'
import { furtherVariant, sample, slow } from '../support/effort.ts'
import { installing } from '../support/installing.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const timeoutMs = 240_000

const readme = readFileSync(join(root, 'README.md'), 'utf8')
const programs = snippetsOf('README.md', readme)
/** The program with jobs, which others of these tests run as well. */
const main = programs.find(({ isRun, code }) => isRun && code.includes('./job.ts'))
const printed = printedBy(main?.code ?? '')

/** Which process runs a job. */
const where = 'export const where = (): number => process.pid\n'
const askWhere = `import { join } from 'cardumen'

await using system = await join()
console.log(await system.import<typeof import('./where.ts')>(new URL('./where.ts', import.meta.url)).where())
`

/** What a thread and a process of the installed package run. */
const counting = `import type { Lock, SharedArray } from 'cardumen/threads'

export function count(lock: Lock, total: SharedArray<'int32'>): number {
  using _held = lock.hold()
  total.set(0, total.get(0) + 1)
  return total.get(0)
}

export async function countElsewhere(lock: Lock): Promise<number> {
  using _held = await lock.holdAsync()
  return process.pid
}
`
const sharing = `import { Lock, Process, SharedArray, Thread } from 'cardumen/threads'

const work = new URL('./counting.ts', import.meta.url)
const lock = new Lock()
const total = new SharedArray('int32', 1)
const threads = [1, 2].map(() => new Thread<number>(work, 'count', { args: [lock, total] }))
for (const thread of threads) thread.start()
const counted = await Promise.all(threads.map((thread) => thread.joinAsync()))
const elsewhere = new Process<number>(work, 'countElsewhere', { args: [lock] })
elsewhere.start()
const pid = await elsewhere.joinAsync()
console.log(counted.toSorted(), pid === elsewhere.pid, pid === process.pid)
`

/** Prints the files of the package that joining loads, and then the stack of an error. */
const joining = `import { registerHooks } from 'node:module'

registerHooks({ load: (url, context, next) => (url.includes('/cardumen/dist/') && console.log(url), next(url, context)) })
await using system = await (await import('cardumen')).join()
await system.revoke(system.directory.capability, { brunch: 1 }).catch((error) => console.error(error.stack))
`
/** Prints the exports whose name a bundler has changed. */
const renamed = `for (const entry of ['cardumen', 'cardumen/threads', 'cardumen/simulate', 'cardumen/lab'])
  for (const value of Object.values(await import(entry))) if (value?.name?.includes('$')) console.log(value.name)
`

/** One copy of the package runs the functions of the other, in both directions. */
const twoCopies = `import { createRequire } from 'node:module'
import * as imported from 'cardumen'

const require = createRequire(import.meta.url)
const forJest = require('./node_modules/cardumen/dist/cardumen.cjs')
console.log(require('cardumen').step === imported.step, forJest.step === imported.step)
for (const [key, host, { defineWork, emit, jobSignal, jobSystem, NonRetryableError, step }] of [['a', imported, forJest], ['b', forJest, imported]]) {
  const work = defineWork(key, {
    child: () => jobSignal()?.aborted,
    async parent() {
      const refuse = ({ attempt }) => Promise.reject(new NonRetryableError('attempt ' + attempt))
      await Promise.race([step.sleep('short', 1), step.sleep('long', 86_400_000)])
      return [
        step.run.key,
        await step('system', () => (emit('event'), jobSystem().name === system.name)),
        await step.call('child', work.child),
        await step('refuse', refuse, { attempts: 3 }).catch((error) => error.message),
      ]
    },
  })
  await using system = await host.join({ home: 'two-copies' })
  await system.serve(work)
  console.log(...(await system.open(work).parent.with({ key })()))
}
`

const tracer = '@vercel/nft@1.11.36'
/** Copies the files that a program needs to a folder, as Next.js, Nitro and Vercel do. */
const tracing = `import { cpSync } from 'node:fs'
import { nodeFileTrace } from '@vercel/nft'

const [program, folder] = process.argv.slice(2)
for (const file of (await nodeFileTrace([program])).fileList) cpSync(file, folder + '/' + file)
`

const vitest = 'vitest@5.1.2'
/** What docs/guides/operations/deploy.md builds with. */
const builders = ['typescript@7.1.2', '@types/node@26', 'esbuild@0.28.2', 'vite@8.4.6']
/** One test that holds, and one that fails by plan. */
const simulations = `import { expect, it } from 'vitest'
import { simulate } from 'cardumen/simulate'

it('holds', async () => {
  const totals = await simulate({ seeds: 5, faults: 'swarm' }, (world) => world.calm())
  expect(totals.seeds).toBe(5)
})
it('refuses the real world', async () => {
  const touching = simulate({ members: 1, program: () => void Date.now() }, async () => undefined)
  await expect(touching).rejects.toThrow(/m1 touched Date\\.now/)
})
it('fails', async () => {
  await simulate({ seeds: 3, faults: 'swarm' }, async (world) => world.expect(world.seed < 2, 'planted', 'as planned'))
})
`

/** Its declarations must name the inner types of every algorithm. */
const algorithms = `
import * as lab from 'cardumen/lab'
export const all = { ...lab }
export const exclusion = lab.protocol({ machine: lab.lamportMutex, members: 3 })
`

interface Ended {
  readonly status: number | null
  readonly stdout: string
  readonly stderr: string
}

interface Status {
  readonly members: readonly { readonly name: string; readonly pid: number; readonly state: string }[]
}

const machineExercises = exercises.filter((exercise) => 'levels' in exercise)

const tsconfig = {
  compilerOptions: {
    ...{
      target: 'ESNext',
      module: 'NodeNext',
      lib: ['ESNext'],
      types: ['node'],
      typeRoots: [join(root, 'node_modules', '@types')],
    },
    ...{
      strict: true,
      noEmit: true,
      declaration: true,
      allowImportingTsExtensions: true,
      exactOptionalPropertyTypes: true,
      skipLibCheck: false,
    },
  },
  files: [
    'main.ts',
    'sharing.ts',
    'algorithms.ts',
    ...machineExercises.map(fileNameOf),
    ...['client', 'console', 'gateway', 'http', 'lab', 'testing'].map(
      (name) => `node_modules/cardumen/dist/${name}.d.ts`,
    ),
  ],
}

describe('the packed tarball in an empty project', () => {
  const project = temporaryFolder().path

  before(async () => {
    const tarball = await makePackage()
    const manifest = { name: 'empty-project', version: '1.0.0', private: true, type: 'module' }
    writeFileSync(join(project, 'package.json'), JSON.stringify(manifest))
    await runNpm(project, ['install', '--no-audit', '--no-fund', tarball, 'zod'])
    for (const { code, path } of programs) writeFileSync(join(project, basename(path)), `${code}\n`)
    writeFileSync(join(project, 'main.ts'), `${main?.code}\n`)
    writeFileSync(join(project, 'where.ts'), where)
    writeFileSync(join(project, 'ask-where.ts'), askWhere)
    writeFileSync(join(project, 'counting.ts'), counting)
    writeFileSync(join(project, 'sharing.ts'), sharing)
    writeFileSync(join(project, 'algorithms.ts'), algorithms)
    for (const each of machineExercises) writeFileSync(join(project, fileNameOf(each)), skeletonOf(each, 'en'))
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(tsconfig))
  }, installing)

  after(() => rmSync(project, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 }))

  it('brings no package with an install script, and no msgpackr as a package', () => {
    const installed = installedPackages(join(project, 'node_modules'))
    assert.ok(installed.some((each) => each.endsWith(join('node_modules', 'cardumen'))))
    assert.deepEqual(installed.filter(hasInstallScript), [])
    assert.deepEqual(
      installed.filter((each) => /msgpackr/.test(each)),
      [],
    )
  })

  for (const { code, path, source } of programs.filter(({ isRun }) => isRun)) {
    it(`runs the program of ${source}, and again, and it prints what it says`, () => {
      const expected = { status: 0, stdout: printedBy(code), stderr: '' }
      assert.deepEqual(run([basename(path)]), expected)
      assert.deepEqual(run([basename(path)]), expected)
    })
  }

  for (const [example, expected] of sample([
    ['tuple-space', /^9592 primes below 100000\n$/],
    ['tcp-server', /^the intranet of /],
    ['run-together', /^(part \d on \S+: the total is 4501500\n){3}$/],
    ['user-process', /^total: 100\n.*: right-missing\n.*: right-missing\n.*: ERR_ACCESS_DENIED\n$/],
    ['idle-machines', /^in-use\nlent\nin-use\nsum 36\n$/],
    ['matrix', /3 members computed \d+ elements, and 0 are wrong/],
  ] as const)) {
    it(`runs the example ${example}`, slow, () => {
      cpSync(join(project, 'node_modules/cardumen/examples', example), join(project, example), { recursive: true })
      const { status, stdout, stderr } = run([`${example}/main.ts`])
      assert.equal(status, 0, stderr)
      assert.match(stdout, expected)
    })
  }

  it('loads every entry point', () => {
    const manifest = readFileSync(join(project, 'node_modules/cardumen/package.json'), 'utf8')
    const { exports } = JSON.parse(manifest) as { exports: object }
    const entries = Object.keys(exports).filter((path) => /^\.(?:\/\w+)?$/.test(path))
    assert.ok(entries.includes('./gateway'))
    const program = entries.map((path) => `import 'cardumen${path.slice(1)}'`).join('\n')
    assert.deepEqual(run(['--input-type=module', '-e', program]), { status: 0, stdout: '', stderr: '' })
  })

  it('joins with few files, without code that a member does not need, and has readable stacks', () => {
    const { stdout, stderr } = run(['--input-type=module', '-e', joining])
    const files = stdout.trim().split('\n')
    const modules = files.flatMap((url) => modulesIn(new URL(url)))
    assert.ok(files.length < 30 && modules.length > 200, stdout)
    assert.deepEqual(
      modules.filter((path) => /^src\/(?:lab|simulator|threads|cli|console|http|engines\/etcd)\//.test(path)),
      [],
    )
    assert.match(stderr, /at checkRevokeOptions \(.*\n +at System\.revoke \(/)
  })

  it('has one copy of each module, and keeps the names of its exports', () => {
    const files = globSync(join(project, 'node_modules/cardumen/dist/**/*.js'))
    const leaseThread = join(project, 'node_modules/cardumen/dist/engines/postgres/lease-thread.js')
    // That thread loads no other file of the package, so it too has one copy.
    assert.doesNotMatch(readFileSync(leaseThread, 'utf8'), /(?:from|import)[( ]?["'`]\./)
    const modules = files.filter((file) => file !== leaseThread).flatMap(modulesIn)
    assert.ok(modules.includes('src/base/cardumen-error.ts'))
    assert.equal(new Set(modules).size, modules.length)
    assert.deepEqual(run(['--input-type=module', '-e', renamed]), { status: 0, stdout: '', stderr: '' })
  })

  it('is one copy for require and import, and a second copy sees the same run', () => {
    writeFileSync(join(project, 'two-copies.js'), twoCopies)
    const stdout = 'true false\na true false attempt 1\nb true false attempt 1\n'
    assert.deepEqual(run(['two-copies.js']), { status: 0, stdout, stderr: '' })
  })

  it('compiles with module: node16, and runs where require cannot load an ES module', () => {
    const program = `
      import { step } from 'cardumen'
      import { testRun } from 'cardumen/testing'
      void testRun(() => step('greet', () => 'hello'), []).result().then((text) => console.log(text.toUpperCase()))`
    writeFileSync(join(project, 'required.cts'), program)
    const compilerOptions = { module: 'node16', strict: true, skipLibCheck: true }
    writeFileSync(join(project, 'node16.json'), JSON.stringify({ compilerOptions, files: ['required.cts'] }))
    assert.equal(run([join(root, 'node_modules/typescript/bin/tsc'), '-p', 'node16.json']).stdout, '')
    assert.deepEqual(run(['--no-experimental-require-module', 'required.cjs']), {
      status: 0,
      stdout: 'HELLO\n',
      stderr: '',
    })
  })

  it('has no main module in a chunk, where every thread that loads the chunk would run it', () => {
    const merged = globSync(join(project, 'node_modules/cardumen/dist/chunks/*.js')).flatMap(modulesIn)
    assert.doesNotMatch(merged.join('\n'), /^.*(?:\bmain|\/writer-thread|\/lease-thread|\/daemon)\.ts$/m)
  })

  it('runs the main job', furtherVariant, () => {
    const files = join(project, 'files')
    mkdirSync(files)
    writeFileSync(join(files, 'one.txt'), 'a shoal of fish')
    const { status, stdout, stderr } = cardumen('demo', files, '--members', '2', '--quick')
    assert.equal(status, 0, stderr)
    assert.match(stdout, /1 text files .* 4 words/)
    assert.match(stdout, /the same index as in a single process/)
  })

  it("serves the console's page from the package alone", () => {
    const program = `
      import { join } from 'cardumen'
      import { serveConsole } from 'cardumen/console'
      await using system = await join()
      using served = await serveConsole(system, { onLink() {} })
      for (const file of ['console.js', 'console.css'])
        console.log((await (await fetch(served.url + file)).text()).includes('departures'))`
    assert.deepEqual(run(['--input-type=module', '-e', program]), { status: 0, stdout: 'true\ntrue\n', stderr: '' })
  })

  it('serves a service over HTTP', () => {
    const program = `
      import { defineService, join } from 'cardumen'
      import { serveHttp } from 'cardumen/http'
      await using system = await join()
      const Bell = defineService('bell', { ring: {} })
      await system.serve(Bell, { ring() {} }, { name: 'bell' })
      await using http = await serveHttp(system, Bell)
      console.log(String((await fetch(http.url + 'ring', { method: 'POST' })).status))`
    assert.deepEqual(run(['--input-type=module', '-e', program]), { status: 0, stdout: '204\n', stderr: '' })
  })

  it('runs threads and a process that share a lock', () => {
    assert.deepEqual(run(['sharing.ts']), { status: 0, stdout: '[ 1, 2 ] true false\n', stderr: '' })
  })

  it('starts members by its command, which run the jobs of a program, and ends them', slow, () => {
    try {
      const up = cardumen('up', '--members', '2')
      assert.match(up.stdout, /^m1 {2}pid \d+\nm2 {2}pid \d+\n2 members started\.\n$/, up.stderr)
      const { members } = JSON.parse(cardumen('status', '--json').stdout) as Status
      assert.deepEqual(
        members.map(({ name, state }) => [name, state]),
        [
          ['m1', 'live'],
          ['m2', 'live'],
        ],
      )
      assert.deepEqual(run(['main.ts']), { status: 0, stdout: printed, stderr: '' })
      const where = run(['ask-where.ts'])
      assert.ok(
        members.some(({ pid }) => where.stdout === `${pid}\n`),
        `jobs run in a member, not in ${where.stdout}${where.stderr}`,
      )
    } finally {
      assert.match(cardumen('down').stdout, /2 members stopped\.\n$/)
    }
    assert.equal(cardumen('status').status, 3)
  })

  it('simulates in vitest, and prints there how to run a failing seed again', furtherVariant, async () => {
    const folder = join(project, 'in-vitest')
    mkdirSync(folder)
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'in-vitest', private: true, type: 'module' }))
    writeFileSync(join(folder, 'simulations.test.ts'), simulations)
    await runNpm(folder, ['install', '--no-audit', '--no-fund', vitest])
    const { status, stdout, stderr } = run([join('node_modules', 'vitest', 'vitest.mjs'), 'run'], folder)
    assert.match(stdout, /Tests {2}1 failed \| 2 passed/, stderr)
    assert.match(stderr, /seed 2 of "simulation" breaks "planted"/)
    assert.match(stderr, /run it again: {5}CARDUMEN_REPLAY=\S+ npx vitest run simulations\.test\.ts\n/)
    assert.equal(status, 1)
  })

  it(
    'runs in a program that was compiled or bundled as docs/guides/operations/deploy.md says',
    furtherVariant,
    async () => {
      const folder = join(project, 'deployed')
      mkdirSync(join(folder, 'app'), { recursive: true })
      const text = readFileSync(join(root, 'docs/guides/operations/deploy.md'), 'utf8')
      const blocks = [...text.matchAll(/^```(\w+) (\S+)\n([\s\S]*?)^```$/gm)]
      const commands = blocks.filter(([, kind]) => kind === 'sh')
      for (const [, kind, name = '', code = ''] of blocks)
        if (kind !== 'sh')
          writeFileSync(join(folder, kind === 'ts' ? 'app' : '', name === 'run' ? 'main.ts' : name), code)
      writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'deployed', private: true, type: 'module' }))
      await runNpm(folder, ['install', '--ignore-scripts', '--no-audit', '--no-fund', ...builders])
      assert.deepEqual(
        commands.map(([, , name]) => name),
        ['tsc', 'esbuild', 'vite'],
      )
      for (const [, , , code = ''] of commands) {
        rmSync(join(folder, 'dist'), { recursive: true, force: true })
        const { stdout, stderr } = start('sh', ['-e', '-c', code], folder)
        assert.match(stdout, /(^|\n)3\n$/, stderr)
      }
      const bundle =
        'npx esbuild app/main.ts --bundle --platform=node --format=esm --outfile=dist/main.js && node dist/main.js'
      const { stderr } = start('sh', ['-c', bundle], folder)
      assert.match(stderr, /Cardumen was bundled into this program/)
      assert.match(stderr, /--packages=external/)
      assert.match(stderr, /serverExternalPackages/)
    },
  )

  describe('traced by @vercel/nft', furtherVariant, () => {
    let member: string

    before(async () => {
      const folder = join(project, 'tracer')
      mkdirSync(folder)
      writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'tracer', private: true, type: 'module' }))
      writeFileSync(join(folder, 'trace.js'), tracing)
      await runNpm(folder, ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund', tracer])
      member = tracedCopy("import 'cardumen'")
    }, installing)

    it('runs jobs on SQLite', () => {
      assert.deepEqual(run(['main.ts'], member), { status: 0, stdout: printed, stderr: '' })
    })

    it('runs jobs on PostgreSQL', needsPostgres, async () => {
      await using server = await TestPostgres.start()
      const ended = start('env', [`CARDUMEN_ENGINE=${server.url}`, process.execPath, 'main.ts'], member)
      assert.deepEqual(ended, { status: 0, stdout: printed, stderr: '' })
      assert.notDeepEqual(await server.sql("select from pg_namespace where nspname like 'cardumen%'"), [])
    })

    it('runs threads and a process, also if the tracer has chosen the CommonJS file', () => {
      const copy = tracedCopy("require('./node_modules/cardumen/dist/threads.cjs')")
      assert.deepEqual(run(['sharing.ts'], copy), { status: 0, stdout: '[ 1, 2 ] true false\n', stderr: '' })
    })

    it('does not blame bundling for a file that was left out', () => {
      rmSync(join(member, 'node_modules/cardumen/dist/engines/sqlite/writer-thread.js'))
      assert.match(run(['main.ts'], member).stderr, /writer-thread\.js is missing: this copy of Cardumen is incomplete/)
    })

    /** A folder outside the project, with its programs and what the tracer finds from this code. */
    function tracedCopy(code: string): string {
      const copy = temporaryFolder().path
      writeFileSync(join(project, 'traced.js'), code)
      assert.deepEqual(run(['tracer/trace.js', 'traced.js', copy]), { status: 0, stdout: '', stderr: '' })
      for (const file of globSync('*.ts', { cwd: project })) cpSync(join(project, file), join(copy, file))
      return copy
    }
  })

  it('has types that a strict program compiles against', slow, () => {
    const { status, stdout } = run([join(root, 'node_modules', 'typescript', 'bin', 'tsc'), '-p', '.'])
    assert.equal(stdout, '')
    assert.equal(status, 0)
  })

  it('takes less than 16 MB', () => {
    const entries = readdirSync(join(project, 'node_modules', 'cardumen'), { recursive: true, withFileTypes: true })
    const files = entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name))
    const sizeBytes = files.reduce((sum, path) => sum + readFileSync(path).length, 0)
    assert.ok(sizeBytes < 16e6, `${sizeBytes} bytes`)
  })

  it("has the users' pages as they are written, and no link that leads nowhere", () => {
    const folder = join(project, 'node_modules', 'cardumen')
    const pages = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.md'))
    const dead = pages.flatMap((page) =>
      [
        ...readFileSync(join(folder, page), 'utf8')
          .replace(/^```.*?^```/gms, '')
          .matchAll(/\]\(([^)#:]+)(?:#[^)]*)?\)/g),
      ]
        .map(([, target = '']) => join(folder, dirname(page), target))
        .filter((target) => !existsSync(target)),
    )
    assert.ok(pages.length > 30)
    assert.deepEqual(dead, [])
    for (const page of pages.filter((path) => !path.startsWith('dist'))) {
      const written = packagedText(page, readFileSync(join(root, page), 'utf8'))
      assert.ok(readFileSync(join(folder, page), 'utf8') === written, `${page} is changed`)
    }
    for (const path of ['src', 'docs/contributing', 'docs/explanation/decisions', 'docs/reference/command-line.md'])
      assert.equal(existsSync(join(folder, path)), false, path)
  })

  it('starts an exercise, and grades a machine in a process of its own', slow, () => {
    assert.equal(cardumen('learn', 'start', 'predict-hops').status, 0)
    cpSync(join(root, 'test/course/solutions/write-exclusion/right.ts'), join(project, 'my-write-exclusion.ts'))
    const { status, stdout } = cardumen('grade', 'my-write-exclusion.ts')
    assert.equal(status, 0, stdout)
  })

  it('has the command, with help', () => {
    const { status, stdout } = cardumen('--help')
    assert.match(stdout, /cardumen/)
    assert.equal(status, 0)
    assert.ok(
      existsSync(join(project, 'node_modules', '.bin', process.platform === 'win32' ? 'cardumen.cmd' : 'cardumen')),
    )
  })

  it('has the shell for make', slow, () => {
    assert.match(run([join(project, 'node_modules/cardumen/bin/cardumen-sh.js'), '--help']).stdout, /SHELL=cardumen-sh/)
  })

  function cardumen(...args: readonly string[]): Ended {
    return run([commandFile(), ...args])
  }

  function commandFile(): string {
    const folder = join(project, 'node_modules', 'cardumen')
    const { bin } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { bin: { cardumen: string } }
    return join(folder, bin.cardumen)
  }

  function run(list: readonly string[], cwd = project): Ended {
    return start(process.execPath, list, cwd)
  }

  function start(command: string, list: readonly string[], cwd: string): Ended {
    const env = {
      ...process.env,
      PATH: `${dirname(process.execPath)}${delimiter}${process.env['PATH']}`,
      NODE_COMPILE_CACHE: undefined,
      CARDUMEN_HOME: undefined,
      NODE_TEST_CONTEXT: undefined,
      NO_COLOR: '1',
      FORCE_COLOR: undefined,
    }
    const options = { cwd, encoding: 'utf8', timeout: timeoutMs, env } as const
    const { status, stdout, stderr } = spawnSync(command, list, options)
    return { status, stdout, stderr }
  }
})

/** The sources of a compiled file. */
function modulesIn(file: string | URL): readonly string[] {
  // A minified file has no comments, and is named after its module.
  const own = String(file).replace(
    /^.*\/dist\/(?:chunks\/(cli)-)?(.*)\.js$/,
    (_, cli, name) => `src/${cli === undefined ? '' : 'cli/chunk-'}${name}.js`,
  )
  return readFileSync(file, 'utf8').match(/(?<=^\/\/ )src\/\S+\.ts$/gm) ?? [own]
}

/** The text of the comment beside each line that prints. */
function printedBy(code: string): string {
  return [...code.matchAll(/^console\.log\(.*\) \/\/ (.*)$/gm)].map(([, text]) => `${text}\n`).join('')
}

/** The folder of every package below a node_modules folder, nested ones too. */
function installedPackages(modules: string): readonly string[] {
  if (!existsSync(modules)) return []
  const names = readdirSync(modules).filter((name) => !name.startsWith('.'))
  const folders = names.flatMap((name) =>
    name.startsWith('@')
      ? readdirSync(join(modules, name)).map((each) => join(modules, name, each))
      : [join(modules, name)],
  )
  return folders.flatMap((folder) => [folder, ...installedPackages(join(folder, 'node_modules'))])
}

/** npm also runs node-gyp, unasked, if it finds a binding.gyp. */
function hasInstallScript(folder: string): boolean {
  const { scripts = {} } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as {
    scripts?: Record<string, string>
  }
  return (
    ['preinstall', 'install', 'postinstall'].some((name) => name in scripts) || existsSync(join(folder, 'binding.gyp'))
  )
}
