/**
 * A thread's standard output and error, written directly to the file descriptors.
 *
 * Node sends a worker's output to the thread that started it, whose event loop prints it later. If that thread is busy
 * or blocked, the output is delayed; if it exits, the output is lost. Threads of this library write immediately, so the
 * lines of the whole process appear in the order in which they were written, including those of the main thread, whose
 * output is synchronous too.
 */
import { writeSync } from 'node:fs'
import { Writable } from 'node:stream'

const standardOutput = 1
const standardError = 2
/** Delay before the next attempt to write to a full pipe. */
const retryMs = 1

/** Called while a thread starts up, before anything is printed. */
export function useDirectOutput(): void {
  replace('stdout', standardOutput)
  replace('stderr', standardError)
}

function replace(name: 'stdout' | 'stderr', descriptor: number): void {
  let stream: Writable | undefined
  // Created on first use, since most threads print nothing.
  Object.defineProperty(process, name, {
    configurable: true,
    enumerable: true,
    get: () => (stream ??= directStream(descriptor)),
  })
}

function directStream(descriptor: number): Writable {
  const stream = new Writable({
    decodeStrings: true,
    write(chunk: Buffer, _encoding, onWritten) {
      try {
        writeAll(descriptor, chunk)
      } catch (error) {
        // As on the main thread, an error without a listener ends the thread. Otherwise it would keep printing to a
        // closed pipe.
        process.nextTick(() => stream.emit('error', error))
      }
      onWritten()
    },
  })
  // As on the main thread, the stream cannot be closed.
  stream.destroy = () => stream
  return Object.assign(stream, { fd: descriptor })
}

function writeAll(descriptor: number, bytes: Buffer): void {
  for (let written = 0; written < bytes.length;) {
    try {
      written += writeSync(descriptor, bytes, written)
    } catch (error) {
      if (!isFull(error)) throw error
      rest()
    }
  }
}

/**
 * Whether the error says that a pipe is full: its reader is slow, and the main thread has made the pipe non-blocking.
 */
function isFull(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'EAGAIN'
}

const neverNotified = new Int32Array(new SharedArrayBuffer(4))

function rest(): void {
  Atomics.wait(neverNotified, 0, 0, retryMs)
}
