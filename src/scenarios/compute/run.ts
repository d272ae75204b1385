/**
 * The scenario `run`: functions and programs run on other members, which meanwhile die, pause and lose contact.
 *
 * Jobs are called individually and mapped over many items, and some end their thread while others are running on it.
 * Programs receive arguments and input. The checks are:
 *
 * - A job that must not run twice never does, and errors are truthful about whether it ran.
 * - Results and outputs belong to their calls, and a map keeps its order.
 * - Everything that was started ends, and after the last fault work continues.
 * - Programs end with the member that started them, unless they are detached.
 */
import { CardumenError, type Executed, isCardumenError } from '../../base/cardumen-error.ts'
import { fromUtf8Lenient, toUtf8 } from '../../base/text.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { System } from '../../system/system.ts'
import type { ExecutionPromise } from '../../simulator/checkers/executions.ts'
import { type Attempt, checkProgress } from '../../simulator/checkers/progress.ts'
import type { Programs } from '../../simulator/running/virtual-child.ts'
import type { Modules } from '../../simulator/running/virtual-worker.ts'
import { type End, endOf, ExecutionLedger } from './execution-ledger.ts'
import { abortAfter, scenarioFactory, persistently, SystemRun } from '../../simulator/runs/system-run.ts'

const jobsUrl = 'file:///simulated/jobs.ts'
const programUrl = 'file:///simulated/report.ts'
const endlessUrl = 'file:///simulated/endless.ts'
const tickMs = 200

/** The interface of the jobs module, as its callers import it. */
interface Jobs {
  /** Must not run twice. */
  once(input: JobInput): Promise<string>
  /** May run twice. */
  again(input: JobInput): Promise<string>
  fail(input: JobInput): Promise<string>
  /** Ends its thread, and with it all other jobs that the thread has started. */
  exit(input: JobInput): Promise<string>
}

interface JobInput {
  readonly call: string
  readonly delayMs: number
}

/** Faults planted in the jobs and programs; `right` has none. */
type RunVariant = 'right' | 'runs-twice' | 'wrong-result' | 'cut-output' | 'never-ends'

const timeoutMsMax = 8_000
/** How much longer than its time limit an operation may take without faults. */
const slackMs = 3_000
/**
 * How long until a stream that has lost everything is given up. Only then does a new link carry the question about a
 * program.
 */
const linkGivenUpMs = 15_000
const mappedMax = 20
const codesMax = 5
/** Time for a lease to expire, for the engine to report it and for other members to react. */
const deathNoticedMs = 30_000
const pollMs = 5_000

/**
 * The errors after which a program's exit can no longer be known: its member is gone, or ours is, or it ended too long
 * ago.
 */
const losses: ReadonlySet<string> = new Set([
  'member-died',
  'address-unknown',
  'process-unknown',
  'closed',
  'lease-lost',
])

export const runScenario = scenarioFactory(() => JobsRun, {
  name: 'run',
  about: 'jobs and programs run on other members as often as allowed, with correct results, and work continues',
  members: 4,
  durationMs: 10_000,
})

type Kind = 'once' | 'again' | 'fail' | 'exit' | 'map' | 'program'

class JobsRun extends SystemRun<RunVariant> {
  protected override readonly withinMs = 40_000
  readonly #ledger = new ExecutionLedger()
  protected override readonly runnable = {
    modules: jobModules(this.#ledger, this.variant),
    programs: jobPrograms(this.#ledger, this.variant),
  }
  readonly #attempts: Attempt[] = []
  /** The attempts to run programs. They may take longer, because cancelling one takes a signal that must arrive. */
  readonly #programs: Attempt[] = []
  #calls = 0

  /** m1 runs no jobs, so that there is a member whose death ends none of the other members' jobs. */
  protected override async program(system: System): Promise<void> {
    if (system.name !== 'm1') await persistently(system, () => system.offerRun({ threads: 2 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const working = this.runClients({ perMember: 2, gapMsMax: 400 }, ({ member }) => this.#act(member))
    await world.calm()
    const faultsEndedMs = world.nowMs
    await working
    await this.#expectWorkGoesOn()
    // Cancelled jobs may still run and count too.
    await world.sleep(timeoutMsMax)
    this.#ledger.check(world)
    const bounds = { faultsEndedMs, withinMs: timeoutMsMax + slackMs, endedMs: world.nowMs }
    world.check(checkProgress(this.#attempts, bounds))
    world.check(checkProgress(this.#programs, { ...bounds, withinMs: bounds.withinMs + linkGivenUpMs }))
    await this.#checkOwnersDeath()
  }

  async #act(member: string): Promise<void> {
    const kind = this.pick(['once', 'once', 'once', 'again', 'again', 'fail', 'exit', 'map', 'program'])
    const call = `${this.#nextCall()} (${kind})`
    const invokedMs = this.world.nowMs
    const end = await this.world.on(member, (system) => this.#start(system, kind, call)).catch(endOf)
    this.count(`${kind} ${end.how}`)
    // The caller of a map is not told which of its items ran.
    if (kind !== 'map') this.#ledger.onTold(call, kind === 'again' ? 'at-least-once' : 'at-most-once', end)
    const attempt = { operation: `${call}, ${end.how}`, invokedMs, completedMs: this.world.nowMs }
    if (kind === 'program') this.#programs.push(attempt)
    else this.#attempts.push(attempt)
  }

  #start(system: System, kind: Kind, call: string): Promise<End> {
    const timeoutMs = 100 + system.random.next() ** 2 * (timeoutMsMax - 100)
    switch (kind) {
      case 'map':
        return this.#map(system, call, timeoutMs)
      case 'program':
        return this.#runProgram(system, call, timeoutMs)
      default:
        return this.#callJob(system, kind, { call, delayMs: drawDelayMs(system) }, timeoutMs)
    }
  }

  async #callJob(
    system: System,
    kind: 'once' | 'again' | 'fail' | 'exit',
    input: JobInput,
    timeoutMs: number,
  ): Promise<End> {
    const jobs = system.import<Jobs>(jobsUrl, { idempotent: ['again'] })
    const cancelMs = system.random.next() < 0.15 ? system.random.next() ** 2 * 1_000 : undefined
    using limit = abortAfter(system, cancelMs, 'enough')
    const result = await jobs[kind].with({ timeoutMs, signal: limit.signal })(input)
    const isRight = result === resultOf(input.call) && kind !== 'fail' && kind !== 'exit'
    this.world.expect(isRight, 'own-result', `${input.call} gave ${result}`)
    return { how: 'ok', executed: 'yes' }
  }

  /** Maps a job over items that may run twice, or over items that must not; the latter are checked one by one. */
  async #map(system: System, call: string, timeoutMs: number): Promise<End> {
    const isIdempotent = system.random.next() < 0.5
    const inputs = Array.from({ length: system.random.below(mappedMax + 1) }, (_, index) => ({
      call: `${call}, item ${index + 1}`,
      delayMs: Math.floor(system.random.next() * 50),
    }))
    using limit = abortAfter(system, timeoutMs, 'too late')
    const jobs = system.import<Jobs>(jobsUrl, { idempotent: ['again'] })
    if (!isIdempotent) this.#tellOfItems(inputs, 'unknown')
    const results = await jobs[isIdempotent ? 'again' : 'once'].map(inputs, { signal: limit.signal })
    const isRight = results.join() === inputs.map((input) => resultOf(input.call)).join()
    this.world.expect(isRight, 'own-result', `${call} gave ${results.join(', ')}`)
    this.#tellOfItems(inputs, 'yes', isIdempotent ? 'at-least-once' : 'at-most-once')
    return { how: 'ok', executed: 'yes' }
  }

  #tellOfItems(inputs: readonly JobInput[], executed: Executed, promise: ExecutionPromise = 'at-most-once'): void {
    for (const { call } of inputs) this.#ledger.onTold(call, promise, { how: 'in a map', executed })
  }

  async #runProgram(system: System, call: string, timeoutMs: number): Promise<End> {
    const code = system.random.below(codesMax)
    using limit = abortAfter(system, timeoutMs, 'too late')
    const program = await system.run(programUrl, {
      args: [call, String(drawDelayMs(system)), String(code)],
      stdin: 'some input',
      signal: limit.signal,
    })
    // The program has started, so later errors only concern the connection to it.
    const ended = await Promise.all([program.exit, program.stdout.text()]).catch((error: unknown) => lostBy(error))
    if ('lostBy' in ended) return this.#lose(call, ended.lostBy)
    const [status, output] = ended
    if (status.signal !== undefined) return { how: `ended by ${status.signal}`, executed: 'unknown' }
    this.world.expect(status.code === code, 'own-result', `${call} ended with ${status.code} instead of ${code}`)
    this.world.expect(output === outputOf(call, 'some input'), 'own-result', `${call} wrote "${output}"`)
    return { how: 'ok', executed: 'yes' }
  }

  /**
   * Checks that a program's exit is reported as unknown only for good reason; a member that is briefly unreachable is
   * not one.
   */
  #lose(call: string, code: string): End {
    this.world.expect(losses.has(code), 'known-end', `the end of ${call} was lost by ${code}`)
    return { how: `lost by ${code}`, executed: 'unknown' }
  }

  async #expectWorkGoesOn(): Promise<void> {
    const { world } = this
    for (const member of world.names)
      for (const kind of ['once', 'map', 'program'] as const)
        await this.expectSuccess(`${kind} from ${member}`, () =>
          world.on(member, (system) => {
            const call = this.#nextCall()
            if (kind === 'map') return this.#map(system, call, timeoutMsMax)
            if (kind === 'program') return this.#runProgram(system, call, timeoutMsMax).then(refuseUnlessOk)
            return this.#callJob(system, kind, { call, delayMs: 0 }, timeoutMsMax)
          }),
        )
  }

  /** The first member dies for good. Its own programs must end, except detached ones. */
  async #checkOwnersDeath(): Promise<void> {
    const { world } = this
    const [owner = '', ...others] = world.names
    if (others.length === 0) return
    const start = (what: string, detached: boolean): Promise<string> => {
      const call = `${this.#nextCall()} (${what})`
      const begin = async (system: System): Promise<void> =>
        void (await system.run(endlessUrl, { args: [call], detached, on: others[0] ?? '' }))
      return world.on(owner, begin).then(() => call)
    }
    const [bound, free] = await Promise.all([start('bound to its owner', false), start('detached', true)])
    world.crash(owner, world.random.next() < 0.5 ? 'process' : 'machine')
    await world.sleep(deathNoticedMs)
    const before = [bound, free].map((call) => this.#ledger.executionsOf(call))
    await world.sleep(pollMs)
    const after = [bound, free].map((call) => this.#ledger.executionsOf(call))
    world.expect(before[0] === after[0], 'owned', `${bound} still runs ${deathNoticedMs} ms after its owner's death`)
    world.expect(before[1] !== after[1], 'owned', `${free} ended with its owner, although it was detached`)
  }

  #nextCall(): string {
    return `call ${++this.#calls}`
  }
}

function lostBy(error: unknown): { readonly lostBy: string } {
  if (!isCardumenError(error)) throw error
  return { lostBy: error.code }
}

function refuseUnlessOk(end: End): End {
  if (end.how === 'ok') return end
  throw new CardumenError('process-failed', `The program ended, but was ${end.how}.`)
}

function drawDelayMs(system: System): number {
  return Math.floor(system.random.next() ** 4 * 1_000)
}

/** The result of a job. Its caller calculates it too, for comparison. */
function resultOf(call: string): string {
  return `done ${call}`
}

/** The output of the program for its input. */
function outputOf(call: string, input: string): string {
  return `${call}: ${input.toUpperCase()}`
}

function jobModules(ledger: ExecutionLedger, variant: RunVariant): Modules {
  return {
    'jobs.ts': ({ clock, exit }) => {
      const run = async ({ call, delayMs }: JobInput): Promise<string> => {
        ledger.note(call)
        await sleep(clock, delayMs, undefined)
        return variant === 'wrong-result' ? resultOf('another') : resultOf(call)
      }
      return {
        once: (input: JobInput) => {
          if (variant === 'runs-twice') ledger.note(input.call)
          return variant === 'never-ends' ? new Promise<never>(() => undefined) : run(input)
        },
        again: run,
        fail: async (input: JobInput) => {
          await run(input)
          throw new RangeError('no')
        },
        exit: async (input: JobInput) => {
          const result = await run(input)
          exit(1)
          return result
        },
      }
    },
  }
}

/**
 * `report.ts CALL MS CODE` records its execution, waits, answers its input and exits with the code. `endless.ts CALL`
 * records repeatedly that it is running.
 */
function jobPrograms(ledger: ExecutionLedger, variant: RunVariant): Programs {
  return {
    'report.ts': async ({ args, clock, input, writeOutput }) => {
      const [call = '', delayMs = '0', code = '0'] = args
      ledger.note(call)
      let read = ''
      for await (const chunk of input) read += fromUtf8Lenient(chunk)
      await sleep(clock, Number(delayMs), undefined)
      const output = outputOf(call, read)
      await writeOutput(toUtf8(variant === 'cut-output' ? output.slice(0, -1) : output))
      return Number(code)
    },
    'endless.ts': async ({ args, clock }) => {
      for (;;) {
        ledger.note(args[0] ?? '')
        await sleep(clock, tickMs, undefined)
      }
    },
  }
}
