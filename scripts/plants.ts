/**
 * One planted violation for every kind that our checks should catch, with the tool that must catch it.
 *
 * A changed version or setting can make a tool accept everything silently, and a check that never fails looks the same as one that works. So `verify`
 * plants these in a copy of the tree, and fails unless the given tool complains about the given file.
 */

export type Plant = {
  /** Describes the violation in the report. */
  readonly title: string
  /** The file that the tool must name. */
  readonly path: string
  readonly text: string
  /** Text that the tool must print about it: an error code, or the name of a rule. */
  readonly says: string
  /** Other files that the violation needs. */
  readonly beside?: readonly { readonly path: string; readonly text: string }[]
}

const head = '/**\n * Planted by verify, in a copy of the tree.\n */\n'

function plant(title: string, path: string, code: string, says: string, beside?: Plant['beside']): Plant {
  const planted = { title, path, text: `${head}${code}\n`, says }
  return beside === undefined ? planted : { ...planted, beside }
}

/** Also plants the imported file, because its layer may not exist yet. */
function importing(path: string, target: string, says: string): Plant {
  const up = path
    .split('/')
    .slice(0, -1)
    .map(() => '..')
    .join('/')
  const beside = [{ path: target, text: `${head}export const planted = 1\n` }]
  return plant(
    `${path} imports ${target}`,
    path,
    `import { planted } from '${up}/${target}'\n\nexport const taken = planted`,
    says,
    beside,
  )
}

/** TS6307: the file does not belong to any project that this one references. */
const notReferenced = 'TS6307'

export const typePlants: readonly Plant[] = [
  importing('src/base/planted-up.ts', 'src/kernel/planted-target.ts', notReferenced),
  importing('src/protocols/planted/planted-up.ts', 'src/platform/planted-target.ts', notReferenced),
  importing('src/platform/planted-up.ts', 'src/kernel/planted-target.ts', notReferenced),
  importing('src/kernel/planted-up.ts', 'src/core/planted/interface.ts', notReferenced),
  importing('src/kernel/planted-real.ts', 'src/system/node/planted-target.ts', notReferenced),
  importing('src/system/planted/planted-engine.ts', 'src/engines/planted-target.ts', notReferenced),
  importing('src/os/planted-up.ts', 'src/kernel/planted-target.ts', notReferenced),
  importing('src/simulator/planted-up.ts', 'src/lab/planted-target.ts', notReferenced),
  importing('src/engines/planted-up.ts', 'src/system/node/planted-target.ts', notReferenced),
  plant(
    'a Node module in a pure layer',
    'src/kernel/planted-node.ts',
    "import { readFileSync } from 'node:fs'\n\nexport const read = readFileSync",
    'TS2591',
  ),
  plant('a Node type in a pure layer', 'src/platform/planted-type.ts', 'export type Bytes = Buffer', 'TS2591'),
  plant(
    'a Node global in a pure layer',
    'src/system/planted/planted-global.ts',
    'export const now = process.hrtime.bigint()',
    'TS2591',
  ),
  plant(
    'a timer in a pure layer',
    'src/protocols/planted/planted-timer.ts',
    'export const timer = setTimeout(() => undefined, 1)',
    'TS2304',
  ),
  plant('an enum', 'src/base/planted-enum.ts', 'export enum Planted {\n  one,\n}', 'TS1294'),
  plant(
    'a parameter property',
    'src/base/planted-property.ts',
    'export class Planted {\n  constructor(readonly one: number) {}\n}',
    'TS1294',
  ),
  plant('an import without .ts', 'src/base/planted-ending.ts', "export { planted } from './planted-target'", 'TS2835', [
    { path: 'src/base/planted-target.ts', text: `${head}export const planted = 1\n` },
  ]),
  plant(
    'a type imported as a value',
    'src/base/planted-verbatim.ts',
    "import { Planted } from './planted-type.ts'\n\nexport const planted: Planted = 1",
    'TS1484',
    [{ path: 'src/base/planted-type.ts', text: `${head}export type Planted = number\n` }],
  ),
  plant(
    'an index that may miss',
    'src/base/planted-index.ts',
    'const list: number[] = []\n\nexport const first: number = list[0]',
    'TS2322',
  ),
  plant(
    'undefined for an absent property',
    'src/base/planted-exact.ts',
    'export const planted: { one?: number } = { one: undefined }',
    'TS2375',
  ),
  plant('a wrong type in a test', 'src/base/planted.test.ts', "export const planted: number = 'text'", 'TS2322'),
  plant('a wrong type in a script', 'scripts/planted-wrong.ts', "export const planted: number = 'text'", 'TS2322'),
  plant('a wrong type in an example', 'examples/planted-wrong.ts', "export const planted: number = 'text'", 'TS2322'),
  plant(
    'an expected type error that does not come',
    'src/base/planted.types.test.ts',
    '// @ts-expect-error the plant is right\nexport const planted: number = 1',
    'TS2578',
  ),
]

function banned(name: string, code: string, rule = 'no-restricted-globals'): Plant {
  return plant(`${name} in a pure layer`, `src/kernel/planted-${name.toLowerCase().replace('.', '-')}.ts`, code, rule)
}

export const lintPlants: readonly Plant[] = [
  banned('Date', 'export const planted = Date.now()'),
  banned('performance', 'export const planted = performance.now()'),
  banned('setTimeout', 'export const planted = setTimeout(() => undefined, 1)'),
  banned('setInterval', 'export const planted = setInterval(() => undefined, 1)'),
  banned('setImmediate', 'export const planted = setImmediate(() => undefined)'),
  banned('queueMicrotask', 'queueMicrotask(() => undefined)\n\nexport const planted = 1'),
  banned('process', 'export const planted = process.pid'),
  banned('Buffer', "export const planted = Buffer.from('text')"),
  banned('WeakRef', 'export const planted = new WeakRef({})'),
  banned('FinalizationRegistry', 'export const planted = new FinalizationRegistry(() => undefined)'),
  banned('Intl', 'export const planted = new Intl.NumberFormat()'),
  banned('crypto', "export const planted = crypto.subtle.digest('SHA-256', new Uint8Array())"),
  banned('fetch', "export const planted = fetch('http://localhost')"),
  banned('console', "console.log('text')\n\nexport const planted = 1"),
  banned('globalThis', 'export const planted = globalThis'),
  banned('Temporal.Now', 'export const planted = Temporal.Now.instant()', 'no-restricted-properties'),
  banned('Math.random', 'export const planted = Math.random()', 'no-restricted-properties'),
  banned(
    'Atomics.waitAsync',
    'export const planted = Atomics.waitAsync(new Int32Array(1), 0, 0)',
    'no-restricted-properties',
  ),
  banned('toLocaleString', 'export const planted = (1).toLocaleString()', 'no-restricted-properties'),
  banned('localeCompare', "export const planted = 'a'.localeCompare('b')", 'no-restricted-properties'),
  plant(
    'Node in a pure layer',
    'src/base/planted-node.ts',
    "import { readFileSync } from 'node:fs'\n\nexport const planted = readFileSync",
    'no-restricted-imports',
  ),
  plant(
    'a clock in each pure layer',
    'src/system/planted/planted-clock.ts',
    'export const planted = Date.now()',
    'no-restricted-globals',
  ),
  plant(
    'chance in a machine',
    'src/protocols/planted/planted-chance.ts',
    'export const planted = Math.random()',
    'no-restricted-properties',
  ),
  plant(
    'a promise that is never awaited',
    'src/kernel/planted-floating.ts',
    'export async function planted(): Promise<void> {}\n\nplanted()',
    'no-floating-promises',
  ),
  plant(
    'a promise that is never awaited, in a test',
    'src/kernel/planted-floating.test.ts',
    'async function planted(): Promise<void> {}\n\nplanted()',
    'no-floating-promises',
  ),
  plant(
    'a promise that is never awaited',
    'src/system/node/planted-floating.ts',
    'export async function planted(): Promise<void> {}\n\nplanted()',
    'no-floating-promises',
  ),
  plant(
    'a promise where none is expected',
    'src/kernel/planted-misused.ts',
    'export async function planted(): Promise<boolean> {\n  return true\n}\n\nexport const one = planted() ? 1 : 2',
    'no-misused-promises',
  ),
  plant(
    'a switch that forgets a case',
    'src/kernel/planted-switch.ts',
    "export function planted(kind: 'one' | 'two'): void {\n  switch (kind) {\n    case 'one':\n      break\n  }\n}",
    'switch-exhaustiveness-check',
  ),
  plant('any', 'src/system/node/planted-any.ts', 'export const planted: any = 1', 'no-explicit-any'),
  plant(
    'a default export',
    'src/system/node/planted-default.ts',
    'const planted = 1\n\nexport default planted',
    'no-default-export',
  ),
  plant(
    'circular imports',
    'src/system/node/planted-circle.ts',
    "import { other } from './planted-other.ts'\n\nexport const planted = () => other",
    'no-cycle',
    [
      {
        path: 'src/system/node/planted-other.ts',
        text: `${head}import { planted } from './planted-circle.ts'\n\nexport const other = () => planted\n`,
      },
    ],
  ),
]

export const boundaryPlants: readonly Plant[] = [
  importing('src/base/planted-up.ts', 'src/protocols/planted-target.ts', 'base may not import protocols'),
  importing('src/simulator/planted-real.ts', 'src/system/node/planted-target.ts', 'simulator may not import node'),
  importing(
    'src/files/storage/planted.ts',
    'src/core/contents/planted-rows.ts',
    'only interface.ts, client.ts and inspect.ts',
  ),
  importing(
    'src/core/naming/planted-up.ts',
    'src/files/storage/planted-target.ts',
    'naming may not import files/storage',
  ),
  importing('src/console/planted-up.ts', 'src/cli/shell/planted-target.ts', 'console may not import cli/shell'),
  importing(
    'src/work/runs/state/planted-up.ts',
    'src/work/runs/claim/planted-target.ts',
    'runs/state may not import runs/claim',
  ),
  importing(
    'src/engines/postgres/runs/planted-up.ts',
    'src/engines/postgres/keys/planted-target.ts',
    'postgres/runs may not import postgres/keys',
  ),
  importing(
    'src/core/node/local/planted-up.ts',
    'src/core/node/hosts/planted-target.ts',
    'node/local may not import node/hosts',
  ),
  importing(
    'src/core/node/planted/unlisted.ts',
    'src/core/node/local/planted-target.ts',
    'node/planted is missing in innerLayers',
  ),
  plant(
    'two files that import each other',
    'src/base/planted-one.ts',
    "import type { Other } from './planted-other.ts'",
    'import each other',
    [{ path: 'src/base/planted-other.ts', text: "import type { One } from './planted-one.ts'" }],
  ),
  plant(
    'a large cycle of imports',
    'src/base/planted-ring-0.ts',
    "import type { Next } from './planted-ring-1.ts'",
    'in a cycle of 21 files',
    Array.from({ length: 20 }, (_, index) => ({
      path: `src/base/planted-ring-${index + 1}.ts`,
      text: `import type { Next } from './planted-ring-${(index + 2) % 21}.ts'`,
    })),
  ),
  plant('two files with one name', 'src/base/planted-twice.ts', 'export const planted = 1', 'has the same name', [
    { path: 'src/console/page/planted-twice.tsx', text: 'export const planted = 2' },
  ]),
  plant(
    'the name of a standard part elsewhere',
    'src/os/planted/server.ts',
    'export const planted = 1',
    'has the same name',
  ),
  importing(
    'src/cli/files/planted-inside.ts',
    'src/files/storage/planted-rows.ts',
    'only interface.ts, client.ts and inspect.ts',
  ),
  importing(
    'src/protocols/planted/planted.ts',
    'src/protocols/other-planted/messages.ts',
    'may not import protocols/other-planted',
  ),
  importing(
    'src/engines/planted/planted.ts',
    'src/engines/other-planted/store.ts',
    'may not import engines/other-planted',
  ),
  importing('src/system/node/planted-outside.ts', 'scripts/planted-target.ts', 'nothing in src may import'),
  importing('examples/planted/main.ts', 'src/kernel/planted-target.ts', "an example must import 'cardumen'"),
  importing('bench/planted/main.ts', 'src/kernel/planted-target.ts', 'only the entry points'),
  plant(
    'a package in a layer that may not have it',
    'src/kernel/planted-package.ts',
    "import { pack } from 'msgpackr'\n\nexport const planted = pack",
    'not in the list for kernel',
  ),
  plant(
    'a module of Node in a pure layer',
    'src/platform/planted-node.ts',
    "import type { Socket } from 'node:net'\n\nexport type Planted = Socket",
    'a pure layer must not use Node',
  ),
]

export const formatPlants: readonly Plant[] = [
  plant(
    'an unformatted file',
    'src/base/planted-format.ts',
    'export const planted = [ "one","two" ];',
    'planted-format.ts',
  ),
]

/** The unused dependency is planted by adding it to the existing package.json. */
export function deadPlants(packageJson: string): readonly Plant[] {
  const withDependency = packageJson.replace(
    '"dependencies": {',
    '"dependencies": {\n    "planted-dependency": "1.0.0",',
  )
  return [
    plant(
      'an unused export',
      'scripts/planted/planted-used.ts',
      'export const used = 1\n\nexport const plantedDead = 2',
      'plantedDead',
      [
        {
          path: 'test/planted-user.test.ts',
          text: `${head}import { used } from '../scripts/planted/planted-used.ts'\n\nexport const planted = used\n`,
        },
      ],
    ),
    plant('a file that is never imported', 'src/base/planted-alone.ts', 'export const planted = 1', 'Unused files'),
    { title: 'an unused dependency', path: 'package.json', text: withDependency, says: 'planted-dependency' },
    plant(
      'a package that package.json does not list',
      'test/planted-unlisted.test.ts',
      "import { planted } from 'planted-unlisted'\n\nexport const one = planted",
      'planted-unlisted',
    ),
  ]
}
