/** The streams of a child process, as the table of programs drives them. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { stat } from 'node:fs/promises'
import { it } from 'node:test'
import { setImmediate as eventLoopTurn } from 'node:timers/promises'
import { type ChildStreams, hostedChild } from './hosted-child.ts'

it('an output that was paused when its child ended is read to its end', { timeout: 60_000 }, async () => {
  const ended = Promise.withResolvers<unknown>()
  let readBytes = 0
  // The first part fills the buffer of the paused stream, so the second stays in the pipe.
  const shell: ChildProcess = spawn('/bin/sh', ['-c', 'head -c 65536 /dev/zero; head -c 30000 /dev/zero'])
  const streams = { stdin: shell.stdin, stdout: shell.stdout, stderr: shell.stderr } as ChildStreams
  // Otherwise Node resumes them when the child exits.
  shell.stdio.fill(null)
  const exited = once(shell, 'exit').then(() => ({ code: 0, signal: undefined }))
  const child = hostedChild(streams, exited, {
    onOutput: (_, chunk) => void (readBytes += chunk.length),
    onInputDrain: () => undefined,
    onExit: ended.resolve,
  })
  child.pauseOutput()
  await exited
  await eventLoopTurn()
  // Resumes while the event loop handles I/O, as a message of the reader does.
  await stat('/')
  child.resumeOutput()
  await ended.promise
  assert.equal(readBytes, 95_536)
})
