/** Computed imports and named files, and text that only looks like them. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { computedImportIn, urlsIn } from './source-scan.ts'

it('finds a computed import, and quotes it', () => {
  for (const [before, call] of [
    ['', `import('./a' + b)`],
    ['', 'import(`./${name}.ts`)'],
    ['', 'import (name)'],
    [`// it's here\nconst url = 'http://a'; `, 'require(name)'],
    ['const found = isLazy ? ', 'import(name) : known'],
    ['log(`is ${await ', 'import(name)}`)'],
    ['', 'import(new URL(name, import.meta.url).href)'],
  ])
    assert.equal(computedImportIn(`${before}${call}\nrun()`), call)
  assert.equal(computedImportIn('import(\nname\n)'), 'import(')
})

it('does not take literal names, methods, strings or comments for computed imports', () => {
  for (const text of [
    `import(\n'./a.json', { with: { type: 'json' } })`,
    `import(/* lazy */ './a.ts')`,
    'import(`./a.ts`)',
    `import(new URL('./a.ts', import.meta.url).href)`,
    'system.import(url)',
    'class Orders { async import(file: string): Promise<void> {} }',
    'const roles = { require(role) { check(role) } }',
    'throw new Error("cannot import(name)")',
    'log(`${count} rows to import (of ${all})`)',
    'run() // not import(name)',
    '/** import(name) */',
  ])
    assert.equal(computedImportIn(text), undefined, text)
})

it('finds the files that relative URLs name, but not folders or absolute URLs', () => {
  const names = ['../a.txt', 'b%20c.txt', 'd.ts?v=1', './', '..', 'public/', '/etc/hosts', 'https://example.com/a']
  const source = names.map((name) => `new URL('${name}', import.meta.url)`).join('\n')
  assert.deepEqual(urlsIn(source), ['./../a.txt', './b c.txt', './d.ts'])
})
