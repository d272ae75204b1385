/**
 * Makes the package that users install: `npm run package` stages it in build/package and packs it as a tarball in build.
 *
 * This checkout runs its TypeScript sources directly, but Node does not strip types below node_modules, so the package contains compiled JavaScript
 * (`bundle.ts`) and type declarations. That includes msgpackr's plain JavaScript: as a dependency, msgpackr would bring an optional package with an
 * install script, and our package must not make users run one. The users' pages of the manual are included (`packaged-pages.ts`), with the examples and all else that they link to.
 * Tests, fixtures and compiled files whose sources are gone are left out.
 *
 * `--in-place` turns the checkout itself into the package; `prepare.mjs` does this with the clone that npm makes of a git dependency.
 */
import { spawnSync } from 'node:child_process'
import { copyFileSync, cpSync, existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import process from 'node:process'
import { bundle, bundleCommonJs } from './bundle.ts'
import { publishedFiles } from './declarations.ts'
import { isTest, layerOf, page } from './layers.ts'
import { isPackaged, linkTargetsOf, packagedText } from './packaged-pages.ts'
import { runNpm } from './run-npm.ts'
import { sourceFiles } from './source-files.ts'
import { compileSources, root } from './tools.ts'

type Manifest = {
  readonly name: string
  readonly version: string
  readonly description: string
  readonly keywords: readonly string[]
  readonly license: string
  readonly author: string
  readonly repository?: string | { readonly type: string; readonly url: string }
  readonly engines: Readonly<Record<string, string>>
  readonly exports: Readonly<Record<string, { readonly default: string }>>
  readonly bin: Readonly<Record<string, string>>
  readonly dependencies: Readonly<Record<string, string>>
}

const staging = join(root, 'build', 'package')
/** The example that `cardumen demo` runs. */
const mainJob = 'examples/index-files/'
/** The programs that `cardumen new` copies. */
const starter = 'examples/starter'
const agentStarter = 'examples/apps/ai-sdk'
const bundledPackages = [
  'msgpackr',
  '@noble/hashes',
  'preact',
  '@preact/signals',
  '@preact/signals-core',
  'uplot',
  '@dagrejs/dagre',
  '@dagrejs/graphlib',
]
const documents = ['README.md', 'CHANGELOG.md', 'LICENSE']
const own = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as Manifest

export const entryPoints = Object.values(own.exports).map((entryPoint) => entryPoint.default.replace('./', ''))

let made: Promise<string> | undefined

/**
 * Compiles, stages and packs, once per process; two processes must not do it at the same time. Resolves to the path of the tarball; rejects
 * with the output of the compiler or npm.
 */
export function makePackage(): Promise<string> {
  const earlier = packedByEarlierStage()
  return (made ??= earlier === undefined ? pack() : Promise.resolve(earlier))
}

/** The stages of `ci.ts`, and the processes of `test.ts`, all check the same sources, so they share one tarball. */
function packedByEarlierStage(): string | undefined {
  const tarball = join(root, 'build', `${own.name}-${own.version}.tgz`)
  const startedMs = Number(process.env['CHECKS_STARTED_MS'] ?? Infinity)
  return existsSync(tarball) && statSync(tarball).mtimeMs > startedMs ? tarball : undefined
}

async function pack(): Promise<string> {
  await stagePackage()
  const printed = await runNpm(staging, [
    'pack',
    '--ignore-scripts',
    '--json',
    '--pack-destination',
    join(root, 'build'),
  ])
  return join(root, 'build', tarballName(printed))
}

async function stagePackage(): Promise<void> {
  const { code, output } = await compileSources(root)
  if (code !== 0) throw new Error(`the sources do not compile:\n${output}`)
  rmSync(staging, { recursive: true, force: true })
  await stageCode(staging)
  await bundleCommonJs(join(staging, 'dist'), entryPoints)
  for (const { path } of sourceFiles(root, ['src', 'examples'], ['.ts', '.py'])) {
    if (isTest(path) || layerOf(path) === page) continue
    if (path.startsWith('examples/')) stage(join(root, path), path)
    if (path.startsWith(mainJob)) stage(compiledPath(path, '.js'), distPath(path))
  }
  for (const [path, types] of publishedFiles(entryPoints)) stageTypes(path, types)
  const others = [
    ...sourceFiles(root, ['docs'], ['.md', '.pnml', '.svg']),
    ...sourceFiles(root, ['deploy'], ['']),
    ...sourceFiles(root, ['examples/apps'], ['.tsx', '.mts', '.html', '.json', '.md', '.sql']),
  ]
  const paths = [...documents, ...others.map(({ path }) => path)].filter((path) => !path.endsWith('package-lock.json'))
  const linked = withLinked(paths.filter(isPackaged))
  for (const path of linked) {
    stage(join(root, path), path)
    if (path.endsWith('.md'))
      writeFileSync(join(staging, path), packagedText(path, readFileSync(join(root, path), 'utf8')))
  }
  writeManifest(
    staging,
    linked.filter((path) => !/^(?:deploy|docs|examples)\//.test(path)),
  )
  for (const name of bundledPackages)
    stage(join(root, 'node_modules', name, 'LICENSE'), `dist/LICENSE-${basename(name)}`)
}

/** Adds what these pages link to, directly or through other pages. A folder stands for its files. */
function withLinked(paths: readonly string[]): string[] {
  const all = new Set(paths)
  for (const path of all) {
    if (!path.endsWith('.md')) continue
    for (const target of linkTargetsOf(path, readFileSync(join(root, path), 'utf8'))) {
      if (!isPackaged(target) || existsSync(join(staging, target))) continue
      if (!statSync(join(root, target)).isDirectory()) all.add(target)
      else
        for (const file of sourceFiles(root, [target], ['']))
          if (!isTest(file.path) && isPackaged(file.path)) all.add(file.path)
    }
  }
  return [...all]
}

/**
 * Writes the part of the package that programs and members run. It needs no type check, so it takes only seconds.
 * @param importable - further source files that keep a file of their own, as entry points do.
 */
export async function stageCode(folder: string, importable: readonly string[] = [], minifies = true): Promise<void> {
  const ownFiles = [...entryPoints, ...importable].map((path) => `./${path}`)
  await bundle(join(folder, 'dist'), ownFiles, minifies)
  cpSync(join(root, starter), join(folder, 'dist', 'starter'), { recursive: true })
  for (const { path } of sourceFiles(
    root,
    [agentStarter],
    ['.ts', '.tsx', '.html', '.md', 'package.json', 'tsconfig.json'],
  ))
    cpSync(join(root, path), join(folder, 'dist', 'agent-starter', basename(path)))
  for (const command of Object.values(own.bin)) cpSync(join(root, command), join(folder, command))
  writeManifest(folder, [])
}

/** @param singleFiles - what is packed outside of the package's whole folders. */
function writeManifest(folder: string, singleFiles: readonly string[]): void {
  const files = ['bin', 'deploy', 'dist', 'docs', 'examples/*/**', '!examples/**/*.test.ts', ...singleFiles]
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify({ ...publishedManifest(), files }, undefined, 2)}\n`)
}

/**
 * `src/kernel/member.ts` becomes `dist/kernel/member.d.cts`. Both kinds of module can import CommonJS declarations, so each type
 * exists once, and an entry point's `.d.ts` only exports them again.
 */
function stageTypes(source: string, types: string): void {
  if (types.includes('#msgpackr'))
    throw new Error(`${source} exposes msgpackr's types to users: give it a type of its own`)
  const path = join(staging, distPath(source).replace(/\.js$/, ''))
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(
    `${path}.d.cts`,
    withCompiledEndings(types).replace(/^(?: {4})+/gm, (spaces) => '\t'.repeat(spaces.length / 4)),
  )
  if (entryPoints.includes(source)) writeFileSync(`${path}.d.ts`, `export * from './${basename(path)}.cjs';\n`)
}

function compiledPath(source: string, ending: string): string {
  return join(root, 'build', 'js', source.replace(/\.ts$/, ending))
}

/** The compiler changes the `.ts` of imports only in JavaScript, not in type declarations. */
function withCompiledEndings(types: string): string {
  return types.replace(/((?:\bfrom|\bimport\(|\bimport|\bmodule)\s*)(['"])(\.{1,2}\/[^'"]+)\.ts\2/g, '$1$2$3.cjs$2')
}

function publishedManifest(): object {
  const { name, version, description, keywords, license, author, engines, bin, dependencies } = own
  const repository = own.repository ?? repositoryAt(remoteOfClone())
  const entryPoints = Object.entries(own.exports).map(([entryPoint, { default: source }]) => {
    const path = `./${distPath(source).replace(/\.js$/, '')}`
    // Node, bundlers and Bun can `require` the ES modules, so a program that also imports them has one copy.
    const sameCopy = { 'module-sync': `${path}.js`, module: `${path}.js`, bun: `${path}.js` }
    const types = { require: `${path}.d.cts`, default: `${path}.d.ts` }
    return [entryPoint, { types, ...sameCopy, require: `${path}.cjs`, default: `${path}.js` }]
  })
  return {
    ...{ name, version, description, keywords, license, author, repository, type: 'module', engines },
    exports: {
      ...Object.fromEntries(entryPoints),
      // The compiler names a type only through a path that is listed here. No code can be imported this way.
      './internal/*': { types: './dist/*.d.cts' },
      './package.json': './package.json',
    },
    // With `module: commonjs`, TypeScript 5 does not read `exports`.
    main: './dist/cardumen.cjs',
    types: './dist/cardumen.d.cts',
    typesVersions: { '*': { 'internal/*': ['dist/*.d.cts'], '*': ['dist/*.d.cts', '*'] } },
    ...{ bin, dependencies },
  }
}

function remoteOfClone(): string {
  return (spawnSync('git', ['remote', 'get-url', 'origin'], { cwd: root, encoding: 'utf8' }).stdout ?? '').trim()
}

/** The field "repository" for a git remote, without credentials. A path on this machine is of no use to others, and gives none. */
export function repositoryAt(remote: string): { type: 'git'; url: string } | undefined {
  const url = URL.parse(remote.replace(/^([\w.-]+@[\w.-]+):\/?/, 'ssh://$1/').replace(/^git\+/, ''))
  if (url === null || !/^(?:https?|ssh|git):$/.test(url.protocol)) return undefined
  url.password = ''
  if (url.protocol !== 'ssh:') url.username = ''
  return { type: 'git', url: url.protocol === 'git:' ? url.href : `git+${url.href}` }
}

function distPath(source: string): string {
  return source.replace(/^(?:\.\/)?(?:src\/|(?=examples\/))/, 'dist/').replace(/\.ts$/, '.js')
}

function stage(source: string, target: string): void {
  if (!existsSync(source)) throw new Error(`${source} is missing, but the package needs it`)
  const path = join(staging, target)
  mkdirSync(dirname(path), { recursive: true })
  copyFileSync(source, path)
}

/** npm 10 and 11 print a list; later versions print an object with package names as keys. */
function tarballName(printed: string): string {
  const name = /"filename":\s*"([^"]+\.tgz)"/.exec(printed)?.[1]
  if (name === undefined) throw new Error(`the output of npm pack has no file name:\n${printed}`)
  return name
}

if (import.meta.main) {
  try {
    if (process.argv[2] === '--in-place') {
      await stagePackage()
      // Otherwise npm would also pack the fixtures and lockfiles that the package leaves out.
      for (const folder of ['docs', 'examples']) rmSync(join(root, folder), { recursive: true })
      cpSync(staging, root, { recursive: true })
    } else console.log(await pack())
  } catch (error) {
    console.error(error instanceof Error ? error.message : error)
    process.exitCode = 1
  }
}
