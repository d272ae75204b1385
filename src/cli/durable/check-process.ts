/**
 * Asks `check-main.ts` about runs and objects. The user's code runs there, with its own variables and loaders, so that it
 * can be ended when it loops. A process that has ended is replaced at the next question.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { duration } from '../../admin/units.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { MemberEnvironment } from '../../core/node/local/member-environment.ts'
import { inheritedArguments } from '../../os/node-arguments.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import type { ObjectRow } from '../../work/objects/inspect.ts'
import type { SavedRun } from '../../work/runs/read/inspect.ts'
import type { Incompatibility } from '../../work/replay/changed-code/rehearsal.ts'
import { ownNode } from '../../os/own-node.ts'

export type Question =
  | { readonly kind: 'load'; readonly url: string }
  /** Makes the work `name` from a class or a factory that a loaded module exports. */
  | { readonly kind: 'provide'; readonly name: string; readonly url: string; readonly exportName: string }
  /** `code` is the URL of a loaded module, or the identifier of a work that one exports. */
  | { readonly kind: 'run'; readonly code: string; readonly run: SavedRun }
  /** The row has the bytes of its state. */
  | { readonly kind: 'object'; readonly row: ObjectRow }

export interface Exported {
  readonly works: readonly string[]
  readonly services: readonly string[]
  /** The names of the exported functions, and of the classes among them. */
  readonly functions: readonly string[]
  readonly classes: readonly string[]
  readonly hasPinned: boolean
}

export interface Answer {
  readonly exported?: Exported
  readonly finding?: Incompatibility | undefined
  /** The function has schemas, so the answer depends on the arguments of each run. */
  readonly hasSchemas?: boolean
  /** The process has not survived the question. */
  readonly isLost?: true
}

const loadMsMin = 60_000
const timerMsMax = 2 ** 31 - 1
const errorCharactersKept = 1_000

export class CheckProcess implements AsyncDisposable {
  readonly #environment: MemberEnvironment
  readonly #timeoutMs: number
  /** A `join()` at the top of a file must not make the new code a member of the live system. */
  readonly #home = mkdtempSync(join(tmpdir(), 'cardumen-check-'))
  readonly #loaded: Question[] = []
  #child: ChildProcess | undefined
  #errorText = ''

  constructor(environment: MemberEnvironment, timeoutMs: number) {
    this.#environment = environment
    this.#timeoutMs = timeoutMs
  }

  /** @throws CardumenError `module-failed` if the process does not start. */
  async ask(question: Question): Promise<Answer> {
    if (this.#child === undefined) await this.#start()
    const answer = await this.#exchange(question)
    if (isLoad(question) && answer.finding === undefined) this.#loaded.push(question)
    return answer
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stop()
    rmSync(this.#home, { recursive: true, force: true, maxRetries: 5 })
  }

  async #start(): Promise<void> {
    const { variables, imports } = this.#environment
    const inherited = Object.entries({ ...process.env, ...variables }).filter(([name]) => !name.startsWith('CARDUMEN_'))
    this.#errorText = ''
    this.#child = fork(siblingModule(import.meta.url, 'check-main'), {
      execPath: ownNode(),
      execArgv: [...inheritedArguments(), ...imports.map((url) => `--import=${url}`)],
      env: { ...Object.fromEntries(inherited), CARDUMEN_HOME: this.#home, CARDUMEN_ENGINE: 'sqlite' },
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    this.#child.on('error', () => undefined)
    this.#child.stderr?.on(
      'data',
      (text) => (this.#errorText = (this.#errorText + String(text)).slice(-errorCharactersKept)),
    )
    for (const question of [undefined, ...this.#loaded]) {
      const { finding } = await this.#exchange(question)
      if (finding !== undefined)
        throw new CardumenError(
          'module-failed',
          `The code could not be loaded. ${finding.problem}\n${this.#errorText}`.trim(),
        )
    }
  }

  /** Without a question, it waits until the process is ready. */
  async #exchange(question: Question | undefined): Promise<Answer> {
    const child = this.#child as ChildProcess
    const isLoading = question === undefined || isLoad(question)
    const timeoutMs = Math.min(Math.max(this.#timeoutMs, isLoading ? loadMsMin : 0), timerMsMax)
    const { promise, resolve } = Promise.withResolvers<Answer>()
    const lose = (problem: string): void => resolve({ finding: { verdict: 'fails', problem }, isLost: true })
    const onExit = (): void => lose('The code has ended its process.')
    // The user's code may send messages of its own, as for a process manager.
    const onMessage = (message: { answer?: Answer } | null): void =>
      message?.answer ? resolve(message.answer) : undefined
    const cause = isLoading
      ? 'The top-level code does not end'
      : 'The code loops, or awaits something that is not a step'
    const timer = setTimeout(() => lose(`The code did not answer within ${duration(timeoutMs)}. ${cause}.`), timeoutMs)
    child.on('message', onMessage).on('exit', onExit)
    if (question !== undefined) child.send(question, (error) => error && onExit())
    const answer = await promise
    clearTimeout(timer)
    child.off('message', onMessage).off('exit', onExit)
    if (answer.isLost === true) await this.#stop()
    return answer
  }

  async #stop(): Promise<void> {
    const child = this.#child
    this.#child = undefined
    if (child?.kill('SIGKILL') === true) await new Promise((resolve) => child.once('exit', resolve))
    child?.stderr?.destroy()
  }
}

function isLoad({ kind }: Question): boolean {
  return kind === 'load' || kind === 'provide'
}
