/**
 * A daemon for simulated worlds. It serves the real work of programs, and stands in for `src/compute/node/detached/attempt-supervisor.ts`.
 * Its executable is a function, which the real `TimeSlices` stops and continues.
 *
 * The world needs `findsExecutables`, and `daemonRoles` for the members that are daemons.
 */
import { recoverWith } from '../../base/cardumen-error.ts'
import { type Signal, signalSource } from '../../base/signal.ts'
import { Wakeup } from '../../base/wakeup.ts'
import { type MemberRole } from '../../kernel/member-role.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { programs } from '../../compute/detached/client.ts'
import {
  type Line,
  type Outcome,
  type PollRequest,
  type Program,
  type Report,
  supervisorName,
  SupervisorService,
  workName,
} from '../../compute/detached/interface.ts'
import { type Amounts, TimeSlices } from '../../compute/pool/client.ts'
import type { System } from '../../system/system.ts'
import { persistently, tolerate } from '../../simulator/runs/system-run.ts'

/** What a host offers by default. */
export const capacity = { cores: 2, memory: 1_000, gpu: 2 } satisfies Amounts
const tickMs = 50
const pollMs = 500
const unattendedMs = 2_000

/** Resolves to the exit code, by default 0. Its timers end with its daemon. */
export type Executable = (process: VirtualProcess) => Promise<number | void>

export function daemonRoles(names: readonly string[]): Record<string, MemberRole> {
  return Object.fromEntries(names.map((name) => [name, 'daemon']))
}

/** One attempt of a program, or of one of its ranks. */
export class VirtualProcess {
  /** The system of its daemon. */
  readonly system: System
  readonly attempt: string
  readonly run: PollRequest['run']
  /** It has the arguments and variables of this rank or item. */
  readonly program: Program
  isSuspended = false
  readonly #stopping = signalSource()
  readonly #lines: Line[] = []
  readonly #wakeup = new Wakeup()
  readonly #ended = Promise.withResolvers<void>()
  #pid: number | undefined
  #outcome: Outcome | undefined
  #wasPolled = true

  constructor(system: System, { attempt, run, program }: PollRequest) {
    this.system = system
    this.attempt = attempt
    this.run = run
    this.program = program
  }

  /** Stands for SIGTERM. The process counts as killed after the program's `stopTimeoutMs`. */
  get signal(): Signal {
    return this.#stopping.signal
  }

  get hasEnded(): boolean {
    return this.#outcome !== undefined
  }

  print(text: string): void {
    this.#lines.push({ level: 'log', text })
  }

  /** Uses up this much time, which may be Infinity, outside of suspensions. Returns early if it is told to stop. */
  async compute(durationMs: number): Promise<void> {
    for (let leftMs = durationMs; leftMs > 0 && !this.signal.aborted; leftMs -= this.isSuspended ? 0 : tickMs)
      await this.system.sleep(tickMs)
  }

  async suspend(): Promise<void> {
    this.isSuspended = true
  }

  async resume(): Promise<void> {
    this.isSuspended = false
  }

  /** Resolves when it has ended. */
  stop(): Promise<void> {
    const { clock } = this.system
    if (!this.signal.aborted) clock.after(this.program.stopTimeoutMs, () => this.#end(137), { background: true })
    this.#stopping.abort()
    return this.#ended.promise
  }

  async start(executable: Executable, pid: number): Promise<void> {
    if (this.signal.aborted || this.system.internals.member.isClosing) return this.#end(0)
    this.#pid = pid
    const { timeoutMs } = this.program.options
    if (timeoutMs !== undefined) this.system.clock.after(timeoutMs, () => this.#endAtLimit(), { background: true })
    void executable(this).then((code) => this.#end(code ?? 0))
    while (!(await settlesWithin(this.system.clock, unattendedMs, this.#ended.promise)))
      void this.#stopIfOrphaned().catch(tolerate)
  }

  async report(after: number): Promise<Report> {
    this.#wasPolled = true
    if (!this.hasEnded) await settlesWithin(this.system.clock, pollMs, this.#wakeup.next())
    const numbers = { end: this.#lines.length, printed: this.#lines.length }
    return { lines: this.#lines.slice(after), numbers, pid: this.#pid, outcome: this.#outcome }
  }

  #endAtLimit(): void {
    this.#outcome ??= this.#interruption() ?? {
      kind: 'exited',
      status: { code: undefined, signal: 'SIGTERM', limit: 'time' },
    }
    void this.stop()
  }

  #end(code: number): void {
    this.#outcome ??= this.#interruption() ?? { kind: 'exited', status: { code, signal: undefined } }
    this.#ended.resolve()
    this.#wakeup.wake()
  }

  #interruption(): Outcome | undefined {
    const { id, isClosing } = this.system.internals.member
    if (isClosing) return { kind: 'interrupted', reason: `Stopped, because ${id} is leaving.` }
    return this.signal.aborted ? { kind: 'interrupted', reason: 'Stopped on request.', isRequested: true } : undefined
  }

  async #stopIfOrphaned(): Promise<void> {
    const isAttended = this.#wasPolled || this.signal.aborted
    this.#wasPolled = false
    if (isAttended) return
    const { key, startedAtMs } = this.run
    const run = await this.system.runs.get(key).describe({ stepsLimit: 0 }).catch(recoverWith(undefined, 'run-unknown'))
    if (run?.startedAtMs !== startedAtMs || run.endedAtMs !== undefined) await this.stop()
  }
}

export class VirtualDaemon {
  readonly #system: System
  readonly #executable: Executable
  readonly #capacity: Amounts
  readonly #slices: TimeSlices
  readonly #processes = new Map<string, VirtualProcess>()
  /** The attempts that were stopped before their first poll. */
  readonly #stopped = new Set<string>()

  constructor(system: System, executable: Executable, offered: Amounts = capacity) {
    this.#capacity = offered
    this.#system = system
    this.#executable = executable
    this.#slices = new TimeSlices(system.internals.member)
  }

  /** The processes that have started and not ended. */
  get processes(): VirtualProcess[] {
    return [...this.#processes.values()].filter(({ hasEnded }) => !hasEnded)
  }

  /** Call this in the program of a member. */
  async serve(): Promise<void> {
    const system = this.#system
    const { member } = system.internals
    const handlers = {
      offer: () => ({ capacity: this.#capacity, networkAddress: system.name }),
      poll: (request: PollRequest) => this.#poll(request),
      stop: ({ attempt }: Pick<PollRequest, 'attempt'>) => this.#stop(attempt),
      launches: () => ({ open: [], isOver: true }),
      running: () => this.processes.map(({ run }) => run.key),
    }
    const onClosing = async (): Promise<void> => {
      await Promise.all(this.processes.map((process) => process.stop()))
      // The runs fetch the outcomes meanwhile.
      await system.sleep(pollMs)
    }
    system.internals.presence.announce()
    const named = { name: supervisorName, isAuxiliary: true, closesLast: true, concurrency: 1_024 }
    for (const options of [{ isAuxiliary: true, onClosing }, named])
      await persistently(system, () => member.serve(SupervisorService, handlers, options))
    await persistently(system, () => system.offerRun({ threads: 1 }))
    await persistently(system, () => system.internals.work.serve(programs, undefined, workName))
  }

  #poll(request: PollRequest): Promise<Report> {
    const process = this.#processes.get(request.attempt) ?? this.#begin(request)
    if (request.shouldStop) void process.stop()
    return process.report(request.after)
  }

  #stop(attempt: string): boolean {
    const process = this.#processes.get(attempt)
    this.#stopped.add(attempt)
    void process?.stop()
    return process?.hasEnded ?? true
  }

  #begin(request: PollRequest): VirtualProcess {
    const { attempt, program, shouldStop } = request
    const process = new VirtualProcess(this.#system, request)
    this.#processes.set(attempt, process)
    if (shouldStop || this.#stopped.has(attempt)) void process.stop()
    else if (program.gang?.isSliced === true) this.#slices.add(attempt, process)
    void process.start(this.#executable, this.#processes.size).then(() => this.#slices.remove(attempt))
    return process
  }
}
