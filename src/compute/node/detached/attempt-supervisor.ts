/** Runs the attempts of detached programs on one daemon, and stops them when the daemon leaves or their run is gone. */
import { reportAs } from '../../../base/background-errors.ts'
import { isCardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { messageOf } from '../../../base/thrown.ts'
import { Wakeup } from '../../../base/wakeup.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import { outsideRequests } from '../../../os/async-scope.ts'
import { statedUmask } from '../../../os/inherited-state.ts'
import { programIdVariable } from '../../../platform/processes.ts'
import type { RemoteProgram } from '../../client.ts'
import { TimeSlices } from '../../pool/client.ts'
import type { System } from '../../../system/system.ts'
import { programIdOf } from '../programs/program-id.ts'
import { Delays } from './delays.ts'
import {
  type Launches,
  type LaunchesRequest,
  type Line,
  type Offer,
  type Outcome,
  personOf,
  type PollRequest,
  type Program,
  programMemberName,
  type Report,
  supervisorName,
  SupervisorService,
} from '../../detached/interface.ts'
import {
  currentCapabilities,
  ErasedVariablesError,
  eraseOldSubmissions,
  reissuedOf,
  ReplacedRootError,
  withSubmitted,
} from '../../detached/client.ts'
import { deleteOutputOfDeletedRuns, KeptOutput } from './kept-output.ts'
import { OutputFile, type OutputTarget } from './output-file.ts'
import { outputPathOf } from './output-pattern.ts'
import { MpiRanks } from './mpi/mpi-ranks.ts'
import { capacityOf } from './pool/host-capacity.ts'
import { gpusOf, withGpus } from './pool/gpus.ts'
import type { ProgramMember } from './program-member.ts'
import { TerminalLines } from './terminal-lines.ts'
import { UnreportedLines } from './unreported-lines.ts'

const pollMs = 500
/** As a shell would give it. */
const cannotExecuteCode = 126
/** An attempt that is not polled for this long asks whether its run still exists. */
const unattendedMs = 2_000
/** The last report is kept this long, in case it is lost or the run's owner dies before storing it. */
const lastReportKeptMs = 60_000
/** Ended attempts are remembered, so that a repeated poll does not start them again. */
const endedAttemptsMax = 1_024
const pollsAtOnce = 1_024
/** How long a stopped attempt waits for unavailable files, beyond its time to stop. */
const lastOutputMs = 30_000
/** The first cleanup comes early, since a daemon on a laptop may not live for an hour. */
const cleanup = { firstMs: 300_000, everyMs: 3_600_000 }

/** A member that runs attempts for the daemon of this name. */
interface Runner {
  readonly system: System
  readonly daemon: string
  readonly slices: TimeSlices
  readonly mpi: MpiRanks
}

/** @param separate - set if the programs are to run under a member of their own. */
export async function offerSupervision(system: System, separate?: ProgramMember): Promise<void> {
  const { member } = system.internals
  const attempts = new Map<string, Attempt>()
  const ended: string[] = []
  const runningNames = new Map<string, string>()
  const own = runnerOf(system, member.id)
  const runners = new Map([[system, own]])
  const onEnded = (attempt: string): void => {
    runningNames.delete(attempt)
    ended.push(attempt)
    if (ended.length > endedAttemptsMax) attempts.delete(ended.shift() ?? '')
  }
  const begin = (request: PollRequest, runner: Runner): Attempt => {
    const wanted = ended.includes(request.attempt) ? { ...request, shouldStop: true } : request
    const attempt = outsideRequests(() => new Attempt(runner, wanted))
    attempts.set(request.attempt, attempt)
    runningNames.set(request.attempt, request.run.key)
    void attempt.ended.then(() => onEnded(request.attempt))
    return attempt
  }
  const serveOn = async (other: System): Promise<void> => {
    runners.set(other, runnerOf(other, member.id))
    void other.ended.then(() => runners.delete(other))
    await serve(other, programMemberName, () => closeAttemptsOf(other))
  }
  const attemptOf = async (request: PollRequest): Promise<Attempt> => {
    const known = attempts.get(request.attempt)
    if (known !== undefined) return known
    const use = request.shouldStop ? undefined : await outsideRequests(() => separate?.use(serveOn))
    // Another poll may have begun it meanwhile.
    const attempt = attempts.get(request.attempt) ?? begin(request, runners.get(use?.system ?? system) ?? own)
    if (use !== undefined) void attempt.ended.then(() => use.release(attempt.reported))
    return attempt
  }
  const poll = async (request: PollRequest): Promise<Report> => {
    const attempt = await attemptOf(request)
    if (request.shouldStop) attempt.stop()
    return await attempt.report(request.after)
  }
  const stop = (request: Pick<PollRequest, 'attempt'>): boolean => {
    const attempt = attempts.get(request.attempt)
    attempt?.stop()
    // Its first poll may still be on the way, and must not start it in room that has been released.
    if (attempt === undefined) onEnded(request.attempt)
    return ended.includes(request.attempt)
  }
  const launches = (request: LaunchesRequest): Launches => ({
    open: [...runners.values()].flatMap(({ mpi }) => mpi.exchange(request)),
    isOver: ended.includes(request.attempt),
  })
  const offer = (): Offer => ({
    capacity: capacityOf(system.stateFolder),
    gpus: gpusOf(system.stateFolder),
    networkAddress: member.endpoints.flatMap((each) => /^tls:(.+):\d+$/.exec(each)?.[1] ?? [])[0] ?? '127.0.0.1',
  })
  const running = (): string[] => [...runningNames.values()]
  const closeAttemptsOf = async (closing: System): Promise<void> => {
    await Promise.all(
      attempts
        .values()
        .filter((each) => each.system === closing)
        .map((each) => each.close()),
    )
  }
  const serve = async (on: System, name: string, onClosing: () => Promise<void>): Promise<void> => {
    const handlers = { poll, stop, launches, offer, running }
    // The first server only holds up the member's close, while the second goes on reporting.
    await on.internals.member.serve(SupervisorService, handlers, { isAuxiliary: true, onClosing })
    const options = { name, isAuxiliary: true, closesLast: true, concurrency: pollsAtOnce }
    await on.internals.member.serve(SupervisorService, handlers, options)
  }
  await serve(system, supervisorName, async () => {
    await Promise.all([closeAttemptsOf(system), separate?.closeWithDaemon()])
  })
  scheduleCleanup(system, cleanup.firstMs)
  // The system may have been down for longer than variables are kept.
  if (isFirstSupervisor(system)) eraseOld(system)
}

function isFirstSupervisor({ internals: { member } }: System): boolean {
  return member.servers(supervisorName).every(({ address }) => address >= member.address)
}

function eraseOld(system: System): void {
  eraseOldSubmissions(system).catch(
    reportAs(system.internals.member, 'erase the variables of ended programs', anyOutage),
  )
}

function runnerOf(system: System, daemon: string): Runner {
  return { system, daemon, slices: new TimeSlices(system.internals.member), mpi: new MpiRanks(system) }
}

/** Only the first supervisor does the work. Two at once would do no harm. */
function scheduleCleanup(system: System, delayMs: number): void {
  const { member } = system.internals
  const onDue = (): void => {
    if (member.isClosing || member.endError !== undefined) return
    scheduleCleanup(system, cleanup.everyMs)
    if (!isFirstSupervisor(system)) return
    deleteOutputOfDeletedRuns(member.engine).catch(reportAs(member, 'delete the output of deleted programs', anyOutage))
    eraseOld(system)
  }
  member.clock.after(delayMs, onDue, { background: true })
}

/** An older row has only the name of the submitter. */
function withSubmitter(program: Program): Program {
  return { ...program, origin: { submitter: { person: personOf(program) }, ...program.origin } }
}

/** All attempts and ranks of one run get the same id. */
function withId(program: Program, systemId: string, { key, startedAtMs }: PollRequest['run']): Program {
  const id = programIdOf(JSON.stringify([systemId, key, startedAtMs]))
  return { ...program, options: { ...program.options, env: { [programIdVariable]: id, ...program.options.env } } }
}

/** The mode that a redirection in the program would give a file. */
function outputModeOf({ options, origin }: Program): number | undefined {
  const umask = statedUmask(options.env) ?? origin.submitter?.umask
  return umask === undefined ? undefined : 0o666 & ~umask
}

class Attempt {
  /** Resolves when the program has ended and its files are stored. */
  readonly ended: Promise<void>
  readonly #system: System
  readonly #daemon: string
  readonly #stopping = Promise.withResolvers<void>()
  readonly #reported = Promise.withResolvers<void>()
  #isStopping: boolean
  #pid: number | undefined
  #usage: Promise<Outcome['usage']> | undefined
  #outcome: Outcome | undefined
  readonly #lines = new UnreportedLines()
  readonly #outputs = new Map<Line['level'], TerminalLines>()
  #wasPolled = true
  readonly #wakeup = new Wakeup()

  constructor({ system, daemon, slices, mpi }: Runner, request: PollRequest) {
    this.#system = system
    this.#daemon = daemon
    this.#isStopping = request.shouldStop
    const onError = reportAs(system.internals.member, 'read the run of a detached program', anyOutage)
    const timer = setInterval(() => void this.#stopIfOrphaned(request.run).catch(onError), unattendedMs).unref()
    void this.#reported.promise.then(() => setTimeout(() => this.#lines.forgetSent(), lastReportKeptMs).unref())
    // A rank that must stop gets all of its time for that.
    void this.#stopping.promise.then(() => slices.remove(request.attempt))
    this.ended = this.#run(request, slices, mpi).then(async (outcome) => {
      slices.remove(request.attempt)
      clearInterval(timer)
      this.#outcome = { ...outcome, usage: await this.#usage }
      this.#wakeup.wake()
    })
  }

  get system(): System {
    return this.#system
  }

  /** Resolves when its run has fetched the outcome. */
  get reported(): Promise<void> {
    return this.#reported.promise
  }

  stop(): void {
    this.#isStopping = true
    this.#stopping.resolve()
  }

  /** Stops the program, and gives its run a moment to fetch the outcome. */
  async close(): Promise<void> {
    this.stop()
    await this.ended
    await settlesWithin(this.#system.internals.member.clock, unattendedMs, this.#reported.promise)
  }

  async report(after: number): Promise<Report> {
    const { member } = this.#system.internals
    this.#wasPolled = true
    if (this.#outcome === undefined || (!this.#lines.fitsOneReport && !member.isClosing))
      await settlesWithin(member.clock, pollMs, this.#wakeup.next())
    for (const [level, output] of this.#outputs) this.#lines.add(level, output.progress(member.clock.now()))
    const report = this.#lines.report(after)
    const outcome = this.#lines.isEmpty ? this.#outcome : undefined
    if (outcome !== undefined) this.#reported.resolve()
    return { ...report, pid: this.#pid, outcome }
  }

  async #run({ program: submitted, attempt, run }: PollRequest, slices: TimeSlices, mpi: MpiRanks): Promise<Outcome> {
    let running: RemoteProgram | undefined
    const warn = (text: string): void => this.#add({ level: 'warn', text })
    const isWanted = (): boolean => this.#interruption() === undefined
    using delays = new Delays(this.#system.internals.member, warn)
    try {
      const given = withId(submitted, this.#system.internals.member.engine.systemId, run)
      const program = withGpus(this.#system.stateFolder, withSubmitter(await withCapabilitiesNow(this.#system, given)))
      const kill = (): void => void running?.kill('SIGKILL').catch(() => undefined)
      const target = this.#outputTarget(program, kill)
      const files = this.#interruption() === undefined ? await this.#openFiles(program, target) : []
      const rank = program.gang && Number(program.options.env?.['CARDUMEN_RANK'])
      const { engine } = this.#system.internals.member
      const kept = program.keepsOutput && new KeptOutput(engine, target, { run, attempt }, rank)
      const interruption = this.#interruption()
      if (interruption !== undefined) return interruption
      const asSubmitted = (): Promise<Program> => withSubmitted(this.#system.internals.member.engine, program)
      running = await delays.start(async () => await mpi.start(attempt, await asSubmitted(), warn), isWanted)
      this.#usage = running.usage().catch(() => undefined)
      void this.#endWhenStopped(running, program.stopTimeoutMs)
      if (program.gang?.isSliced === true && !this.#isStopping) slices.add(attempt, running)
      const output = Promise.allSettled([
        this.#read(kept?.copy('stdout', running.stdout) ?? running.stdout, 'log', files[0]),
        this.#read(kept?.copy('stderr', running.stderr) ?? running.stderr, 'error', files[1]),
      ])
      this.#pid = (await running.info().catch(() => undefined))?.pid
      delays.watch(this.#pid)
      this.#wakeup.wake()
      const failure = (await output).find((each) => each.status === 'rejected')
      const status = await running.ended
      if (failure !== undefined && (files.length > 0 || kept !== undefined)) throw failure.reason
      // An interruption has priority, because a program that has only saved its checkpoint may exit with 0 too.
      return this.#interruption() ?? { kind: 'exited', status }
    } catch (error) {
      const reason = messageOf(error)
      if (error instanceof ReplacedRootError || error instanceof ErasedVariablesError) {
        this.#add({ level: 'error', text: reason })
        return { kind: 'exited', status: { code: cannotExecuteCode, signal: undefined } }
      }
      const isFinal = isCardumenError(error, 'changes-lost') && this.#interruption() === undefined
      if (running === undefined && !isFinal) return this.#interruption() ?? { kind: 'refused', reason }
      return { kind: isFinal ? 'changes-lost' : 'interrupted', reason }
    }
  }

  #outputTarget({ stopTimeoutMs }: Program, onFailure: () => void): OutputTarget {
    const { member } = this.#system.internals
    const { clock } = member
    let untilMs = Infinity
    void this.#stopping.promise.then(() => (untilMs = clock.now() + stopTimeoutMs + lastOutputMs))
    const hasLeft = (): boolean => member.endError !== undefined || clock.now() > untilMs
    return { files: this.#system.files.withoutHashing(), clock, hasLeft, onFailure }
  }

  /** The files for its standard output and its standard error, if it has asked for them. */
  async #openFiles(program: Program, common: OutputTarget): Promise<OutputFile[]> {
    if (program.output === undefined) return []
    const { root } = program.options.capabilities
    if (root === undefined) throw new Error('--output needs a root directory, and the program has none.')
    const target: OutputTarget = {
      ...common,
      files: this.#system.files.at(root).withoutHashing(),
      mode: outputModeOf(program),
    }
    const path = outputPathOf(program, program.output)
    const [stdout, stderr] = [new OutputFile(target, path), new OutputFile(target, `${path}.err`)]
    await Promise.all([stdout.open('now'), stderr.open('at-first-byte')])
    return [stdout, stderr]
  }

  #interruption(): Outcome | undefined {
    const { isClosing, endError } = this.#system.internals.member
    if (isClosing || endError !== undefined)
      return { kind: 'interrupted', reason: `Stopped, because ${this.#daemon} is leaving.` }
    return this.#isStopping ? { kind: 'interrupted', reason: 'Stopped on request.', isRequested: true } : undefined
  }

  async #endWhenStopped(running: RemoteProgram, timeoutMs: number): Promise<void> {
    await this.#stopping.promise
    if (this.#outcome !== undefined) return
    try {
      await running.kill('SIGTERM')
      await running.resume()
      if (await settlesWithin(this.#system.internals.member.clock, timeoutMs, this.ended)) return
      this.#add({ level: 'warn', text: `[It has not ended ${timeoutMs} ms after SIGTERM, and gets SIGKILL]` })
      await running.kill('SIGKILL')
    } catch {
      // The program or this member has ended, which the outcome reports.
    }
  }

  /** Stops the program if its run has ended or is gone. A run that is cancelled by force cannot do that itself. */
  async #stopIfOrphaned({ key, startedAtMs }: PollRequest['run']): Promise<void> {
    const isAttended = this.#wasPolled || this.#isStopping
    this.#wasPolled = false
    if (isAttended) return
    const run = await this.#system.runs
      .get(key)
      .describe({ stepsLimit: 0 })
      .catch(recoverWith(undefined, 'run-unknown'))
    if (run?.startedAtMs !== startedAtMs || run.endedAtMs !== undefined) this.stop()
  }

  async #read(output: AsyncIterable<Uint8Array>, level: Line['level'], file: OutputFile | undefined): Promise<void> {
    const lines = new TerminalLines()
    this.#outputs.set(level, lines)
    try {
      for await (const chunk of file?.copy(output) ?? output) this.#lines.add(level, lines.add(chunk))
    } finally {
      this.#lines.add(level, lines.end())
    }
  }

  #add({ level, text }: Line): void {
    this.#lines.add(level, [text])
  }
}

async function withCapabilitiesNow(system: System, program: Program): Promise<Program> {
  const capabilities = await currentCapabilities(system, program.options.capabilities)
  const input = program.input && (await reissuedOf(system.internals.member.engine, { input: program.input }))['input']
  return { ...program, input, options: { ...program.options, capabilities } }
}
