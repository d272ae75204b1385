/**
 * Runs a command, and ends every process that it has left behind.
 *
 * On Linux, `own-processes.pl` finds them all, also a detached daemon, and ends them even if this process is killed. Without
 * Linux or Perl, only the command's process group is known, and on Windows only the command.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { createInterface } from 'node:readline'
import type { Duplex, Readable } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import { root } from './tools.ts'

export interface Survivor {
  readonly pid: number
  readonly command: string
  /** Its variable TEST_FILE, if it has inherited one. */
  readonly testFile?: string
}

export interface CommandEnd {
  /** As in a shell: 128 and the number of the signal, if one has ended it. */
  readonly exitCode: number
  /** The processes that had to be ended. After an abort, the command is among them. */
  readonly survivors: readonly Survivor[]
  /** The CPU time of all its processes. Unset where that is unknown. */
  readonly cpuMs?: number
}

export interface CommandOptions {
  readonly env: NodeJS.ProcessEnv
  readonly signal: AbortSignal
  /** How long its processes may take to end after the command. */
  readonly graceMs: number
  /** Gets each line of the standard output and the standard error. */
  readonly onOutput: (line: string) => void
  /** Gets each line of descriptor 3. */
  readonly onMessage?: (line: string) => void
}

const prctlNumbers: Partial<Record<NodeJS.Architecture, number>> = { x64: 157, arm64: 167 }
const prctl = process.platform === 'linux' ? prctlNumbers[process.arch] : undefined
const pollMs = 50
/** A process that was not found may keep the pipes open. */
const drainMsMax = 5_000

export const findsEveryProcess: boolean = prctl !== undefined && spawnSync('perl', ['-MPOSIX', '-e1']).status === 0

export async function runOwned(command: readonly string[], options: CommandOptions): Promise<CommandEnd> {
  const reaper = ['perl', join(import.meta.dirname, 'own-processes.pl'), String(prctl), String(options.graceMs / 1_000)]
  const [file = '', ...args] = [...(findsEveryProcess ? reaper : []), ...command]
  const child = spawn(file, args, {
    cwd: root,
    env: options.env,
    stdio: ['ignore', 'pipe', 'pipe', 'pipe', 'pipe'],
    // In a session of its own, the reaper outlives a kill of our process group.
    detached: process.platform !== 'win32',
  })
  const report: string[] = []
  const listeners = [options.onOutput, options.onOutput, options.onMessage, (line: string) => report.push(line)]
  for (const [index, onLine] of listeners.entries())
    createInterface({ input: child.stdio[index + 1] as Readable }).on('line', (line) => onLine?.(line))
  const end = (): void => {
    if (findsEveryProcess) (child.stdio[4] as Duplex).end()
    else killGroup(child)
  }
  const closed = new Promise((resolve) => child.once('close', resolve))
  options.signal.addEventListener('abort', end)
  if (options.signal.aborted) end()
  const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals]
  const survivors = findsEveryProcess ? [] : await endGroup(child, options.graceMs)
  options.signal.removeEventListener('abort', end)
  await Promise.race([closed, delay(drainMsMax, undefined, { ref: false })])
  for (const stream of child.stdio) stream?.destroy()
  const exitCode = code ?? 128 + constants.signals[signal]
  return findsEveryProcess && exitCode === 0 ? parseReport(report) : { exitCode, survivors }
}

export function describeSurvivor({ pid, command }: Survivor): string {
  return `Process ${pid} was left running, and has been ended: ${command}`
}

function parseReport(lines: readonly string[]): CommandEnd {
  const rowsOf = (kind: string): string[][] =>
    lines.filter((line) => line.startsWith(`${kind}\t`)).map((line) => line.split('\t').slice(1))
  const status = Number(rowsOf('status')[0]?.[0] ?? constants.signals.SIGKILL)
  const signal = status & 0x7f
  return {
    exitCode: signal === 0 ? status >> 8 : 128 + signal,
    survivors: rowsOf('survivor').map(([pid, testFile, command = '']) => ({
      pid: Number(pid),
      command,
      ...(testFile && { testFile }),
    })),
    cpuMs: 1_000 * Number(rowsOf('cpu')[0]?.[0] ?? 0),
  }
}

async function endGroup(child: ChildProcess, graceMs: number): Promise<readonly Survivor[]> {
  for (let waitedMs = 0; waitedMs < graceMs && killGroup(child, 0); waitedMs += pollMs) await delay(pollMs)
  return killGroup(child) ? [{ pid: child.pid ?? 0, command: 'the rest of its process group' }] : []
}

/** Returns whether a process has got the signal. */
function killGroup(child: ChildProcess, signal: NodeJS.Signals | 0 = 'SIGKILL'): boolean {
  if (process.platform === 'win32' || child.pid === undefined) return child.kill(signal)
  try {
    return process.kill(-child.pid, signal)
  } catch {
    return false
  }
}
