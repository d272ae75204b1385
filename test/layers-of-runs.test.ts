/** `npm run verify` refuses an import that points upwards among the folders of runs. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { it } from 'node:test'
import { boundaryViolations } from '../scripts/boundaries.ts'
import { runsFolder } from '../scripts/layers.ts'
import { temporaryFolder } from './support/temporary-folder.ts'

it('a file of runs imports only from its own folder and from those below it', () => {
  using root = temporaryFolder()
  const imports = {
    'claim/down.ts': '../state/rows.ts',
    'state/beside.ts': './rows.ts',
    'state/up.ts': '../claim/server.ts',
    'end/top.ts': '../client.ts',
    'unlisted/down.ts': '../state/rows.ts',
  }
  for (const [file, target] of Object.entries(imports)) {
    const path = join(root.path, runsFolder, file)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, `import type { Thing } from '${target}'\n`)
  }
  const refused = boundaryViolations(root.path).filter((text) => text.startsWith(runsFolder))
  assert.deepEqual(refused.map((text) => text.slice(runsFolder.length, text.indexOf(':'))).toSorted(), [
    'end/top.ts',
    'state/up.ts',
    'unlisted/down.ts',
  ])
})
