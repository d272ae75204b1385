/**
 * The folders of the source tree, from the bottom up. A file imports only from its own folder and from those before it.
 *
 * The larger ones are layers: each is a project of the compiler, and may skip some of the layers below it. The boundary check compares
 * every import and every tsconfig.json with these tables.
 */

export type Layer = {
  readonly name: string
  /** Matches the paths of its files, relative to the root of the checkout. */
  readonly files: RegExp
  /** The path of the compiler's configuration for it. */
  readonly project: string
  /** A pure layer compiles without Node's types, and lint forbids the language's own access to time, randomness and I/O. */
  readonly isPure: boolean
  readonly mayImport: readonly string[]
  /** Packages that the layer may import; a layer that is not pure may also import Node's modules. */
  readonly packages: readonly string[]
}

/**
 * A folder that is not listed counts as part of the one around it. The folders of a product, and of the command line, must be listed.
 *
 * A product's `part.ts` connects its services, and so has a place of its own above them.
 *
 * The products come in the order core, coordination, work, files and compute. Their pure folders are below `system`, except
 * for three that are built on the class `System`. Their folders `node/` follow in the same order, above the engines.
 */
export const folders: readonly string[] = [
  ...['base', 'protocols', 'platform', 'run-store', 'kernel'],
  ...inside('core', ['store']),
  ...inside('core/members', ['status', 'waits', 'metrics']),
  ...inside('core/naming', ['directory', 'resources']),
  ...['core/contents', 'core/part.ts'],
  ...inside('coordination', ['locks', 'signalling', 'leaders', 'topics', 'groups', 'tuples', 'part.ts']),
  'work/model',
  ...inside('work', ['journal', 'replay', 'runs', 'queues', 'schedules', 'objects', 'functions', 'part.ts']),
  ...inside('files', ['storage', 'memory', 'part.ts']),
  ...['compute/network', 'compute/bundles'],
  ...inside('compute', ['faults', 'keeper', 'user-processes', 'part.ts']),
  ...['system', 'files/mount', 'compute/pool', 'compute/detached'],
  ...['simulator', 'scenarios', 'lab', 'os', 'engines'],
  ...['core', 'work', 'files', 'compute', 'system'].map((product) => `${product}/node`),
  ...['threads', 'simulator/node', 'work/testing', 'admin', 'gateway', 'http', 'console', 'console/page', 'lab/node'],
  ...[
    'shell',
    'hosts',
    'system',
    'naming',
    'compute',
    'coordination',
    'durable',
    'files',
    'serve',
    'simulator',
    'lab',
    'completion',
    'project',
  ].map((name) => `cli/${name}`),
  'cli',
]

/** The folders that have layers of their own: what each contains, from the bottom up. Everything in it must be listed. */
export const innerLayers: Readonly<Record<string, readonly string[]>> = {
  'src/work/runs/': [
    ...['state', 'decide', 'code', 'wait', 'undos', 'create', 'end', 'read', 'control', 'start', 'output'],
    ...['execute', 'claim', 'conversion', 'erase', 'client.ts'],
  ],
  'src/engines/postgres/': [
    ...['connection', 'system', 'runs', 'staging', 'keys', 'pooler'],
    ...[
      'erasing.ts',
      'object-space.ts',
      'object-table.ts',
      'earlier-schema-sql.ts',
      'transfer-sql.ts',
      'postgres-schema.ts',
    ],
    ...['notification-listener.ts', 'lease-thread.ts', 'postgres-run-store.ts', 'postgres-engine.ts'],
    ...['create-views.ts', 'postgres-inspector.ts', 'system-snapshot.ts', 'postgres-transfer.ts', 'lending'],
  ],
  'src/core/node/': ['local', 'buckets', 'telemetry', 'platform', 'hosts', 'encryption'],
  'src/compute/node/': ['programs', 'jobs', 'bundles', 'working-folders', 'detached', 'network'],
  'src/system/node/': ['reloads', 'conversion', 'joining', 'join.ts', 'daemons', 'operations', 'lending', 'client'],
}

const belowKernel = ['base', 'protocols', 'platform']
const belowProducts = [...belowKernel, 'run-store', 'kernel']
const belowSimulator = [...belowProducts, 'products']
const schema = ['@standard-schema/spec']
const hashes = ['@noble/hashes/sha2.js', '@noble/hashes/hmac.js', '@noble/hashes/utils.js']

/** The pure code of all products is one project of the compiler. */
export const products: Layer = {
  ...pure('products', belowProducts, [...schema, ...hashes, 'croner']),
  files: /^src\/(?:core|coordination|work|files|compute|system)\/(?!node\/|testing\/)/,
  project: 'src/tsconfig.products.json',
}

/** The code that the products need on Node is another project. */
const productsOnNode: Layer = {
  ...onNode('node', ['base', 'platform', 'run-store', 'kernel', 'products', 'os', 'engines'], ['@opentelemetry/api']),
  files: /^src\/(?:core|work|files|compute|system)\/node\//,
  project: 'src/tsconfig.node.json',
}

export const layers: readonly Layer[] = [
  pure('base', [], ['#msgpackr', ...schema]),
  pure('protocols', ['base']),
  pure('platform', ['base'], [...schema, ...hashes]),
  pure('run-store', ['base', 'platform']),
  pure('kernel', belowKernel, [...schema, ...hashes]),
  products,
  pure('simulator', belowSimulator, [...schema, ...hashes, 'croner']),
  pure('scenarios', [...belowSimulator, 'simulator'], [...schema, ...hashes, 'croner']),
  pure('lab', [...belowSimulator, 'simulator', 'scenarios'], [...schema, 'acorn']),
  onNode('os', ['base', 'platform']),
  onNode('engines', ['base', 'platform', 'run-store', 'os'], ['pg']),
  productsOnNode,
  onNode('threads', ['base', 'protocols', 'platform', 'os']),
]

/** The exports of the package and its front ends: they may import every layer. */
export const entryPoints: Layer = {
  name: 'entry points',
  files: /^src\//,
  project: 'src/tsconfig.json',
  isPure: false,
  mayImport: layers.map(({ name }) => name),
  packages: [...schema, 'commander', 'RUN-npm-run-setup-IN-YOUR-CLONE-OF-CARDUMEN'],
}

/** What runs in a browser. It may take types from the entry points; its bundler refuses code that needs Node. */
export const page: Layer = {
  name: 'page',
  files: /^src\/console\/page\//,
  project: 'src/console/page/tsconfig.json',
  isPure: false,
  mayImport: [...belowSimulator, 'simulator', entryPoints.name],
  packages: ['preact', 'preact/hooks', '@preact/signals', 'uplot', 'uplot/dist/uPlot.min.css', '@dagrejs/dagre'],
}

/** The layer of a file, given its path relative to the root; undefined outside src. */
export function layerOf(path: string): Layer | undefined {
  if (/^src\/(?:simulator|lab)\/node\//.test(path)) return entryPoints
  return [...layers, page, entryPoints].find((each) => each.files.test(path))
}

/** The innermost of `folders` that has the file; undefined for the entry points, which are above them all. */
export function folderOf(path: string): string | undefined {
  return folders
    .filter((folder) => `${path}/`.startsWith(`src/${folder}/`))
    .toSorted((left, right) => right.length - left.length)[0]
}

/** Tests, and the fixtures that they run, may import anything. */
export function isTest(path: string): boolean {
  return path.endsWith('.test.ts') || path.includes('/fixtures/')
}

/** A folder's own files come before its services, which share them. */
function inside(family: string, services: readonly string[]): string[] {
  return [family, ...services.map((name) => `${family}/${name}`)]
}

function pure(name: string, mayImport: readonly string[], packages: readonly string[] = []): Layer {
  return { ...onNode(name, mayImport, packages), isPure: true }
}

function onNode(name: string, mayImport: readonly string[], packages: readonly string[] = []): Layer {
  const files = new RegExp(`^src/${name}/`)
  return { name, files, project: `src/${name}/tsconfig.json`, isPure: false, mayImport, packages }
}
