/**
 * The other ways to install the package, from a repository and from a folder: with npm 11 and 12, they give what the tarball gives.
 *
 * The repository is a copy of this checkout, since npm clones what is committed and this may not be.
 */
import assert from 'node:assert/strict'
import { exec, execFileSync, spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { makePackage } from '../../scripts/package.ts'
import { runNpm } from '../../scripts/run-npm.ts'
import { root } from '../../scripts/tools.ts'
import { slow } from '../support/effort.ts'
import { installing } from '../support/installing.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const timeoutMs = 110_000

const program = `import { join } from 'cardumen'
import { Lock } from 'cardumen/threads'
import { simulate } from 'cardumen/simulate'

await using system = await join()
const isHeld: boolean = new Lock().isHeld
console.log(system.members().length, isHeld, typeof simulate)
`
/** Fails to compile if the package has types, and compiles if everything is `any`. */
const wrong = `import { join } from 'cardumen'
export const members: string = (await join()).members()
`
const compilerOptions = {
  ...{ target: 'ESNext', module: 'NodeNext', lib: ['ESNext'], strict: true, noEmit: true },
  ...{ types: ['node'], typeRoots: [join(root, 'node_modules', '@types')] },
}

const folder = temporaryFolder().path
after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 }))

const manual = readFileSync(join(root, 'docs/tutorials/install.md'), 'utf8')
const commandFor = (row: string): string =>
  new RegExp(`^\\| ${row} \\| \`(npm .*?)\` \\|`, 'm').exec(manual)?.[1] ?? assert.fail(row)

for (const npmVersion of ['11', '12'])
  describe(`npm ${npmVersion}`, slow, () => {
    const parent = join(folder, `npm-${npmVersion}`)
    const clone = join(parent, 'cardumen')

    /** Runs a line as a reader would: this npm is on the path, and no outer npm has left its variables. */
    async function follow(project: string, line: string): Promise<void> {
      const own = Object.entries(process.env).filter(([name]) => !/^npm_(?!config_registry)|^INIT_CWD$/.test(name))
      const PATH = `${join(parent, 'npm', 'node_modules', '.bin')}${delimiter}${process.env['PATH']}`
      const env = { ...Object.fromEntries(own), PATH, npm_config_audit: 'false', npm_config_prefer_offline: 'true' }
      await promisify(exec)(line, { cwd: project, env, timeout: installing.timeout })
    }

    before(async () => {
      await runNpm(projectFolder(join(parent, 'npm')), ['install', '--no-audit', `npm@${npmVersion}`])
      copyRepository(clone)
    }, installing)

    it('says what to do for a link to a clone that is not set up', installing, async () => {
      const project = projectFolder(join(parent, 'early'))
      // npm 12 skips `prepare` by itself.
      await follow(project, `npm install ../cardumen ${npmVersion === '11' ? '--ignore-scripts' : ''}`)
      const { status, stderr } = run(project, ['program.ts'])
      assert.equal(status, 1)
      assert.match(stderr, /Cannot find package 'RUN-npm-run-setup-IN-YOUR-CLONE-OF-CARDUMEN'/)
    })

    describe("with the README's link to a fresh clone", () => {
      const project = projectFolder(join(parent, 'linked'))
      before(async () => {
        const [, command = ''] = /^```sh install\n(.*)\n```$/m.exec(readFileSync(join(root, 'README.md'), 'utf8')) ?? []
        assert.equal(command, commandFor('a clone'))
        assert.ok(!existsSync(join(clone, 'node_modules')))
        await follow(project, command)
      }, installing)

      checkProject(project)
    })

    describe("with the manual's command for a repository", () => {
      const project = projectFolder(join(parent, 'from-git'))
      let tarball = ''

      before(async () => {
        tarball = await makePackage()
        await follow(project, commandFor('a repository').replace('https://…', pathToFileURL(clone).href))
      }, installing)

      it('gives the files of the tarball', () => {
        const packed = join(parent, 'packed')
        mkdirSync(packed)
        execFileSync('tar', ['xzf', tarball, '-C', packed])
        const folders = [join(packed, 'package'), join(project, 'node_modules', 'cardumen')]
        const manifests = folders.map((each) => {
          const text = readFileSync(join(each, 'package.json'), 'utf8')
          // The two clones have different remotes.
          return { ...(JSON.parse(text) as object), repository: undefined }
        })
        assert.deepEqual(manifests[1], manifests[0])
        const [inTarball = [], fromGit = []] = folders.map(filesIn)
        assert.ok(inTarball.length > 100)
        assert.deepEqual(fromGit, inTarball)
      })

      checkProject(project)
    })
  })

function checkProject(project: string): void {
  it('runs a program, and has types for it', () => {
    const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
    assert.deepEqual(run(project, ['program.ts']), { status: 0, stdout: '1 false function\n', stderr: '' })
    assert.match(run(project, [compiler, '-p', '.']).stdout, /^wrong\.ts\(2,14\): error TS2322: [^\n]+\n$/)
  })

  it('has the command, and the main job', () => {
    const command = join('node_modules', '.bin', 'cardumen')
    assert.ok(existsSync(join(project, command)))
    const files = join(project, 'files')
    mkdirSync(files)
    writeFileSync(join(files, 'one.txt'), 'a shoal of fish')
    const { status, stdout, stderr } = run(project, [command, 'demo', files, '--members', '2', '--quick'])
    assert.equal(status, 0, stdout + stderr)
    assert.match(stdout, /1 text files .* 4 words/)
    assert.match(stdout, /the same index as in a single process/)
  })
}

function projectFolder(project: string): string {
  mkdirSync(project, { recursive: true })
  writeFileSync(join(project, 'package.json'), JSON.stringify({ name: 'app', private: true, type: 'module' }))
  writeFileSync(join(project, 'program.ts'), program)
  writeFileSync(join(project, 'wrong.ts'), wrong)
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['program.ts', 'wrong.ts'] }))
  return project
}

/** Each with its content's digest, but for the manifest. */
function filesIn(parent: string): readonly string[] {
  return readdirSync(parent, { recursive: true, encoding: 'utf8' })
    .filter((path) => path !== 'package.json' && statSync(join(parent, path)).isFile())
    .map((path) => `${path} ${hash('sha256', readFileSync(join(parent, path)))}`)
    .toSorted()
}

/** What `git clone` would give after a commit of all that is here. */
function copyRepository(copy: string): void {
  const listed = execFileSync('git', ['ls-files', '-co', '--exclude-standard'], { cwd: root, encoding: 'utf8' })
  for (const path of listed.split('\n').filter((each) => existsSync(join(root, each)) && each !== '')) {
    mkdirSync(dirname(join(copy, path)), { recursive: true })
    cpSync(join(root, path), join(copy, path))
  }
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost']
  for (const list of [
    ['init', '-q'],
    ['add', '-A'],
    [...author, 'commit', '-qm', 'All'],
  ])
    execFileSync('git', list, { cwd: copy })
}

function run(cwd: string, list: readonly string[]): { status: number | null; stdout: string; stderr: string } {
  const env = {
    ...process.env,
    NODE_TEST_CONTEXT: undefined,
    CARDUMEN_HOME: undefined,
    NO_COLOR: '1',
    FORCE_COLOR: undefined,
  }
  const { status, stdout, stderr } = spawnSync(process.execPath, list, {
    cwd,
    encoding: 'utf8',
    timeout: timeoutMs,
    env,
  })
  return { status, stdout, stderr }
}
