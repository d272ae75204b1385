/** The scope of steps on a thread that has not loaded the package. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { join } from 'cardumen'
import { slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

it('a function that first loads the package when it is called has steps', slow, async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  const { keyOfStep } = system.import<typeof import('./fixtures/late-import.ts')>(
    new URL('./fixtures/late-import.ts', import.meta.url),
  )
  assert.equal(await (await keyOfStep.with({ key: 'a' }).start()).result(), 'a/late')
})
