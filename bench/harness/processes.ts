/**
 * What processes cost, as Linux counts it: resident memory, and CPU time of all their threads.
 *
 * Other systems report it differently; `canObserve` says whether these figures are available here.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import type { Readable } from 'node:stream'

const TICK_MS = 10

export const canObserve: boolean = process.platform === 'linux'

export function residentMb(pid: number): number {
  return statusMb(pid, 'VmRSS')
}

/** The most that was resident since the process started. */
export function peakResidentMb(pid: number): number {
  return statusMb(pid, 'VmHWM')
}

function statusMb(pid: number, field: string): number {
  const kib = new RegExp(`^${field}:\\s+(\\d+) kB`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]
  if (kib === undefined) throw new Error(`process ${pid} reports no resident size`)
  return (Number(kib) * 1024) / 1e6
}

/** Bytes that a process has written so far, to sockets, pipes and files alike. */
export function writtenBytes(pid: number): number {
  const bytes = /^wchar: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]
  if (bytes === undefined) throw new Error(`process ${pid} reports no written bytes`)
  return Number(bytes)
}

/** Milliseconds of CPU that the living threads of a process have used, from the scheduler's nanoseconds. */
export function cpuMs(pid: number): number {
  const threads = readdirSync(`/proc/${pid}/task`)
  const nanoseconds = threads.map((thread) =>
    Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').split(' ')[0]),
  )
  return nanoseconds.reduce((sum, value) => sum + value, 0) / 1e6
}

/** Milliseconds of CPU that a process and its descendants have used, including threads and children that have ended. */
export function treeCpuMs(pid: number): number {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    // These are utime, stime, cutime and cstime.
    const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0)
    const children: string[] = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []
    return children.reduce((sum, child) => sum + treeCpuMs(Number(child)), ticks * TICK_MS)
  } catch (error) {
    if (existsSync(`/proc/${pid}`)) throw error
    // It has ended since its parent listed it.
    return 0
  }
}

/** A Node process that does nothing, for comparison; resolves when it idles. */
export async function startIdleNode(): Promise<ChildProcess> {
  const script = "process.stdout.write('up'); process.stdin.resume()"
  const child = spawn(process.execPath, ['-e', script], { stdio: ['pipe', 'pipe', 'inherit'] })
  await once(child.stdout, 'data')
  return child
}

export async function stop(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const ended = once(child, 'exit')
  child.kill('SIGKILL')
  await ended
}

/** Resolves when a server has written `text`, and discards its output from then on. */
export async function untilOutput(output: Readable, text: string): Promise<void> {
  let seen = ''
  for await (const chunk of output.iterator({ destroyOnReturn: false })) {
    seen += String(chunk)
    if (seen.includes(text)) break
  }
  if (!seen.includes(text)) throw new Error(`a server ended before it was ready:\n${seen}`)
  output.resume()
}
