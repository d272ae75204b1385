/** Every engine is tested against the interface, and members can use it. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { describe, it } from 'node:test'

function mentions(path: string, text: string): boolean {
  const file = new URL(`../../${path}`, import.meta.url)
  return existsSync(file) && readFileSync(file, 'utf8').includes(text)
}

const folders = readdirSync(import.meta.dirname, { withFileTypes: true }).filter((entry) => entry.isDirectory())

for (const { name } of folders.filter((folder) => folder.name !== 'fixtures')) {
  describe(`the engine ${name}`, () => {
    it('runs the conformance suite', () => {
      const path = `test/conformance/${name}.test.ts`
      assert.ok(mentions(path, 'engineConformance('), `Call engineConformance in ${path}.`)
    })

    it('can be opened by join', () => {
      const paths = ['src/system/node/joining/open-engine.ts', 'src/core/node/hosts/host-engine.ts']
      assert.ok(
        paths.some((path) => mentions(path, `/engines/${name}/`)),
        `Open the engine ${name} in ${paths.join(' or ')}.`,
      )
    })
  })
}
