/** Every operation of the directory's contract reaches users. The compiler checks that it has a handler. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { Directory } from './client.ts'
import { DirectoryService } from './interface.ts'

/** Operations whose name on the wire differs from their method's. */
const renamed: Readonly<Record<string, string>> = { getmasks: 'getMasks', setlookup: 'lookupMany' }
const methods = Object.keys(DirectoryService.operations).map((name) => renamed[name] ?? name)

describe('an operation of the directory', () => {
  it('is a method of Directory', () => {
    for (const name of methods)
      assert.ok(name in Directory.prototype, `Add ${name} to src/core/naming/directory/client.ts.`)
  })

  it('is documented', () => {
    const text = readFileSync(new URL('../../../../docs/guides/naming/directory.md', import.meta.url), 'utf8')
    for (const name of methods)
      assert.ok(new RegExp(`[.\`]${name}[(\`]`).test(text), `Describe ${name} in docs/guides/naming/directory.md.`)
  })
})
