/** Notices that a script uses MPI, which its command line does not show. It may miss a very short program. */
import { readFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import type { RemoteProgram } from '../../../client.ts'

const firstPauseMs = 25
const pauseMsMax = 10_000
const pauseGrowth = 1.1

/** Matches the libraries of Open MPI's programs and launchers. MPICH's `libmpi` has the version 12. */
export const openMpiLibrary = /lib(?:open-(?:pal|rte)\.so|prrte\.so|mpi(?:_mpifh)?\.so\.[24]0)/
export const openMpiText =
  'This program uses Open MPI, which cannot span the hosts of a gang. Build it with MPICH, or run mpiexec on one host with --cores instead of --gang'

type Library = 'mpich' | 'open-mpi'

/** Resolves once one of the program's processes has loaded MPI, or to undefined after its end. */
export async function loadedMpi(program: RemoteProgram): Promise<Library | undefined> {
  const ending = new AbortController()
  const end = (): void => ending.abort()
  program.ended.then(end, end)
  const pid = (await program.info().catch(() => undefined))?.pid
  if (pid === undefined) return undefined
  for (let pauseMs = firstPauseMs; !ending.signal.aborted; pauseMs = Math.min(pauseMsMax, pauseMs * pauseGrowth)) {
    const library = await libraryOf(pid)
    if (library !== undefined) return library
    await delay(pauseMs, undefined, { ref: false })
  }
  return undefined
}

/** Reading the map of a process may block while it waits for a page of a mount, so this is asynchronous. */
async function libraryOf(pid: number): Promise<Library | undefined> {
  const read = (name: string): Promise<string> => readFile(`/proc/${pid}/${name}`, 'latin1').catch(() => '')
  const maps = await read('maps')
  if (openMpiLibrary.test(maps)) return 'open-mpi'
  if (/\/libmpi(?:ch|_abi)?\.so/.test(maps)) return 'mpich'
  for (const child of (await read(`task/${pid}/children`)).match(/\d+/g) ?? []) {
    const library = await libraryOf(Number(child))
    if (library !== undefined) return library
  }
  return undefined
}
