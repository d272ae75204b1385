/**
 * The one list of a system's problems, which `status`, `doctor`, the console and the metrics show, and the facts behind it.
 *
 * Each part of the system is checked separately, within a time limit. A check that fails becomes a problem itself, so
 * that an empty list always means that all is well.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { hostClock } from '../../os/host-clock.ts'
import type { ServiceDescription } from '../../compute/keeper/interface.ts'
import type { Death } from '../../core/members/metrics/inspect.ts'
import type { System } from '../../system/system.ts'
import { type MemberReport, reportsOf } from '../member-reports.ts'
import { databaseProblems, withoutEffectsOfPause } from './database-problems.ts'
import { type EngineFacts, type EngineReader, openEngineReader } from './engine-problems.ts'
import { FileSpaceCheck } from './file-space.ts'
import {
  clockProblems,
  deadlockProblems,
  deathProblems,
  lendingProblems,
  memberProblems,
  nodeProblems,
  releaseProblems,
} from './member-problems.ts'
import { conflictProblems, spoolProblems } from './mounts.ts'
import { overdueProblems } from './on-demand.ts'
import { byUrgency, type Problem, problem } from './system-problem.ts'
import { stuckProgramProblems } from './program-problems.ts'
import { failingStepProblems, slowStepProblems } from './steps.ts'
import { sweepProblems } from './sweeps.ts'
import { togetherProblems } from './together-problems.ts'
import { networkProblems, tupleProblems } from './tuples-and-networks.ts'
import { undoProblems } from './undo-problems.ts'
import {
  alarmProblems,
  bucketProblems,
  crashedObjectProblems,
  fileProblems,
  type QueueFacts,
  queueProblems,
  refusalProblems,
  waitingWriteProblems,
  runProblems,
  type ScheduleFacts,
  scheduleProblems,
  segmentProblems,
  serviceProblems,
  type SubscriptionFacts,
  subscriptionProblems,
} from './work-problems.ts'
import { isPostgresFolder } from '../../core/node/local/state-folder.ts'
import type { PostgresEngine } from '../../engines/postgres/postgres-engine.ts'

export interface Survey {
  /** The most urgent first. */
  readonly problems: readonly Problem[]
  readonly engine: EngineFacts | undefined
  readonly queues: readonly QueueFacts[]
  readonly schedules: readonly ScheduleFacts[]
  readonly subscriptions: readonly SubscriptionFacts[]
  readonly services: readonly ServiceDescription[]
  readonly deaths: readonly Death[]
}

const lookMsMax = 5_000

export class Surveyor implements AsyncDisposable {
  readonly #folder: string
  readonly #system: System | undefined
  /** Work that is not due yet needs no worker. */
  readonly #isDueOnly: boolean
  readonly #openEngine: () => Promise<EngineReader>
  /** The checks in progress, by part. A later survey waits for an overdue check instead of starting it again. */
  readonly #looks = new Map<string, Promise<unknown>>()
  /** When each problem without a recorded beginning was first seen. */
  #seenMs = new Map<string, number>()
  #fileSpace: FileSpaceCheck | undefined
  #engine: Promise<EngineReader> | undefined

  /** @param system - undefined if etcd is too full to join; only the engine is then looked at. */
  constructor(folder: string, system: System | undefined, options: { readonly isDueOnly?: boolean | undefined } = {}) {
    const member = system?.internals.member
    const address = isPostgresFolder(folder)
      ? (member?.engine as PostgresEngine | undefined)?.database.address
      : undefined
    this.#folder = folder
    this.#system = system
    this.#isDueOnly = options.isDueOnly === true
    this.#openEngine = () => openEngineReader(folder, address)
    void member?.ended.then(() => this[Symbol.asyncDispose]())
  }

  /** @param reports - the members' reports, if the caller has already asked for them. */
  async survey(
    reports?: Promise<readonly MemberReport[]>,
    nowMs: number = (this.#system?.clock ?? hostClock).wallMs(),
  ): Promise<Survey> {
    const system = this.#system
    const failures = new Map<string, string[]>()
    const look = async <Result>(part: string, find: () => Promise<Result>): Promise<Result | undefined> => {
      const found = (this.#looks.get(part) ?? find().finally(() => this.#looks.delete(part))) as Promise<Result>
      this.#looks.set(part, found)
      let why = `There was no answer within ${lookMsMax / 1_000} s.`
      try {
        if (await settlesWithin(hostClock, lookMsMax, found)) return await found
      } catch (error) {
        if (!isCardumenError(error)) throw error
        why = error.message
      }
      failures.getOrInsert(why, []).push(part)
      return undefined
    }
    const inSystem = <Result>(part: string, find: (system: System, nowMs: number) => Promise<Result>) =>
      system && look(part, () => find(system, nowMs))
    let asked = reports
    const membersOf = (joined: System): Promise<readonly MemberReport[]> => {
      asked ??= reportsOf(joined)
      return asked
    }
    const [engine, queues, schedules, subscriptions, services, deaths, ...others] = await Promise.all([
      look('the engine', async () => {
        this.#engine ??= this.#openEngine()
        const reader = await this.#engine
        return reader.read()
      }),
      inSystem('queues', queueProblems),
      inSystem('schedules', (joined) => scheduleProblems(joined, nowMs, this.#isDueOnly)),
      inSystem('subscriptions', subscriptionProblems),
      inSystem('services', serviceProblems),
      inSystem('deaths', deathProblems),
      inSystem('runs', (joined) => runProblems(joined, nowMs, this.#isDueOnly)),
      inSystem('works on demand', overdueProblems),
      inSystem('the database', databaseProblems),
      inSystem('undos', undoProblems),
      inSystem('steps', async (joined) => await failingStepProblems(joined, await membersOf(joined))),
      inSystem('alarms', alarmProblems),
      inSystem('objects', crashedObjectProblems),
      inSystem('tuples', tupleProblems),
      inSystem('networks', networkProblems),
      inSystem('programs', togetherProblems),
      inSystem('detached programs', stuckProgramProblems),
      inSystem('sweeps', sweepProblems),
      inSystem('staged writes', refusalProblems),
      inSystem('waiting writes', (joined) => waitingWriteProblems(joined, nowMs, this.#isDueOnly)),
      inSystem('files', fileProblems),
      inSystem('space', (joined) => {
        this.#fileSpace ??= new FileSpaceCheck(joined)
        return this.#fileSpace.problems()
      }),
      inSystem('conflicts', conflictProblems),
      inSystem('buckets', bucketProblems),
      inSystem('segments', segmentProblems),
      inSystem('workstations', lendingProblems),
      inSystem('releases', async (joined) => releaseProblems(joined)),
      inSystem('waits', deadlockProblems),
      inSystem('members', async (joined) => {
        const all = await membersOf(joined)
        return [
          ...memberProblems(joined, all),
          ...nodeProblems(joined, all),
          ...clockProblems(all),
          ...slowStepProblems(all, nowMs),
        ]
      }),
    ])
    const problems = [
      ...[engine, queues, schedules, subscriptions, services, deaths].flatMap((each) => each?.problems ?? []),
      ...others.flatMap((each) => each ?? []),
      ...spoolProblems(this.#folder, system),
      ...Array.from(failures, ([why, parts]) =>
        problem('unchecked', { subject: parts.sort().join(', '), why, commands: ['cardumen doctor'] }),
      ),
    ]
    return {
      problems: this.#dated(withoutEffectsOfPause(problems), nowMs).sort(byUrgency),
      engine: engine?.facts,
      queues: queues?.facts ?? [],
      schedules: schedules?.facts ?? [],
      subscriptions: subscriptions?.facts ?? [],
      services: services?.facts ?? [],
      deaths: deaths?.facts ?? [],
    }
  }

  #dated(problems: readonly Problem[], nowMs: number): Problem[] {
    const earlier = this.#seenMs
    this.#seenMs = new Map()
    return problems.map((each) => {
      if (each.sinceMs !== undefined) return each
      const id = `${each.kind} ${each.subject} ${each.kind === 'steps-failing' || each.kind === 'runs-stuck' ? '' : each.example}`
      this.#seenMs.set(id, earlier.get(id) ?? nowMs)
      return { ...each, sinceMs: earlier.get(id) }
    })
  }

  /** Closes its connection to the engine's server. A later survey opens another. */
  async [Symbol.asyncDispose](): Promise<void> {
    const opened = this.#engine
    this.#engine = undefined
    const reader = await opened?.catch(() => undefined)
    await reader?.[Symbol.asyncDispose]()
  }
}
