/**
 * Reads the output of a child process until the child has ended.
 *
 * Waiting for the end of the pipes could take too long: background processes of the child may hold them open. Those keep
 * the pipes, but everything that they write after the child has ended is dropped.
 */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { setImmediate as eventLoopTurn } from 'node:timers/promises'

/** Call it before the child can end. Resolves when it has, and its whole output has been passed to the listeners. */
export async function outputsRead(outputs: readonly Socket[], exited: Promise<unknown>): Promise<void> {
  const closed = Promise.all(outputs.map((output) => once(output, 'close')))
  closed.catch(() => undefined)
  let chunks = 0
  for (const output of outputs) output.on('data', () => chunks++)
  await exited
  await Promise.race([closed, drained(outputs, () => chunks)])
  for (const output of outputs) output.removeAllListeners('data').resume().unref()
}

/** Everything that an ended child wrote is in the pipes. It has been read once a whole turn brings no more data. */
async function drained(outputs: readonly Socket[], chunksRead: () => number): Promise<void> {
  const isHeld = (output: Socket): boolean => output.isPaused() && !output.destroyed
  for (let chunksBefore = -1; chunksBefore !== chunksRead() || outputs.some(isHeld);) {
    for (const output of outputs) if (isHeld(output)) await once(output, 'resume')
    chunksBefore = chunksRead()
    // The first wait may only finish the current turn, in which a pipe that was just resumed is no longer polled.
    await eventLoopTurn()
    await eventLoopTurn()
  }
}
