/**
 * Compiles `src` to the JavaScript of the package, and merges the modules that a member loads into a few chunks.
 *
 * Node takes longer to find and link a module than to run it, and a member has hundreds. Modules share a chunk if the
 * same `starts` import them, so each module exists once, and a thread loads only what it imports. All other modules
 * stay as they are: a new entry point needs nothing here, and adds no code to the chunks.
 *
 * A member's chunks and the engines stay readable, with a comment above each module that names its file. The rest is minified.
 */
import { writeFileSync } from 'node:fs'
import { join, relative, sep } from 'node:path'
import { build, type InputOptions, type Plugin } from 'rolldown'
import { scan } from 'rolldown/experimental'
import { minifySync, parseSync, transformSync, Visitor } from 'rolldown/utils'
import { isTest, layerOf, page } from './layers.ts'
import { buildPages } from './pages.ts'
import { sourceFiles } from './source-files.ts'
import { root } from './tools.ts'
import { forTracers, tracedFiles } from './traced-files.ts'

/**
 * A chunk is named after the starts that import it. Each group divides only the modules that those before it have left: the
 * client's few modules stay together, the starts of the third group run beside a member, and a member loads those of the
 * last when it needs them.
 */
const starts: readonly Readonly<Record<string, string>>[] = [
  { client: 'src/client.ts' },
  {
    member: 'src/cardumen.ts',
    engine: 'src/engines/sqlite/writer-thread.ts',
    job: 'src/compute/node/jobs/job-worker-main.ts',
    threads: 'src/threads.ts',
  },
  { durable: 'src/system/parts.ts', daemon: 'src/cli/daemon.ts', command: 'src/cli/command-line.ts' },
  {
    replay: 'src/work/replay/first-call.ts',
    postgres: 'src/engines/postgres/postgres-engine.ts',
    borrowed: 'src/engines/postgres/lending/borrowed-engine.ts',
  },
]
/**
 * The check of Node's version, with all that it imports, must run before any chunk. `src/threads/waiting/block.ts` knows the
 * stack frames of its layer by their paths, and each kind of thread loads another part of that layer. `cardumen-sh` starts
 * for each recipe, and needs only the table of mounts and a socket. A member that listens for other hosts must not load the
 * commands' chunk for that, nor one on etcd the chunk of PostgreSQL.
 */
const neverMerged =
  /^src\/(?:[^/]+$|os\/(?:compile-cache|node-version|socket-folder|sibling-module)|files\/node\/mount\/|core\/node\/hosts\/listen-on-host|threads\/|engines\/waiting-writes)/

/** Every member on PostgreSQL has this thread, which would use little of the chunks that it imports. */
const leaseThread = 'src/engines/postgres/lease-thread.ts'

const readable = /^(?:chunks\/(?!cli-)|engines\/|(?!lease-thread)[^/]+\.js$)/
const lineCharactersMin = 160

const realms = join(root, 'src/os/realms.ts')

/**
 * This compiles `using` away. The file tracer of Next.js 16.5 with webpack cannot parse it, and would silently leave our files
 * out of a standalone build. An older Node must also parse all modules before it reaches `src/check-node.ts`.
 */
const target = 'es2024'

const ownUrl = 'import.meta.url'
const reading: InputOptions = {
  cwd: root,
  platform: 'node',
  makeAbsoluteExternalsRelative: false,
  external: /^(?:node:|@noble\/|@opentelemetry\/|acorn$|commander$|croner$|pg$)/,
  tsconfig: join(root, 'tsconfig.base.json'),
  transform: { target },
  checks: { pluginTimings: false },
}

/** The static imports of each module, all as paths from the root. */
type Imports = ReadonlyMap<string, readonly string[]>

/** Writes `cli/main.js` for `src/cli/main.ts`, and `chunks/`. msgpackr is included; other packages are not. */
export async function bundle(folder: string, entryPoints: readonly string[], minifies: boolean): Promise<void> {
  const sources = sourceFiles(root, ['src'], ['.ts']).filter(
    ({ path }) => !isTest(path) && !path.endsWith('.d.ts') && layerOf(path) !== page,
  )
  const imports = await readImports(sources.map(({ path }) => path))
  const imported = new Set([...imports.values()].flat())
  const chunkNames = new Map(starts.toReversed().flatMap((group) => [...chunkNamesOf(group, imports)]))
  const input: Record<string, string> = {}
  for (const { path, text } of sources) {
    // A module that no other imports may be where a thread starts. One that uses its URL needs a file there.
    const needsFile = !imported.has(path) || (chunkNames.has(path) && text.includes(ownUrl))
    if (needsFile || entryPoints.includes(`./${path}`)) input[nameOf(path)] = join(root, path)
    else if (!chunkNames.has(path)) chunkNames.set(path, nameOf(path))
  }
  await build({
    ...reading,
    input,
    preserveEntrySignatures: 'allow-extension',
    plugins: [
      builtPages('./pages.cjs'),
      ownUrls,
      lazyBuiltins(slowBuiltins),
      wholeBuiltins,
      minifies && minifying,
      tracedFiles(join(root, 'src')),
    ],
    output: {
      dir: folder,
      chunkFileNames: ({ name }) => ([...chunkNames.values()].includes(name) ? '[name].js' : 'chunks/[name].js'),
      minify: false,
      minifyInternalExports: false,
      // A process keeps the text of its modules, with two bytes for each character unless all are Latin-1.
      comments: false,
      charset: 'ascii',
      codeSplitting: {
        includeDependenciesRecursively: false,
        groups: [{ debugName: 'chunks', name: (id) => chunkNames.get(pathOf(id)) }],
      },
    },
  })
  await bundleAlone(folder, leaseThread, minifies)
  writeFileSync(join(folder, 'console', 'pages.cjs'), `exports.pages = ${JSON.stringify(await buildPages())}\n`)
}

/** Replaces the file where a thread starts with one that has all of that thread's code, and nothing else. */
async function bundleAlone(folder: string, path: string, minifies: boolean): Promise<void> {
  await build({
    ...reading,
    input: join(root, path),
    treeshake: { moduleSideEffects: false },
    plugins: [pureSql, lazyBuiltins(['crypto', 'events', 'fs', 'net', 'os', ...slowBuiltins]), minifies && minifying],
    output: { file: join(folder, `${nameOf(path)}.js`), codeSplitting: false, comments: false, charset: 'ascii' },
  })
}

/**
 * Writes `client.cjs` for `src/client.ts`, for loaders such as Jest's that cannot `require` an ES module. Threads and processes
 * still start from the files of `bundle`.
 *
 * All code is in `commonjs.cjs`, where a module runs at its first use. Chunks would be loaded twice after `jest.resetModules()`.
 */
export async function bundleCommonJs(folder: string, entryPoints: readonly string[]): Promise<void> {
  const loaders = entryPoints.map(
    (path) => `exports.${nameOf(path)} = () => require(${JSON.stringify(join(root, path))})`,
  )
  const input = 'entry-points.cjs'
  const entry: Plugin = {
    name: 'entry',
    resolveId: { filter: { id: /^entry-points\.cjs$/ }, handler: () => input },
    load: { filter: { id: /^entry-points\.cjs$/ }, handler: () => loaders.join('\n') },
  }
  await build({
    ...reading,
    input,
    // @noble/hashes has only ES modules.
    external: /^(?:node:|@opentelemetry\/|acorn$|croner$|pg$)/,
    transform: {
      target,
      inject: {
        ofEitherRealm: [realms, 'ofEitherRealm'],
        'Object.getPrototypeOf': [realms, 'prototypeOf'],
      },
    },
    plugins: [entry, builtPages('./console/pages.cjs'), forCommonJs, lazyBuiltins(slowBuiltins), minifying],
    output: {
      file: join(folder, 'commonjs.cjs'),
      format: 'cjs',
      strict: true,
      codeSplitting: false,
      dynamicImportInCjs: false,
      keepNames: true,
      comments: false,
      charset: 'ascii',
      intro: [
        "const __urlOf = (path) => require('node:url').pathToFileURL(require('node:path').resolve(__dirname, path)).href;",
        // Only Node's own loader can resolve as `import` does.
        "const __resolve = () => { throw new Error('CommonJS has no import.meta.resolve.') };",
      ].join('\n'),
    },
  })
  // Plain properties, which `jest.spyOn` can replace. A tracer that comes here must also copy the ES module: Node
  // loads that one, and it names the files of the threads.
  for (const name of entryPoints.map(nameOf))
    writeFileSync(
      join(folder, `${name}.cjs`),
      `Object.defineProperty(exports, '__esModule', { value: true })\nObject.assign(exports, require('./commonjs.cjs').${name}())` +
        forTracers([`__dirname + '/${name}.js'`]),
    )
}

async function readImports(input: string[]): Promise<Imports> {
  const imports = new Map<string, readonly string[]>()
  const reader: Plugin = {
    name: 'imports',
    moduleParsed: ({ id, importedIds }) => void imports.set(pathOf(id), importedIds.map(pathOf)),
  }
  await scan({ ...reading, input, plugins: [reader] })
  return imports
}

/** Kinds are never mixed, so pure code loads without Node, and no entry point loads the command line. */
function kindOf(path: string): string {
  if (path.startsWith('src/cli/')) return 'chunks/cli'
  return layerOf(path)?.isPure === false ? 'chunks/node' : 'chunks/pure'
}

function chunkNamesOf(group: Readonly<Record<string, string>>, imports: Imports): Map<string, string> {
  const names = new Map<string, string>()
  for (const [start, first] of Object.entries(group)) {
    if (!imports.has(first)) throw new Error(`${first} is missing: correct "starts" in scripts/bundle.ts`)
    const loaded = new Set([first])
    for (const path of loaded) {
      for (const next of imports.get(path) ?? []) loaded.add(next)
      // A start runs when it is loaded, and other kinds of thread may load the chunk of its imports.
      if (path !== first && !neverMerged.test(path)) names.set(path, `${names.get(path) ?? kindOf(path)}-${start}`)
    }
  }
  return names
}

/** Both kinds of module read the pages from one file. @param path - leads to it from the output. */
function builtPages(path: string): Plugin {
  return {
    name: 'built-pages',
    resolveId: { filter: { id: /^built-pages$/ }, handler: () => ({ id: path, external: true }) },
    load: {
      filter: { id: /console[\\/]built-pages\.ts$/ },
      handler: () => "import { pages } from 'built-pages'\nexport const builtPage = (name) => pages[name]",
    },
  }
}

const minifying: Plugin = {
  name: 'minifying',
  generateBundle(_, outputs) {
    for (const output of Object.values(outputs))
      if (output.type === 'chunk' && !readable.test(output.fileName))
        output.code = minified(output.fileName, output.code)
  },
}

/** Functions keep their names. Lines stay short, because Node prints the whole line of an uncaught error. */
function minified(path: string, source: string): string {
  const keepNames = { function: true, class: true }
  const options = {
    module: path.endsWith('.js'),
    compress: { keepNames, target },
    mangle: { keepNames, toplevel: true },
  }
  const { code, errors } = minifySync(path, source, options)
  if (errors.length > 0) throw new Error(`${path} cannot be minified: ${errors[0]?.message}`)
  const lines: string[] = []
  let lineStart = 0
  const breakBefore = ({ start }: { readonly start: number }): void => {
    if (start - lineStart < lineCharactersMin) return
    lines.push(code.slice(lineStart, start))
    lineStart = start
  }
  new Visitor({
    ExpressionStatement: breakBefore,
    FunctionDeclaration: breakBefore,
    MethodDefinition: breakBefore,
    Property: breakBefore,
    ReturnStatement: breakBefore,
    ThrowStatement: breakBefore,
    VariableDeclaration: breakBefore,
  }).visit(parseSync(path, code).program)
  return [...lines, code.slice(lineStart)].join('\n')
}

/** An import of each of these takes over 5 ms, as does one of `process`. */
const slowBuiltins = ['util', 'tls']

/** An import of one of Node's modules reads all its lazy properties, which load further modules. This avoids that. */
function lazyBuiltins(names: readonly string[]): Plugin {
  const imports = new RegExp(`^import (\\{ \\w+(?:, \\w+)* \\}) from ('node:(?:${names.join('|')})')$`, 'gm')
  return {
    name: 'lazy-builtins',
    transform: {
      filter: { code: new RegExp(`'node:(?:process|${names.join('|')})'`) },
      handler: (code) =>
        code
          .replace(/^import process from 'node:process'$/m, '')
          .replace(imports, 'const $1 = process.getBuiltinModule($2)'),
    },
  }
}

const growingBuiltin = /'node:(crypto|fs|http2|module|zlib)'/

/**
 * Imports those modules whole, and reads each name where it is used. An older Node would fail to link an import of a name that it
 * lacks, before `src/check-node.ts` can say which Node to install.
 */
const wholeBuiltins: Plugin = {
  name: 'whole-builtins',
  transform: {
    filter: { code: growingBuiltin },
    handler(code, id) {
      const define: Record<string, string> = {}
      let text = code
      for (const node of this.parse(code, { lang: 'ts' }).body.toReversed()) {
        if (node.type !== 'ImportDeclaration' || node.importKind === 'type') continue
        const builtin = growingBuiltin.exec(node.source.raw ?? '')?.[1]
        const names = node.specifiers.filter((each) => each.type === 'ImportSpecifier')
        if (builtin === undefined || names.length < node.specifiers.length) continue
        for (const { local, imported } of names)
          define[local.name] = `node_${builtin}.${code.slice(imported.start, imported.end)}`
        text = `${text.slice(0, node.start)}import * as node_${builtin} from 'node:${builtin}'${text.slice(node.end)}`
      }
      const result = transformSync(id, text, { define, typescript: { onlyRemoveTypeImports: true } })
      return result.errors.length === 0 ? result.code : this.error(result.errors[0]?.message ?? '')
    },
  },
}

/** The constants of a file of SQL only build text. Unless told so, the bundler keeps all of them for one imported number. */
const pureSql: Plugin = {
  name: 'pure-sql',
  transform: {
    filter: { id: /-sql\.ts$/ },
    handler(code) {
      const values = this.parse(code, { lang: 'ts' })
        .body.map((node) => (node.type === 'ExportNamedDeclaration' ? node.declaration : node))
        .flatMap((node) => (node?.type === 'VariableDeclaration' ? node.declarations : []))
        .flatMap(({ init }) => init ?? [])
      return values.reduceRight(
        (text, { start, end }) =>
          `${text.slice(0, start)}/* @__PURE__ */ (() => (${text.slice(start, end)}))()${text.slice(end)}`,
        code,
      )
    },
  },
}

/** In a chunk, `import.meta.url` stays the URL of the module's own file. It is undefined in a user's CommonJS bundle. */
const ownUrls: Plugin = {
  name: 'own-urls',
  transform: {
    filter: { code: ownUrl },
    handler(code, id) {
      const ends: number[] = []
      new Visitor({
        MemberExpression: ({ start, end }) => void (code.slice(start, end) === ownUrl && ends.push(end)),
      }).visit(this.parse(code, { lang: 'ts' }))
      const correction = `?.replace(/chunks\\/[^/]+$/, '${nameOf(pathOf(id))}.js')`
      return ends.reduceRight((text, end) => text.slice(0, end) + correction + text.slice(end), code)
    },
  },
}

/** Gives a module the URL of its ES module, and passes each `instanceof` through `src/os/realms.ts`. */
const forCommonJs: Plugin = {
  name: 'for-commonjs',
  transform: {
    filter: { code: /import\.meta|instanceof/, id: { exclude: /os[\\/]realms\.ts$/ } },
    handler(code, id) {
      const meta: Record<string, string> = {
        [ownUrl]: `__urlOf('${nameOf(pathOf(id))}.js')`,
        'import.meta.resolve': '__resolve',
      }
      const edits: [start: number, end: number, text: string][] = []
      new Visitor({
        MemberExpression: ({ object, start, end }) => {
          const text = code.slice(start, end)
          if (object.type === 'MetaProperty' && object.meta.name === 'import')
            edits.push([start, end, meta[text] ?? this.error(`CommonJS has no ${text}: use ${ownUrl}`)])
        },
        BinaryExpression({ operator, right: { start, end } }) {
          if (operator === 'instanceof') edits.push([start, end, `ofEitherRealm(${code.slice(start, end)})`])
        },
      }).visit(this.parse(code, { lang: 'ts' }))
      edits.sort(([left], [right]) => right - left)
      return edits.reduce((text, [start, end, next]) => text.slice(0, start) + next + text.slice(end), code)
    },
  },
}

function pathOf(id: string): string {
  return relative(root, id).split(sep).join('/')
}

function nameOf(path: string): string {
  return path.slice('src/'.length, -'.ts'.length)
}
