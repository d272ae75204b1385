/** An executable as the table of programs drives it. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { it } from 'node:test'
import { setImmediate as eventLoopTurn } from 'node:timers/promises'
import { startExecutable } from './start.ts'

it('an output that was paused when its executable ended is read to its end', { timeout: 60_000 }, async () => {
  const ended = Promise.withResolvers<unknown>()
  let readBytes = 0
  // The first part fills the buffer of the paused stream, so the second stays in the pipe.
  const script = 'read go; head -c 65536 /dev/zero; head -c 30000 /dev/zero'
  const child = await startExecutable(
    { module: 'file:///bin/sh', args: ['-c', script], env: {} },
    { priority: 'normal' },
    { onOutput: (_, chunk) => void (readBytes += chunk.length), onInputDrain: () => undefined, onExit: ended.resolve },
  )
  child.pauseOutput()
  child.endInput()
  while (existsSync(`/proc/${child.pid}`)) await eventLoopTurn()
  await eventLoopTurn()
  // Resumes while the event loop handles I/O, as a message of the reader does.
  await stat('/')
  child.resumeOutput()
  await ended.promise
  assert.equal(readBytes, 95_536)
})
