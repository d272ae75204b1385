/** An executable as the table of programs drives it. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { startExecutable } from './start-executable.ts'

it('an executable with a paused output reports its end, after all of that output', { timeout: 60_000 }, async () => {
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
  await ended.promise
  assert.equal(readBytes, 95_536)
})

it('a child that has left the tree cannot write on without limit', { timeout: 60_000 }, async () => {
  const ended = Promise.withResolvers<unknown>()
  let readBytes = 0
  const child = await startExecutable(
    {
      module: 'file:///bin/sh',
      args: ['-c', 'CARDUMEN_PROCESS_TREES= setsid head -c 100000000 /dev/zero & read go'],
      env: {},
    },
    { priority: 'normal' },
    {
      onOutput(_, chunk) {
        readBytes += chunk.length
        child.pauseOutput()
        child.endInput()
      },
      onInputDrain: () => undefined,
      onExit: ended.resolve,
    },
  )
  await ended.promise
  assert.ok(readBytes < 8 * 1_048_576, `${readBytes} bytes were read`)
})

it('each of many executables in a row has real pipes of its own', { timeout: 60_000 }, async () => {
  for (let number = 0; number < 20; number++) {
    const ended = Promise.withResolvers<unknown>()
    const chunks: Uint8Array[] = []
    const child = await startExecutable(
      { module: 'file:///bin/cat', args: ['/dev/stdin'], env: {} },
      { priority: 'normal' },
      { onOutput: (_, chunk) => void chunks.push(chunk), onInputDrain: () => undefined, onExit: ended.resolve },
    )
    child.writeInput(Uint8Array.of(number))
    child.endInput()
    await ended.promise
    assert.deepEqual(chunks, [Uint8Array.of(number)])
  }
})
