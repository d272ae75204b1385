/** The settings that an upgrade keeps. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { keptImports } from './service-settings.ts'

it("an upgrade from another release's folder takes its imports from there", () => {
  const cases = [
    ['r/1/dist/a.js', 'r/1/setup.js', 'r/2/dist/a.js', 'r/2/setup.js'],
    ['r/1/a.js', 'r/1/node_modules/tsx/index.js', 'r/2/b.js', 'r/2/node_modules/tsx/index.js'],
    ['r/1/a.js', 'r/10/setup.js', 'r/2/a.js', 'r/10/setup.js'],
    ['app/a.js', 'app/setup.js', 'app/b.js', 'app/setup.js'],
    ['app/a.js', 'app/setup.js', 'app/src/a.js', 'app/setup.js'],
    ['app/src/a.js', 'app/src/setup.js', 'app/a.js', 'app/src/setup.js'],
  ]
  for (const [from, kept, to, expected] of cases) {
    const before = { module: `file:///${from}`, launch: { imports: [`file:///${kept}`] } }
    assert.deepEqual(keptImports(before, `file:///${to}`), [`file:///${expected}`])
  }
})
