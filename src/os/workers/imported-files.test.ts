/** Which files belong to the version of a module. */
import assert from 'node:assert/strict'
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { temporaryFolder } from '../../../test/support/temporary-folder.ts'
import { specifiersIn } from './imported-files.ts'
import { ProjectFiles } from '../../compute/node/jobs/project-files.ts'

const counted = [
  'import NAME',
  'import a, {\n  b, // why\n  type C } from NAME',
  'import type from NAME',
  'import{a}from NAME;',
  'export * from NAME',
  'const a = await import(\n  NAME, { with: { type: "json" } })',
  'const url = "http://a/*", { a } = require(NAME)',
  'new Thread<number>(new URL(NAME, import.meta.url))',
]
const ignored = [
  '// import NAME',
  '/**\n * @type {import(NAME).A}\n */',
  'import type { A,\n B } from NAME',
  'export type * as a from NAME',
  'type A = typeof import(NAME)',
  'Buffer.from(NAME)',
  'import(NAME + name)',
  'readFileSync(new URL(NAME, import.meta.url))',
  'const quote = /["\'`]/, words = ["from", NAME]',
]

describe('the imports of a module', () => {
  it('are found in any mixture of statements and comments', async () => {
    const line = fc.tuple(
      fc.constantFrom(...counted, ...ignored),
      fc.stringMatching(/^[\w./@# -]{1,20}$/),
      fc.constantFrom('"', "'"),
    )
    await fc.assert(
      fc.property(fc.array(line), (lines) => {
        const source = lines.map(([form, name, quote]) => form.replace('NAME', quote + name + quote)).join('\n')
        assert.deepEqual(
          specifiersIn(source),
          lines.filter(([form]) => counted.includes(form)).map(([, name]) => name),
        )
      }),
    )
  })

  it('lead through aliases, packages and links, to a digest that every release must agree on', () => {
    using temporary = temporaryFolder()
    const folder = realpathSync(temporary.path)
    const specifiers = [
      'node:fs',
      'fs',
      'cardumen/threads',
      './compiled.ts',
      './source.js',
      './lib',
      '#lib/alias',
      'shop/own',
      '@a/installed/deep',
      'linked',
      './absent.js',
      'absent',
    ]
    const files = {
      'job.ts': specifiers.map((name) => `require('${name}')`).join('\n'),
      'compiled.js': `require('./job.ts')`,
      'source.ts': '1',
      'lib/index.js': '2',
      'lib/alias.js': '3',
      'own.js': '4',
      'node_modules/@a/installed/package.json': '{}',
      'packages/linked/main.js': '5',
    }
    const manifests = {
      'package.json': JSON.stringify({
        name: 'shop',
        imports: { '#lib/*': './lib/*.js' },
        exports: { './own': { types: './own.d.ts', import: './own.js' } },
      }),
      'packages/linked/package.json': '{ "main": "main.js" }',
    }
    for (const [name, text] of Object.entries({ ...files, ...manifests })) {
      mkdirSync(dirname(join(folder, name)), { recursive: true })
      writeFileSync(join(folder, name), text)
    }
    symlinkSync('../packages/linked', join(folder, 'node_modules/linked'))

    const version = new ProjectFiles(folder).versionOf(join(folder, 'job.ts'))
    assert.deepEqual(
      version.files.map((_, index) => version.nameOf(index)),
      [...Object.keys(files), 'absent.js', 'node_modules/absent/package.json'],
    )
    assert.equal(version.digest, 'vMD-CkEu3RP-TqKdGwZZU0iD6_Q')
  })
})
