/** The programs of the manual compile with the oldest TypeScript that it names, against the packed package. */
import assert from 'node:assert/strict'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { sourceFiles } from '../../scripts/source-files.ts'
import { root } from '../../scripts/tools.ts'
import { snippetsOf, writeSnippets } from '../documents/snippet-extraction.ts'
import { slow } from '../support/effort.ts'
import { installing } from '../support/installing.ts'
import { InstalledApp } from './fixtures/installed-app.ts'

const documents = sourceFiles(root, ['.'], ['.md']).filter(({ path }) =>
  /^(README\.md$|docs\/(?!contributing))/.test(path),
)

it('the manual names the version of the compiler that is tested', () => {
  const manifest = readFileSync(join(root, 'test/package/fixtures/oldest-compiler/package.json'), 'utf8')
  const tested = /"typescript": "(\d+\.\d+)\./.exec(manifest)?.[1]
  const named = documents.flatMap(({ path, text }) =>
    Array.from(text.matchAll(/TypeScript ([\d.]+) or later/g), ([, version]) => [path, version]),
  )
  assert.deepEqual(new Set(named.map(([, version]) => version)), new Set([tested]))
  assert.ok(named.some(([path]) => path === 'README.md'))
})

it('the oldest compiler accepts the programs of the manual and the declarations, and refuses wrong names', {
  ...slow,
  ...installing,
}, async (test) => {
  const app = await InstalledApp.install(test, 'oldest-compiler', 'test/package/fixtures')
  if (app === undefined) return
  const snippets = documents.flatMap(({ path, text }) => snippetsOf(path, text))
  writeSnippets(join(app.folder, 'manual'), root, snippets)
  const compilerOptions = {
    ...{ target: 'es2024', lib: ['esnext'], module: 'nodenext', types: ['node'], moduleDetection: 'force' },
    ...{ strict: true, noEmit: true, allowImportingTsExtensions: true, skipLibCheck: false },
  }
  copyFileSync(join(root, 'test/work/checked.types.test.ts'), join(app.folder, 'checked.types.test.ts'))
  const files = [
    'declarations.types.test.ts',
    'checked.types.test.ts',
    'valibot.ts',
    ...snippets.map(({ path }) => join('manual', path)),
  ]
  writeFileSync(join(app.folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }))
  assert.equal(await app.run('node node_modules/typescript/bin/tsc --pretty false'), '')
  assert.equal(await app.run('node valibot.ts'), '2027 input-refused 0.id\n')
})
