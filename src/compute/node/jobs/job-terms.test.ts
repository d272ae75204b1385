/** What a thread reports about its code. `test/compute/other-hosts.test.ts` has the cases with whole members. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { termsText } from '../../../platform/project.ts'
import { termsReader } from './job-terms.ts'
import { LoadedCode } from '../../../os/workers/loaded-code.ts'
import { ProjectFiles } from './project-files.ts'

it('a map from another host hears of a computed import with every result, since it may ignore one', async () => {
  using folder = temporaryFolder()
  const module = join(folder.path, 'job.mjs')
  writeFileSync(module, `await import('./plug' + 'in.mjs')`)
  writeFileSync(join(folder.path, 'plugin.mjs'), '')
  const project = new ProjectFiles(folder.path, 'b')
  const termsOf = termsReader(project, new LoadedCode())
  await import(module)
  const reportsFor = (host: string): string[][] => {
    const terms = termsOf(module, termsText('map', { host, digest: project.versionOf(module).digest }))
    return [terms.afterCall(), terms.afterCall()].map((found) => Object.keys(found?.computed ?? {}))
  }
  assert.deepEqual(reportsFor('a'), [['plugin.mjs'], ['plugin.mjs']])
  assert.deepEqual(reportsFor('b'), [['plugin.mjs'], []])
})
