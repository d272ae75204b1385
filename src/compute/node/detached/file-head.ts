/** Reads the beginning of a program's file on its submitter's side, to see what kind of program it is. */
import { open, stat } from 'node:fs/promises'
import { posix, resolve } from 'node:path'
import type { ExecOptions } from '../../client.ts'
import type { System } from '../../../system/system.ts'

/** An executable names its libraries near its beginning. */
const headBytes = 1_048_576

/** The bytes as Latin-1. Empty if the file cannot be read here: it may exist only on the hosts. */
export async function headOf(system: System, file: string, options: ExecOptions): Promise<string> {
  const head = await read(system, file, options).catch(() => undefined)
  return head === undefined ? '' : Buffer.from(head).toString('latin1')
}

async function read(system: System, file: string, options: ExecOptions): Promise<Uint8Array | undefined> {
  const { systemFolder, workingFolder = '.' } = options
  if (systemFolder !== undefined && !file.startsWith('/'))
    return await system.files.read(posix.join(systemFolder, file), { sizeBytes: headBytes })
  const path = resolve(workingFolder, file)
  // Reading a pipe would wait, and take the program's data.
  if (!(await stat(path)).isFile()) return undefined
  await using handle = await open(path)
  const { buffer, bytesRead } = await handle.read(Buffer.alloc(headBytes), { position: 0 })
  return buffer.subarray(0, bytesRead)
}
