/**
 * A terminal for an executable. Node cannot make one, so util-linux's `script` does and relays its bytes, and `stty` sets
 * its size.
 */
import { execFile } from 'node:child_process'
import process from 'node:process'
import type { Readable } from 'node:stream'
import { procFile } from '../../../os/process-life.ts'
import type { SignalName, TerminalSize } from '../../../platform/processes.ts'

const resizeTimeoutMs = 5_000

/**
 * The arguments of `script`, which needs `SHELL=/bin/sh`. The command reports itself at descriptor 3.
 * @param shell - the command's own value of SHELL.
 */
export function scriptArguments(
  stty: string,
  command: readonly string[],
  { rows, columns }: TerminalSize,
  shell = '/bin/sh',
): string[] {
  const steps = [
    `${quoted(stty)} rows ${rows} cols ${columns}`,
    'echo $$ >&3',
    `SHELL=${quoted(shell)}`,
    `exec ${command.map(quoted).join(' ')} 3>&-`,
  ]
  return ['-qefc', steps.join('; '), '/dev/null']
}

/** Controls the terminal of a running command. Requests wait until it has started, and keep their order. */
export class Terminal {
  #pid: Promise<number>

  /** @param report - the other end of descriptor 3. */
  constructor(report: Readable) {
    report.on('error', () => undefined)
    this.#pid = new Promise((resolve) => report.once('data', (line) => resolve(Number(String(line)))))
  }

  /** The kernel then sends SIGWINCH. */
  resize({ rows, columns }: TerminalSize): void {
    this.#then(async (pid) => {
      const args = ['-F', deviceOf(pid), 'rows', String(rows), 'cols', String(columns)]
      await new Promise((resolve) => execFile('stty', args, { timeout: resizeTimeoutMs }, resolve))
    })
  }

  /** The signals of the keyboard go to the foreground job, and others to the command. `script` would end at any of them. */
  signal(name: SignalName): void {
    this.#then((pid) => {
      const group = name === 'SIGINT' || name === 'SIGQUIT' ? terminalOf(pid).foreground : 0
      process.kill(group > 1 ? -group : pid, name)
    })
  }

  #then(request: (pid: number) => Promise<void> | void): void {
    const pid = this.#pid
    // A request fails only if the command has just ended.
    this.#pid = pid.then(request).then(
      () => pid,
      () => pid,
    )
  }
}

function terminalOf(pid: number): { readonly device: number; readonly foreground: number } {
  const stat = procFile(pid, 'stat') ?? ''
  const [device = 0, foreground = 0] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(4, 6)
    .map(Number)
  if (device === 0) throw new Error(`The process ${pid} has no terminal.`)
  return { device, foreground }
}

/** The name of a pseudo-terminal is the minor number of its device. */
function deviceOf(pid: number): string {
  const { device } = terminalOf(pid)
  return `/dev/pts/${(device & 0xff) | ((device >>> 12) & 0xfff00)}`
}

function quoted(word: string): string {
  return `'${word.replaceAll("'", `'\\''`)}'`
}
