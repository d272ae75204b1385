/** A program that cannot start fails its own call, and does not end the member. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { it } from 'node:test'
import { childProcesses } from './child-processes.ts'

it('a program whose working folder does not exist is refused, without an unhandled rejection', async () => {
  const spec = { module: import.meta.url, args: [], env: {}, workingFolder: join(import.meta.dirname, 'absent') }
  const unexpected = (): void => assert.fail('a program that did not start has no events')
  const starting = childProcesses.start(spec, { onOutput: unexpected, onInputDrain: unexpected, onExit: unexpected })
  await assert.rejects(starting, { code: 'process-failed', message: /its working folder .*absent does not exist/ })
})
