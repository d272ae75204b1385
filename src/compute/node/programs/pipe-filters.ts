/**
 * A *filter* is a process that reads its standard input from a pipe, such as the `tee` of `exec > >(tee log)`. A shell
 * exits without waiting for it, while the end of the program's result may still be in that pipe.
 */
import { readlinkSync } from 'node:fs'
import process from 'node:process'
import { attempt } from '../../../base/thrown.ts'

/** A named pipe counts only with this suffix, since a look at its kind could wait for a mount. */
export const filterPipeSuffix = '.cardumen-pipe'

interface Descendant {
  readonly pid: number
  readonly parentPid: number
}

/**
 * Kills all but the filters and their descendants, so that their input ends. Without filters it only returns false.
 * @param inputInode - identifies the program's own input, which any child may have inherited.
 */
export function drainFilters(processes: readonly Descendant[], inputInode: number | undefined): boolean {
  const spared = new Set(processes.map(({ pid }) => pid).filter((pid) => isFilter(pid, inputInode)))
  for (const parent of spared) for (const { pid, parentPid } of processes) if (parentPid === parent) spared.add(pid)
  if (spared.size === 0) return false
  for (const { pid } of processes) if (!spared.has(pid)) attempt(() => process.kill(pid, 'SIGKILL'))
  return true
}

function isFilter(pid: number, inputInode: number | undefined): boolean {
  const input = attempt(() => readlinkSync(`/proc/${pid}/fd/0`)) ?? ''
  return input.endsWith(filterPipeSuffix) || (input.startsWith('pipe:') && input !== `pipe:[${inputInode}]`)
}
