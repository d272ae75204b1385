/**
 * Takes the input of a detached program or a sweep from this command's own.
 *
 * That input may also belong to a `while read` loop around the command. So a file is read without moving its position, and
 * what is read from an inherited pipe is put back. A pipe that is open only because `ssh` or a test runner has provided one
 * is no input. Where the whole input cannot be had without harm, the command refuses.
 */
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { closeSync, createReadStream, fstatSync, openSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import { isatty } from 'node:tty'
import { usageError } from '../../admin/errors.ts'
import { attempt } from '../../base/thrown.ts'
import type { Pieces } from '../../files/storage/interface.ts'
import { note } from '../shell/terminal.ts'
import { hasProducer, inputOwner, inputPosition } from './input-users.ts'

const pipeBytesMax = 64 * 1_048_576
const pipeWaitMs = 10_000
/** Bytes that are already in a pipe arrive within this time. */
const firstBytesMs = 20

/** Gives the bytes from an offset on, as often as it is called. */
export type Input = (offset: number) => Pieces

/** Why the reading of a pipe has stopped. An `idle` one is open and empty, and has no producer. */
type PipeEnd = 'ended' | 'idle' | 'late' | 'large'

interface Flags {
  readonly input?: string | undefined
  readonly lines?: string | undefined
}

/** Undefined if there is none. @throws CardumenError `option-invalid`. */
export async function offeredInput({ input, lines }: Flags): Promise<Input | undefined> {
  if (input !== undefined) return await namedInput(input, lines)
  const stats = attempt(() => fstatSync(0))
  if (stats === undefined || lines === '-' || isatty(0)) return undefined
  const list = lines === undefined ? undefined : attempt(() => statSync(lines))
  if (list?.ino === stats.ino && list.dev === stats.dev) return undefined
  if (stats.isFile()) return restOfFile(stats.size)
  if (stats.isFIFO() || stats.isSocket()) return await restOfPipe(stats.isFIFO())
  if (process.platform === 'linux' && stats.rdev !== statSync('/dev/null').rdev) throw refusal('is a device')
  return undefined
}

async function namedInput(path: string, lines: string | undefined): Promise<Input> {
  if (path === '-' && lines === '-') throw usageError('--input and --lines cannot both read the standard input.')
  const stats = path === '-' ? undefined : attempt(() => statSync(path))
  if (path !== '-' && stats?.isDirectory() !== false) throw usageError(`--input ${path} is not a file.`)
  if (stats?.isFile() === true) return (start) => createReadStream(path, { start })
  return inputOf(Buffer.concat(await (path === '-' ? process.stdin : createReadStream(path)).toArray()))
}

function restOfFile(sizeBytes: number): Input | undefined {
  const position = inputPosition()
  if (position === undefined && sizeBytes > 0) throw refusal('is a file, of which a loop may have read a part')
  // The files of /proc have the size 0.
  if (position === undefined || (position > 0 && position >= sizeBytes)) return undefined
  return (offset) => createReadStream('', { fd: 0, start: position + offset, autoClose: false })
}

async function restOfPipe(isFifo: boolean): Promise<Input | undefined> {
  const owner = inputOwner()
  if (owner === 'script') return undefined
  const { bytes, end } = await readPipe(isFifo && hasProducer())
  const isKept = owner === 'own' || bytes.length === 0 || attempt(() => putBack(bytes)) !== undefined
  if (end === 'late') throw refusal(`has not ended within ${pipeWaitMs / 1_000} seconds`)
  if (end === 'large') throw refusal(`is a pipe with more than ${pipeBytesMax / 1_048_576} MiB`)
  if (!isKept) throw refusal('is inherited, and cannot be shared with the commands that follow')
  if (end === 'idle' && isFifo)
    note('The standard input is open and empty, so the program gets none. To wait for it, add --input -.')
  return bytes.length === 0 ? undefined : inputOf(bytes)
}

async function readPipe(expectsBytes: boolean): Promise<{ readonly bytes: Buffer; readonly end: PipeEnd }> {
  const { stdin } = process
  const chunks: Buffer[] = []
  let sizeBytes = 0
  const ended = Promise.withResolvers<PipeEnd>()
  const timer = setTimeout(() => ended.resolve('late'), pipeWaitMs)
  stdin.on('data', (chunk: Buffer) => {
    chunks.push(chunk)
    sizeBytes += chunk.length
    if (sizeBytes > pipeBytesMax) ended.resolve('large')
  })
  stdin.once('end', () => ended.resolve('ended')).once('error', ended.reject)
  try {
    await Promise.race([ended.promise, delay(firstBytesMs).then(() => nextTurn())])
    if (sizeBytes === 0 && !expectsBytes) ended.resolve('idle')
    const end = await ended.promise
    return { bytes: Buffer.concat(chunks), end }
  } finally {
    clearTimeout(timer)
    stdin.destroy()
  }
}

/** A pipe holds little, so a `cat` refills it. That process ends when the bytes are read, or the last reader has gone. */
function putBack(bytes: Uint8Array): number | undefined {
  using cleanup = new DisposableStack()
  const pipe = cleanup.adopt(openSync('/proc/self/fd/0', 'w'), closeSync)
  const path = join(tmpdir(), `cardumen-input-${randomUUID()}`)
  cleanup.defer(() => rmSync(path, { force: true }))
  writeFileSync(path, bytes, { flag: 'wx', mode: 0o600 })
  const child = spawn('cat', { stdio: [cleanup.adopt(openSync(path, 'r'), closeSync), pipe, 'ignore'], cwd: '/' })
  child.on('error', () => undefined).unref()
  return child.pid
}

function inputOf(bytes: Uint8Array): Input {
  return (offset) => [bytes.subarray(offset)]
}

function refusal(problem: string): Error {
  return usageError(
    `The standard input ${problem}. Nothing was submitted.`,
    'To give all of it to the program, add --input -. If it is not meant for the program, add < /dev/null.',
  )
}
