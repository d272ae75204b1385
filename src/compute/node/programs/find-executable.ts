/** Finds an executable on this host as a shell would, and tells whether this host can run it. */
import { constants } from 'node:fs'
import { access, open, stat } from 'node:fs/promises'
import { availableParallelism, loadavg } from 'node:os'
import { delimiter, resolve } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import type { ExecutableOffer, ExecutableQuery } from '../../../platform/processes.ts'
import { ownNode } from '../../../os/own-node.ts'

const elfMagic = '\x7fELF'
const elfMachineOffset = 18
/** ELF machines that run the code of another one too: x86-64 that of i386, and AArch64 that of ARM. */
const olderMachines: Readonly<Record<number, number>> = { 62: 3, 183: 40 }

let ownHead: Buffer | undefined

/** Gives the path by which this process reaches a file of a program that has other mounts. */
type Reach = (path: string) => Promise<string>

export async function findExecutable(query: ExecutableQuery, reach?: Reach): Promise<ExecutableOffer> {
  return { ...(await search(query, reach)), arch: process.arch, cores: availableParallelism(), load: loadavg()[0] ?? 0 }
}

/** @param reached - the path by which this process reaches the folder. */
export async function obstacleOfFolder(path: string, reached = path): Promise<string | undefined> {
  try {
    if (!(await stat(reached)).isDirectory()) return `the working folder ${path} does not exist`
    await access(reached, constants.X_OK)
    return undefined
  } catch (error) {
    const isClosed = (error as NodeJS.ErrnoException).code === 'EACCES'
    return `the working folder ${path} ${isClosed ? "is closed to the host's account" : 'does not exist'}`
  }
}

async function search(
  { file, workingFolder, isPinned, searchPath = process.env['PATH'] ?? '' }: ExecutableQuery,
  reach: Reach = (path) => Promise.resolve(path),
): Promise<Pick<ExecutableOffer, 'url' | 'obstacle'>> {
  if (process.platform === 'win32') return { obstacle: 'executables are not supported on Windows' }
  const lack = await obstacleOfFolder(workingFolder, await reach(workingFolder))
  if (lack !== undefined) return { obstacle: lack }
  if (isPinned === true) return { url: pathToFileURL(resolve(workingFolder, file)).href }
  const isPath = file.includes('/')
  let firstObstacle: string | undefined
  for (const folder of isPath ? ['.'] : searchPath.split(delimiter).filter((each) => each !== '')) {
    const path = resolve(workingFolder, folder, file)
    const reached = await reach(path)
    const found = await stat(reached).catch(() => undefined)
    if (found === undefined) continue
    const obstacle = found.isFile() ? await obstacleOf(reached) : 'is not a file'
    if (obstacle === undefined) return { url: pathToFileURL(path).href }
    firstObstacle ??= `${path} ${obstacle}`
  }
  return {
    obstacle: firstObstacle ?? (isPath ? `${resolve(workingFolder, file)} does not exist` : 'not found in PATH'),
  }
}

/** The format is checked because the C library hands every file that the kernel refuses to a shell. */
async function obstacleOf(path: string): Promise<string | undefined> {
  try {
    await access(path, constants.X_OK)
  } catch {
    return 'is not executable'
  }
  if (process.platform !== 'linux') return undefined
  ownHead ??= await headOf(ownNode())
  const head = await headOf(path)
  if (head === undefined || ownHead === undefined || head.toString('latin1').startsWith('#!')) return undefined
  if (!head.toString('latin1').startsWith(elfMagic))
    return 'is neither a Linux binary nor a script that begins with "#!"'
  const machine = head.readUInt16LE(elfMachineOffset)
  const own = ownHead.readUInt16LE(elfMachineOffset)
  return machine === own || machine === olderMachines[own] ? undefined : `was not built for ${process.arch}`
}

/** Undefined for a file that may be executed but not read. */
async function headOf(path: string): Promise<Buffer | undefined> {
  try {
    await using file = await open(path)
    return (await file.read(Buffer.alloc(elfMachineOffset + 2))).buffer
  } catch {
    return undefined
  }
}
