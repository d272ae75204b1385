/** The parent's side of `fixtures/volume-member.ts`. */
import assert from 'node:assert/strict'
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { until } from '../support/until.ts'

export class VolumeProcess implements AsyncDisposable {
  readonly child: ChildProcessByStdio<Writable, Readable, null>
  /** The lines that `ask` has not taken. */
  readonly lines: string[] = []
  readonly #closed: Promise<unknown>

  /** @param wrapper - a command that runs Node. */
  constructor(words: readonly string[], wrapper: readonly string[] = []) {
    const fixture = `${import.meta.dirname}/fixtures/volume-member.ts`
    const command = ['-u', 'XDG_RUNTIME_DIR', '-u', 'FORCE_COLOR', ...wrapper, process.execPath, fixture, ...words]
    this.child = spawn('env', command, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#closed = once(this.child, 'close')
    createInterface(this.child.stdout).on('line', (line) => this.lines.push(line))
  }

  send(command: string): void {
    this.child.stdin.write(`${command}\n`)
  }

  async ask(command: string): Promise<string> {
    this.send(command)
    await until(() => this.lines.length > 0 || this.child.stdout.closed, command)
    return this.lines.shift() ?? 'the process has ended'
  }

  async run(...commands: readonly string[]): Promise<void> {
    for (const command of commands) assert.equal(`${command}: ${await this.ask(command)}`, `${command}: ok`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.child.kill('SIGKILL')
    await this.#closed
  }
}
