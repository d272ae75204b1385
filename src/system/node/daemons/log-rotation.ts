/**
 * Bounds the log file of a daemon or an agent. The file is their standard output, which Node cannot reopen. So it is copied
 * and emptied in place, and a line that another process appends between the two is lost.
 */
import { closeSync, openSync, readSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { attempt } from '../../../base/thrown.ts'

const runningLogBytesMax = 4 * 1_048_576
/** The copy blocks the process, so a flood keeps only its end. */
const oldLogBytesMax = 16 * 1_048_576
const checkMs = 10_000

export function logPathOf(stateFolder: string, name: string): string {
  return join(stateFolder, 'logs', `${name}.log`)
}

/** Moves the text of a longer log to `PATH.old`. If that cannot be written, as on a full disk, the log stays. */
export function rotateLog(path: string, bytesMax: number): void {
  attempt(() => {
    const { size } = statSync(path)
    if (size <= bytesMax) return
    const kept = Buffer.alloc(Math.min(size, oldLogBytesMax))
    const file = openSync(path, 'r')
    try {
      writeFileSync(`${path}.old`, kept.subarray(0, readSync(file, kept, { position: size - kept.length })), {
        mode: 0o600,
      })
    } finally {
      closeSync(file)
    }
    truncateSync(path)
  })
}

/** Rotates the log for as long as this process lives. */
export function keepLogShort(stateFolder: string, name: string): void {
  setInterval(() => rotateLog(logPathOf(stateFolder, name), runningLogBytesMax), checkMs).unref()
}
