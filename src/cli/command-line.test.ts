/** Every command is listed and documented. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { commands } from './command-line.ts'

describe('a command', () => {
  it('is in the list of the command line', async () => {
    const folder = new URL('./commands/', import.meta.url)
    for (const file of readdirSync(folder).filter((name) => !name.endsWith('.test.ts'))) {
      const exported = (await import(new URL(file, folder).href)) as Record<string, unknown>
      for (const [name, value] of Object.entries(exported))
        assert.ok(
          commands.some((command) => command === value),
          `Add ${name} of ${file} to src/cli/command-line.ts.`,
        )
    }
  })

  it('is documented', () => {
    const text = readFileSync(new URL('../../docs/command-line.md', import.meta.url), 'utf8')
    for (const { name } of commands)
      assert.ok(new RegExp(`(cardumen |\`)${name}[ \`\n]`).test(text), `Describe "${name}" in docs/command-line.md.`)
  })
})
