/** Gives contenders that run at the same time their own cores, so that one which falls behind cannot starve another. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { coreToPin } from './machine.ts'

/** Two equal halves of the cores that this process may use. None if there is only one, or nothing can be pinned. */
export function halvesOfCores(): number[][] {
  if (coreToPin() === undefined) return []
  const list = /^Cpus_allowed_list:\s*(.+)/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1] ?? ''
  const cores = list.split(',').flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, index) => first + index)
  })
  const half = Math.floor(cores.length / 2)
  return half === 0 ? [] : [cores.slice(0, half), cores.slice(-half)]
}

/** Pins a process and its children. Later children inherit the cores. */
export function pinWithChildren(pid: number, cores: readonly number[]): void {
  const pin = (id: string): unknown => spawnSync('taskset', ['--all-tasks', '--cpu-list', '--pid', cores.join(), id])
  pin(String(pid))
  for (const child of readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []) pin(child)
}
