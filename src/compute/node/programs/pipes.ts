/**
 * Real pipes for the streams of an executable.
 *
 * Node gives a child sockets, on which `/dev/stdin` and `/dev/stderr` cannot be opened, and has no call that makes a
 * pipe. So a short-lived shell makes three, and this process opens both ends of each through `/proc`.
 * Starting that shell costs as much as starting the executable, so during a sweep one shell makes pipes for several.
 */
import { spawn } from 'node:child_process'
import { closeSync, fstatSync, openSync } from 'node:fs'
import { Socket } from 'node:net'
import process from 'node:process'
import { createInterface } from 'node:readline'
import type { ChildStreams } from './hosted-child.ts'

/** For each argument, prints the id of a process that holds pipes at descriptors 4, 5 and 6 until it reads a line. */
const script = `exec 3<&0
for each do
: | { exec 4<&0; : | { exec 5<&0; : | { exec 6<&0; read -r pid rest </proc/self/stat; echo "$pid"; read -r rest <&3; }; }; }
done`
/** After so many starts without a pause, pipes are made for as many at once. A pause closes those that are left. */
const batchSize = 16
const pauseMs = 500

/** The child's ends of the three pipes, and then ours. */
type Descriptors = readonly [number, number, number, number, number, number]

const spares: Descriptors[] = []
let startsInRow = 0
let isMakingBatch = false
let pause: NodeJS.Timeout | undefined

export interface Pipes {
  /** The caller closes these when the child has them. */
  readonly childEnds: readonly number[]
  readonly streams: ChildStreams
}

/** Undefined where the host has no such `/proc`. */
export async function openPipes(): Promise<Pipes | undefined> {
  if (process.platform !== 'linux') return undefined
  if (++startsInRow > batchSize && spares.length === 0 && !isMakingBatch) {
    isMakingBatch = true
    spares.push(...(await makePipes(batchSize).finally(() => (isMakingBatch = false))))
  }
  const descriptors = spares.pop() ?? (await makePipes(1))[0]
  clearTimeout(pause)
  pause = setTimeout(closeSpares, pauseMs).unref()
  if (descriptors === undefined) return undefined
  const stdin = new Socket({ fd: descriptors[3], readable: false, writable: true })
  const reader = (fd: number): Socket => new Socket({ fd, readable: true, writable: false })
  const inputInode = fstatSync(descriptors[0]).ino
  const streams = { stdin, inputInode, stdout: reader(descriptors[4]), stderr: reader(descriptors[5]) }
  return { childEnds: descriptors.slice(0, 3), streams }
}

function closeSpares(): void {
  startsInRow = 0
  for (const fd of spares.splice(0).flat()) closeSync(fd)
}

/** Empty if it fails. */
async function makePipes(count: number): Promise<Descriptors[]> {
  const args = ['-c', script, 'sh', ...Array.from({ length: count }, () => '.')]
  const shell = spawn('/bin/sh', args, { stdio: ['pipe', 'pipe', 'ignore'], env: {}, cwd: '/' })
  const ended = new Promise((settle) => shell.once('exit', settle).once('error', settle))
  const opened: number[] = []
  const made: Descriptors[] = []
  try {
    if (shell.pid === undefined) return []
    shell.stdin.on('error', () => undefined)
    for await (const pid of createInterface(shell.stdout)) {
      const end = (descriptor: number, flags: 'r' | 'w'): number => {
        const fd = openSync(`/proc/${Number(pid)}/fd/${descriptor}`, flags)
        opened.push(fd)
        return fd
      }
      made.push([end(4, 'r'), end(5, 'w'), end(6, 'w'), end(4, 'w'), end(5, 'r'), end(6, 'r')])
      shell.stdin.write('\n')
    }
    return made
  } catch {
    for (const fd of opened) closeSync(fd)
    return []
  } finally {
    shell.stdin?.destroy()
    // Its exit must not coincide with that of the executable (`child-exit.ts`).
    await ended
  }
}
