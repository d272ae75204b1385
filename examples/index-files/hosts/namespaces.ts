/**
 * A set of Linux namespaces: its own network, processes, mounts and host name.
 *
 * The namespaces have no name in the file system. Their first process is a shell that reads a pipe from this process.
 * When the pipe closes, also after `kill -9`, the shell ends, and the kernel removes every process, device and mount inside.
 */
import { BedError, Program, type ProgramOptions } from './program.ts'

const isRoot = process.getuid?.() === 0
const kinds = ['--net', '--mount', '--uts']
const firstProcess = [...kinds, '--pid', '--fork', '--kill-child']
/** The arguments of `unshare`. A user other than root becomes root of a user namespace first. */
export const outermost = [...(isRoot ? [] : ['--map-root-user']), ...firstProcess]

export interface StartOptions extends ProgramOptions {
  /** Default: the working folder of this process. */
  readonly cwd?: string
}

export class Namespaces {
  /** Resolves when the script has run. */
  readonly ready: Promise<void>
  readonly #name: string
  readonly #holder: Program

  /**
   * @param script - shell commands that set the namespaces up.
   * @param parent - the new namespaces start with a copy of its mounts, and get a `/proc` of their own.
   */
  constructor(name: string, script: string, parent?: Namespaces) {
    const unshare =
      parent === undefined
        ? ['unshare', ...outermost]
        : [...parent.#enter(), 'unshare', ...firstProcess, '--mount-proc']
    const holder = new Program(`Starting ${name}`, [...unshare, 'bash', '--norc', '-ec', `${script}\necho\nread -r`])
    this.#name = name
    this.#holder = holder
    this.ready = new Promise((resolve, reject) => {
      holder.child.stdout?.once('data', () => resolve())
      void holder.ended.then(() => reject(holder.failure()))
    })
  }

  /** The folder in `/proc` through which the namespaces and their files are reached from outside. */
  get procFolder(): string {
    return `/proc/${this.#pid()}`
  }

  start(command: readonly string[], options: StartOptions = {}): Program {
    // Only a child can enter a process namespace. `unshare` forks it, because `nsenter` would stop whenever its child is
    // stopped, and then outlive this process.
    const enter = [...this.#enter(), `--pid=${this.procFolder}/ns/pid_for_children`, '--no-fork']
    const fork = ['unshare', '--fork', '--kill-child', `--wd=${options.cwd ?? process.cwd()}`]
    return new Program(`"${command.join(' ')}" on ${this.#name}`, [...enter, ...fork, ...command], options)
  }

  /** Runs shell commands until one fails, and resolves to their output. */
  async shell(script: string): Promise<string> {
    return await this.start(['sh', '-ec', script], { cwd: '/' }).output()
  }

  /** Resolves when every process inside has ended. */
  async close(): Promise<void> {
    this.#holder.child.stdin?.end()
    await this.#holder.ended
  }

  #enter(): readonly string[] {
    return ['nsenter', `--target=${this.#pid()}`, ...(isRoot ? [] : ['--user', '--preserve-credentials']), ...kinds]
  }

  /** The number of a process that has ended must not be used: it may belong to another one by now. */
  #pid(): number {
    const { pid } = this.#holder.child
    if (pid === undefined || !this.#holder.isRunning) throw new BedError(`${this.#name} is switched off.`)
    return pid
  }
}
