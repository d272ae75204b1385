/** The files of `container-marks.ts`. A file's name says who owns it, and only its owner writes to it. */
import { randomBytes } from 'node:crypto'
import {
  closeSync,
  existsSync,
  lchownSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  statSync,
  unlinkSync,
  writeSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { attempt } from '../../base/thrown.ts'
import { ownIdentity, type ProcessIdentity } from '../../os/process-life.ts'
import { tryLockHandle } from './handle-lock.ts'

/** The numbers in a file, by index. A lock has two: when it was taken, or 0, and the inode of its state file. */
export const field = { isLocked: 0, dueMs: 1, connections: 2, write: 3, checkpoint: 5, closing: 7 } as const
const fieldCount = 9

export interface MarkOwner {
  readonly path: string
  readonly platform: string
  /** Empty if unknown. */
  readonly bootId: string
  readonly container: string
  readonly processName: string
}

export function processNameOf({ pidNamespace, pid, startTime }: ProcessIdentity): string {
  return `${pidNamespace.replaceAll(/\D/g, '')}-${pid}-${startTime}`
}

/** Undefined if the file is gone, or still empty. */
export function readMarks({ path }: MarkOwner): Float64Array | undefined {
  const handle = attempt(() => openSync(path, 'r'))
  if (handle === undefined) return undefined
  const marks = new Float64Array(fieldCount)
  const sizeBytes = attempt(() => readSync(handle, marks))
  closeSync(handle)
  return sizeBytes === marks.byteLength ? marks : undefined
}

/** This thread's file. No method throws. */
export class MarkFile {
  readonly owner: MarkOwner
  readonly #folder: string
  readonly #name: string
  readonly #containerPrefix: string
  readonly #marks = new Float64Array(fieldCount)
  #handle: number | undefined

  constructor(stateFolder: string, container: string) {
    const own = ownIdentity()
    this.#folder = join(stateFolder, 'state.marks')
    this.#containerPrefix = `${process.platform}_${own.bootId}_${container}_`
    this.#name = `${this.#containerPrefix}${processNameOf(own)}_${randomBytes(4).toString('hex')}`
    this.owner = this.#ownerOf(this.#name)
  }

  get isLocked(): boolean {
    return this.#marks[field.isLocked] === 1
  }

  write(index: number, ...values: readonly number[]): void {
    this.#marks.set(values, index)
    const handle = this.#handle
    if (handle !== undefined) attempt(() => writeSync(handle, this.#marks, 0, this.#marks.byteLength, 0))
  }

  /** The owners of the files that belong to other threads, or only to other containers. */
  others(kind: 'threads' | 'containers'): readonly MarkOwner[] {
    const own = kind === 'threads' ? this.#name : this.#containerPrefix
    const names = attempt(() => readdirSync(this.#folder)) ?? []
    return names
      .filter((name) => !name.startsWith(own) && name.split('_').length === 5)
      .map((name) => this.#ownerOf(name))
  }

  createIfAbsent(): void {
    if (attempt(() => existsSync(this.owner.path)) !== false) return
    this.remove()
    attempt(() => {
      mkdirSync(this.#folder, { mode: 0o700 })
      // A container that runs as root must not shut out the user who owns the state.
      const { uid, gid } = statSync(dirname(this.#folder))
      if (process.geteuid?.() === 0) lchownSync(this.#folder, uid, gid)
    })
    this.#handle = attempt(() => openSync(this.owner.path, 'wx', 0o644))
    this.write(field.isLocked, Number(this.#handle !== undefined && tryLockHandle(this.#handle, 'exclusive')))
  }

  remove(): void {
    const handle = this.#handle
    if (handle === undefined) return
    this.#handle = undefined
    attempt(() => unlinkSync(this.owner.path))
    attempt(() => closeSync(handle))
  }

  #ownerOf(name: string): MarkOwner {
    const [platform = '', bootId = '', container = '', processName = ''] = name.split('_')
    return { path: join(this.#folder, name), platform, bootId, container, processName }
  }
}
