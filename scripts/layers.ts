/**
 * The folders of the source tree, from the bottom up. A file imports only from its own folder and from those before it.
 *
 * The larger ones are layers: each is a project of the compiler, and may skip some of the layers below it. The boundary check compares
 * every import and every tsconfig.json with these tables.
 */

export type Layer = {
  readonly name: string
  /** Relative to the root of the checkout, with a slash at the end. */
  readonly folder: string
  /** A pure layer compiles without Node's types, and lint forbids the language's own access to time, randomness and I/O. */
  readonly isPure: boolean
  readonly mayImport: readonly string[]
  /** Packages that the layer may import; a layer that is not pure may also import Node's modules. */
  readonly packages: readonly string[]
}

/** A folder that is not listed counts as part of the one around it. The folders of a family, and of the command line, must be listed. */
export const folders: readonly string[] = [
  ...['base', 'protocols', 'platform', 'kernel', 'store'],
  ...inside('services/members', ['status', 'waits', 'metrics']),
  ...inside('services/naming', ['directory', 'resources']),
  'services/contents',
  'services/network',
  ...inside('services/coordination', ['locks', 'signalling', 'leaders', 'topics', 'groups', 'tuples']),
  ...inside('services/durable', ['journal', 'replay', 'runs', 'queues', 'schedules', 'objects', 'work']),
  ...['services/files', 'services/memory', 'services/compute/bundles'],
  ...inside('services/compute', ['faults', 'keeper', 'user-processes']),
  ...['services', 'services/mount', 'services/pool', 'services/detached'],
  ...['simulator', 'scenarios', 'lab'],
  ...[
    'os',
    'engines',
    'node',
    'threads',
    'simulator/node',
    'testing',
    'admin',
    'gateway',
    'http',
    'console',
    'console/page',
    'lab/node',
  ],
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
  'src/services/durable/runs/': [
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
  'src/node/': [
    'local',
    ...['buckets', 'telemetry', 'platform', 'programs', 'reloads'],
    ...['jobs', 'bundles', 'mount', 'working-folders'],
    ...['hosts', 'encryption', 'conversion', 'detached'],
    ...['joining', 'join.ts'],
    ...['daemons', 'operations', 'lending', 'client', 'export', 'network'],
  ],
}

const belowKernel = ['base', 'protocols', 'platform']
const belowServices = [...belowKernel, 'kernel', 'store']
const belowSimulator = [...belowServices, 'services']
const schema = ['@standard-schema/spec']
const hashes = ['@noble/hashes/sha2.js', '@noble/hashes/hmac.js', '@noble/hashes/utils.js']

export const layers: readonly Layer[] = [
  pure('base', [], ['#msgpackr', ...schema]),
  pure('protocols', ['base']),
  pure('platform', ['base'], [...schema, ...hashes]),
  pure('kernel', belowKernel, [...schema, ...hashes]),
  pure('store', [...belowKernel, 'kernel']),
  pure('services', belowServices, [...schema, ...hashes, 'croner']),
  pure('simulator', belowSimulator, [...schema, ...hashes, 'croner']),
  pure('scenarios', [...belowSimulator, 'simulator'], [...schema, ...hashes, 'croner']),
  pure('lab', [...belowSimulator, 'simulator', 'scenarios'], [...schema, 'acorn']),
  onNode('os', ['base', 'platform']),
  onNode('engines', ['base', 'platform', 'os'], ['pg']),
  onNode('node', ['base', 'platform', 'kernel', 'store', 'services', 'os', 'engines'], ['@opentelemetry/api']),
  onNode('threads', ['base', 'protocols', 'platform', 'os']),
]

/** The exports of the package and its front ends: they may import every layer. */
export const entryPoints: Layer = {
  name: 'entry points',
  folder: 'src/',
  isPure: false,
  mayImport: layers.map(({ name }) => name),
  packages: [...schema, 'commander', 'RUN-npm-run-setup-IN-YOUR-CLONE-OF-CARDUMEN'],
}

/** What runs in a browser. It may take types from the entry points; its bundler refuses code that needs Node. */
export const page: Layer = {
  name: 'page',
  folder: 'src/console/page/',
  isPure: false,
  mayImport: [...belowSimulator, 'simulator', entryPoints.name],
  packages: ['preact', 'preact/hooks', '@preact/signals', 'uplot', 'uplot/dist/uPlot.min.css', '@dagrejs/dagre'],
}

/** The layer of a file, given its path relative to the root; undefined outside src. */
export function layerOf(path: string): Layer | undefined {
  if (/^src\/(?:simulator|lab)\/node\//.test(path)) return entryPoints
  return [...layers, page, entryPoints].find((each) => path.startsWith(each.folder))
}

/** The innermost of `folders` that has the file; undefined for the entry points, which are above them all. */
export function folderOf(path: string): string | undefined {
  return folders
    .filter((folder) => path.startsWith(`src/${folder}/`))
    .toSorted((left, right) => right.length - left.length)[0]
}

/** Tests, and the fixtures that they run, may import anything. */
export function isTest(path: string): boolean {
  return path.endsWith('.test.ts') || path.includes('/fixtures/')
}

/** A family's own files come before its services, which share them. */
function inside(family: string, services: readonly string[]): string[] {
  return [family, ...services.map((name) => `${family}/${name}`)]
}

function pure(name: string, mayImport: readonly string[], packages: readonly string[] = []): Layer {
  return { name, folder: `src/${name}/`, isPure: true, mayImport, packages }
}

function onNode(name: string, mayImport: readonly string[], packages: readonly string[] = []): Layer {
  return { name, folder: `src/${name}/`, isPure: false, mayImport, packages }
}
