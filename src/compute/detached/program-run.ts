/**
 * The steps and the log of a program's run. The imported `step` finds them by Node's asynchronous context, which a
 * simulation lacks. So each function, branch and cleanup takes them when it is called, and hands them on.
 */
import type { LineCount, LogLevel } from '../../platform/run-output.ts'
import { calledStep, runOf, type Step, type StepContext, unhashedKey } from '../../work/replay/step.ts'
import type { Status } from './interface.ts'

/** What a daemon on Node adds to the functions of the work. */
export interface Surroundings {
  /** The imported `step`, which gives each body its asynchronous context and its span. */
  readonly step?: Step
  readonly signalNumber?: (name: string) => number
}

/** The `this` of the work's functions. */
export interface Served {
  readonly surroundings: Surroundings
}

export interface ProgramContext extends Pick<StepContext, 'system' | 'signal' | 'key'> {
  readonly run: Step['run']
  readonly log: RunLog
}

interface Undos<Result> {
  readonly undo: (result: Result, context: ProgramContext) => unknown
  readonly undoUnknown: ((key: string, context: ProgramContext) => unknown) | undefined
}

type Branches = Readonly<Record<string, (branch: ProgramRun) => unknown>>
type Winner<Each extends Branches> = {
  [Name in keyof Each]: { readonly name: Name; readonly value: Awaited<ReturnType<Each[Name]>> }
}[keyof Each]

export class ProgramRun {
  readonly step: Step
  /** For the code between steps. A body has its own. */
  readonly log: RunLog
  readonly #served: Served
  readonly #own = calledStep()

  /** Call this before the function's first `await`. */
  constructor(served: Served) {
    this.#served = served
    this.step = served.surroundings.step ?? this.#own
    this.log = new RunLog(this.#own, undefined)
  }

  /** A step that is attempted until it succeeds. Its entries have no hash of the body, whose minified text differs between releases. */
  builtInStep<Result>(
    name: string,
    body: (context: ProgramContext) => Promise<Result> | Result,
    undos?: Undos<Result>,
  ): Promise<Result> {
    const call = async (context: StepContext): Promise<Result> => await body(this.#contextOf(context))
    const { undo, undoUnknown } = undos ?? {}
    return this.step(name, Object.assign(call, { [unhashedKey]: true }), {
      attempts: Infinity,
      ...(undo && { undo: (result: Result, context: StepContext) => undo(result, this.#contextOf(context)) }),
      ...(undoUnknown && {
        undoUnknown: (key: string, context: StepContext) => undoUnknown(key, this.#contextOf(context)),
      }),
    })
  }

  race<Each extends Branches>(name: string, branches: Each): Promise<Winner<Each>> {
    const calls = Object.entries(branches).map(([each, work]) => [each, () => work(new ProgramRun(this.#served))])
    return this.step.race(name, Object.fromEntries(calls)) as Promise<Winner<Each>>
  }

  /** A built-in step that also begins in a cancelled run. */
  cleanupStep<Result>(name: string, body: (context: ProgramContext) => Promise<Result>): Promise<Result> {
    return this.step.cleanup(() => new ProgramRun(this.#served).builtInStep(name, body))
  }

  #contextOf(context: StepContext): ProgramContext {
    const { system, signal, key } = context
    return { system, signal, key, run: this.#own.run, log: new RunLog(this.#own, context) }
  }
}

/** The log and the progress of a run. */
export class RunLog {
  readonly #step: Step
  readonly #body: StepContext | undefined

  constructor(step: Step, body: StepContext | undefined) {
    this.#step = step
    this.#body = body
  }

  print(level: LogLevel, line: string, count?: LineCount): void {
    runOf(this.#step)?.output.addLine(level, line, this.#body, count)
  }

  /** Logs a line about the program, which does not count as its output. */
  remark(level: LogLevel, line: string): void {
    this.print(level, line, { weight: 0 })
  }

  report(status: Status): void {
    runOf(this.#step)?.output.report(status)
  }

  announce(status: Status, line: string): void {
    this.report(status)
    this.remark('info', line)
  }
}
