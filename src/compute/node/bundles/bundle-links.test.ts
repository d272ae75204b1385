/** The links that a bundle gets on Windows lead to the same modules as symbolic ones. */
import assert from 'node:assert/strict'
import { lstatSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { windowsLinks } from './bundle-links.ts'

const files = {
  'a.mjs': 'export default { from: import.meta.url }',
  'b.cjs': 'module.exports = { from: __filename }',
}

for (const [name, text] of Object.entries(files))
  it(`a link to ${name} gives the module itself, not a second instance`, async () => {
    using folder = temporaryFolder()
    const [path, target] = [join(folder.path, name), join(folder.path, '100% real', name)]
    mkdirSync(join(target, '..'))
    writeFileSync(target, text)
    await windowsLinks.within(path, target, target)
    const load = async (file: string): Promise<unknown> =>
      ((await import(pathToFileURL(file).href)) as { readonly default: unknown }).default
    assert.ok(lstatSync(path).isFile())
    assert.equal(await load(path), await load(target))
  })
