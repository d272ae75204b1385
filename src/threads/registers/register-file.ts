/**
 * Registers for processes: 8-byte numbers in an in-memory file, each read and written with one positioned call.
 *
 * Plain Node cannot share memory between processes; the pages of a file on tmpfs come closest, at 1 to 2 µs per access.
 * There is no compare-and-set, and no guarantee that a read overlapping a write is not torn; the bakery needs neither.
 * The kernel locks the file for each write, which ensures that a write is complete before the same process's next read.
 * The whole file is written when it is created, so that later writes cannot run out of memory. A value that is not a
 * whole number, because a write was torn or other code wrote to the file, counts as 0.
 * The thread that creates the file owns it: `close()` removes it, and so does the end of the thread. After
 * `terminate()` or a SIGKILL the file remains.
 */
import { randomUUID } from 'node:crypto'
import { accessSync, closeSync, constants, fstatSync, openSync, readSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionNames } from '../../base/option-checks.ts'
import { pack, type Packed, type Shareable, type Unpack } from '../sending/shareable.ts'
import { assertRegister, type Registers } from './shared-registers.ts'

/** The options of a new `RegisterFile`. */
export interface RegisterFileOptions {
  /** Number of registers, each initially 0; at most `registersMax`. */
  readonly registers: number
  /** Folder for the file. Default: `/dev/shm` if it exists, otherwise the folder for temporary files. */
  readonly folder?: string
}

interface RegisterFileState {
  readonly path: string
}

const registersMax = 1_048_576
const registerBytes = 8
const memoryFolder = '/dev/shm'

/** Files that this thread created and has not closed. */
const made = new Set<RegisterFile>()

/** Registers in a file, which processes share. */
export class RegisterFile implements Registers, Shareable {
  readonly path: string
  readonly count: number
  readonly valueMax = Number.MAX_SAFE_INTEGER
  readonly #number = new Float64Array(1)
  readonly #bytes = new Uint8Array(this.#number.buffer)
  readonly #isOwner: boolean
  #handle: number | undefined

  /**
   * Creates a new file, or opens the one at `path`.
   * @throws CardumenError `option-invalid`, `state-unwritable` (no such file, no permission), `disk-full`
   */
  constructor(source: RegisterFileOptions | RegisterFileState) {
    if (!('path' in source)) checkOptionNames('RegisterFile', source, ['registers', 'folder'])
    this.#isOwner = 'registers' in source
    this.path = 'registers' in source ? newPath(source) : source.path
    this.#handle = 'registers' in source ? make(this.path, source.registers) : open(this.path)
    if (this.#isOwner) {
      if (made.size === 0) process.once('exit', closeAll)
      made.add(this)
    }
    this.count = Math.floor(fstatSync(this.#handle).size / registerBytes)
  }

  /** Reads a register. @throws CardumenError `out-of-bounds`, `closed`, `memory-too-small` if the file was truncated */
  read(register: number): number {
    assertRegister(this, register)
    const read = readSync(this.#opened(), this.#bytes, 0, registerBytes, register * registerBytes)
    if (read !== registerBytes) {
      throw new CardumenError(
        'memory-too-small',
        `The file ${this.path} was truncated: register ${register} is missing.`,
      )
    }
    const [value = 0] = this.#number
    return Number.isSafeInteger(value) && value >= 0 ? value : 0
  }

  /** Writes a whole number from 0 to `valueMax`. @throws CardumenError `out-of-bounds`, `closed`, `option-invalid` */
  write(register: number, value: number): void {
    assertRegister(this, register)
    checkCount('The value of a register', value, 0, this.valueMax)
    this.#number[0] = value
    writeSync(this.#opened(), this.#bytes, 0, registerBytes, register * registerBytes)
  }

  /**
   * Closes the file. Its owner also removes it: processes that have it open can keep using it, but no others can open
   * it.
   */
  close(): void {
    if (this.#handle === undefined) return
    closeSync(this.#handle)
    this.#handle = undefined
    if (!this.#isOwner) return
    rmSync(this.path, { force: true })
    made.delete(this)
    if (made.size === 0) process.removeListener('exit', closeAll)
  }

  [Symbol.dispose](): void {
    this.close()
  }

  [pack](): Packed {
    return { kind: 'registerFile', state: { path: this.path } satisfies RegisterFileState }
  }

  #opened(): number {
    if (this.#handle !== undefined) return this.#handle
    throw new CardumenError('closed', `The register file ${this.path} is closed.`)
  }
}

export const unpackRegisterFile: Unpack = (state: RegisterFileState) => new RegisterFile(state)

function closeAll(): void {
  for (const file of made) file.close()
}

function open(path: string): number {
  try {
    return openSync(path, 'r+')
  } catch (cause) {
    throw unusable(path, cause)
  }
}

/** Creates the file, and removes it again if there is no room for all registers. */
function make(path: string, registers: number): number {
  let handle: number | undefined
  try {
    handle = openSync(path, 'wx+', 0o600)
    const zeros = new Uint8Array(registers * registerBytes)
    for (let written = 0; written < zeros.length;) written += writeSync(handle, zeros, written)
    return handle
  } catch (cause) {
    if (handle !== undefined) {
      closeSync(handle)
      rmSync(path, { force: true })
    }
    throw unusable(path, cause)
  }
}

function unusable(path: string, cause: unknown): CardumenError {
  const { code, message } = cause as NodeJS.ErrnoException
  if (code === 'ENOSPC')
    return new CardumenError('disk-full', `The disk has no room for the register file ${path}.`, { cause })
  return new CardumenError('state-unwritable', `${path} cannot be used as a register file: ${message}`, { cause })
}

function newPath({ registers, folder = usualFolder() }: RegisterFileOptions): string {
  checkCount('The number of registers', registers, 1, registersMax)
  return join(folder, `cardumen-registers-${process.pid}-${randomUUID()}`)
}

function usualFolder(): string {
  try {
    accessSync(memoryFolder, constants.W_OK)
    return memoryFolder
  } catch {
    return tmpdir()
  }
}
