/**
 * Prints for the service thread: in order, and without ever blocking it.
 *
 * Standard error may be a pipe that is not being read. Writing to it can block, so the write is left to Node's thread
 * pool.
 */
import { write } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'

const standardError = 2
/** Texts that may be queued or in progress at once; further ones are dropped. */
const textsMax = 1_024
/** Delay before the next attempt to write to a full, non-blocking pipe. */
const retryMs = 5

let texts = 0
let last = Promise.resolve()

/** Resolves when the text has been written, or cannot be. */
export function printError(text: string): Promise<void> {
  if (texts >= textsMax) return last
  texts++
  last = last.then(() => writeAll(Buffer.from(text))).finally(() => texts--)
  return last
}

async function writeAll(bytes: Buffer): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    const outcome = await writeSome(bytes.subarray(written))
    if (typeof outcome === 'number') written += outcome
    else if (outcome.code === 'EAGAIN') await delay(retryMs)
    // The stream is closed, so there is nowhere to report this.
    else return
  }
}

function writeSome(bytes: Buffer): Promise<number | NodeJS.ErrnoException> {
  return new Promise((resolve) => write(standardError, bytes, (error, written) => resolve(error ?? written)))
}
