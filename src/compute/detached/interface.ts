/**
 * A detached program is a durable run (`detached-run.ts`) that starts an executable as often as it has to move. Each start is an
 * *attempt*, which belongs to the supervisor of one daemon (`src/compute/node/detached/attempt-supervisor.ts`). So the run can change its owner without
 * disturbing the program.
 *
 * `Program`, `Plan`, `Sweep`, `Command`, `Outcome` and `Status` are stored: fields may be added, never renamed.
 */
import type { Address } from '../../base/identifiers.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import {
  checked,
  listOf,
  objectOf,
  oneOf,
  optional,
  type Schema,
  text,
  truth,
  wholeNumber,
} from '../../kernel/schemas.ts'
import { type Client, defineService } from '../../kernel/service.ts'
import { detachedWork, type ExitStatus, type ProcessUsage } from '../../platform/processes.ts'
import { PoolHostService, type PoolProgram, supervisorCapabilityOf, type Where } from '../pool/interface.ts'
import type { FailingHost } from './failing-hosts.ts'
import type { Items } from './items.ts'
import { launchesOperation, type MpiRole } from './mpi-launches.ts'
import type { ReservedTime } from './reserved-time.ts'

export {
  type GangRequest,
  type Offer,
  personOf,
  type Placement,
  programMemberName,
  queuePath,
  supervisorName,
  type Where,
} from '../pool/interface.ts'
export { countOf, itemName, type Items, itemVariable, lineOf, linePlaceholder, partOfItem, withItem } from './items.ts'
export type { Launch, LaunchExit, Launches, LaunchesRequest, MpiHost, MpiRole } from './mpi-launches.ts'
export { type ReservedTime, totalTime, withStart } from './reserved-time.ts'

/** A sweep and its failed items expire like the others, since a later retry would not know which items have succeeded. */
export const sweepRetentionMs: number = 7 * 86_400_000
export const workName = detachedWork
/** Tells the commands inside a program which reservation they run in. */
export const reservationVariable = 'CARDUMEN_RESERVATION'

export interface Program extends PoolProgram {
  /** Set only in what the supervisor of an MPI gang's rank gets. */
  readonly mpiRole?: MpiRole
  /** Time between SIGTERM and SIGKILL. */
  readonly stopTimeoutMs: number
  /** How often it starts again after it has failed. The loss of its host is not a failure. */
  readonly retries?: number | undefined
  /** The file that each start reads as its standard input. */
  readonly input?: Capability | undefined
  /** The pattern of the file that gets its whole output. */
  readonly output?: string | undefined
  /** Set for an item whose `output` has a part of its line. */
  readonly line?: string
  /** Whether its supervisors store all that it prints. Unset in older rows, and for `--output /dev/null`. */
  readonly keepsOutput?: true
  /**
   * Refers to its variables (`submission-rows.ts`). Their names, joined by "=", stay when the values are erased. Older rows
   * have the values in `options.env`.
   */
  readonly variables?: { readonly id: string; readonly names: string } | undefined
  /** Set for an attached program: the command that starts it. Its run only holds the reservation (`attached-reservation.ts`). */
  readonly heldFor?: Address
}

/** A program or sweep that must end first. */
export interface Dependency {
  readonly name: string
  /** Tells its run from a later one with the same name. */
  readonly startedAtMs: number
  readonly acceptsFailure: boolean
  readonly state: 'pending' | 'met' | 'failed' | 'cancelled' | 'replaced'
}

/** The daemons that have died under a program's latest attempts, in a row (`trials.ts`). */
export interface Deaths {
  readonly daemons: readonly Address[]
  /** How long the next attempt must survive to clear them. */
  readonly trialMs: number
}

/** What one call of `exec` passes on to the next. */
export interface Plan extends Pick<Command, 'kind'>, Where {
  readonly commands: readonly string[]
  readonly waitReason?: string
  /** It was moved, frozen or interrupted, so it goes before the same person's other programs. */
  readonly isResumed?: boolean
  /** It has just failed, and has retries left. */
  readonly isRetry?: true
  /** Dropped once the program has started. */
  readonly after?: readonly Dependency[] | undefined
  /** No host had the executable at the submission, so it is checked after the dependencies. */
  readonly lacksExecutable?: boolean
  /** The sum over its earlier attempts. */
  readonly used?: ReservedTime | undefined
  readonly deaths?: Deaths | undefined
}

export interface Sweep {
  /** The tag of its items. */
  readonly id: string
  /** Each `cardumen retry` begins a new round. */
  readonly round: string
  readonly items: Items
  /** Whether `{.}` and the like are placeholders. Unset in older rows, and for `--literal`. */
  readonly hasLineParts?: boolean | undefined
  /** The most items that are submitted and have not ended. There are never more than the hosts have room for. */
  readonly atOnce: number
  readonly on: string | undefined
  /** No more items are submitted once so many have failed in this round. */
  readonly failuresMax?: number | undefined
  readonly after?: Plan['after']
  readonly lacksExecutable?: boolean
}

export const command = objectOf({
  id: text(64),
  kind: oneOf('run', 'freeze'),
  /** The host or member to prefer, and the host to avoid. */
  on: optional(text(256)),
  awayFrom: optional(text(256)),
})
export type Command = typeof command extends Schema<infer Value> ? Value : never

/** The figures of an attempt that has ended. A gang has the host of its first rank, and the largest figures of any. */
export interface Usage extends ProcessUsage {
  readonly host: string
}

/** The result of a program's run. */
export interface MeasuredExit extends ExitStatus {
  readonly usage?: Usage | undefined
}

/** How an attempt has ended. `refused` means it never started. `refused` and `interrupted` lead to another attempt. */
export type Outcome = { readonly usage?: ProcessUsage | undefined } & (
  | { readonly kind: 'exited'; readonly status: MeasuredExit }
  | {
      readonly kind: 'interrupted'
      readonly reason: string
      readonly isRequested?: true
      /** Its daemon is gone, and has not reported the end. */
      readonly isLost?: true
      readonly deaths?: Deaths | undefined
    }
  | { readonly kind: 'refused' | 'changes-lost'; readonly reason: string }
)

/** The progress of the run. */
export interface Status {
  readonly state: 'starting' | 'running' | 'stopping' | 'frozen' | 'waiting'
  /** The ids of the latest commands that this state follows. */
  readonly commands: readonly string[]
  readonly host?: string
  readonly member?: string
  readonly pid?: number | undefined
  /** The processes of a gang. `host`, `member` and `pid` are those of the first. */
  readonly ranks?: readonly {
    readonly rank: number
    readonly host: string
    readonly member: string
    readonly pid: number | undefined
  }[]
  /** Set while it is in the queue. Read it with `queuedStatus`. */
  readonly queued?: { readonly id: string; readonly queue: string; readonly group: string }
  /** The names of the programs whose end it waits for. */
  readonly after?: readonly string[]
  /** A sweep reports the sum over its items that have ended. */
  readonly used?: ReservedTime | undefined
  /** Why it is waiting. */
  readonly reason?: string
  /** Set while it waits because no host can run it. */
  readonly hostlessSinceMs?: number
  /** Whether it waits because hosts have tried in vain to start it. */
  readonly isRefused?: boolean
  /** Of the attempt that has failed or was stopped. That of a success is in the run's result. */
  readonly usage?: Usage | undefined
  /** As a shell would give it. */
  readonly exitCode?: number | undefined
  readonly items?: { readonly total: number; readonly done: number; readonly failed: number } | undefined
  /** The hosts that fail the items of this sweep, while others do not. */
  readonly failingHosts?: readonly FailingHost[] | undefined
  /** Set when an item has failed for good. */
  readonly failedOn?: Where['failedOn']
}

export interface Line {
  readonly level: 'log' | 'warn' | 'error'
  readonly text: string
}

export interface Report {
  readonly lines: readonly Line[]
  /** The numbers of the last line of this report, and of the last one so far. Unset if the attempt is lost, and then there are no lines. */
  readonly numbers?: { readonly end: number; readonly printed: number }
  readonly pid: number | undefined
  /** Set once the attempt has ended and no lines are left to report. */
  readonly outcome: Outcome | undefined
}

const pollRequest = objectOf({
  attempt: text(64),
  run: objectOf({ key: text(4_096), startedAtMs: wholeNumber() }),
  // Its fields are checked like those of any executable, when it starts.
  program: checked('a program', (value): value is Program => 'origin' in Object(value)),
  shouldStop: truth(),
  /** The `end` of the last report that has arrived, or 0. */
  after: wholeNumber(),
})
export type PollRequest = typeof pollRequest extends Schema<infer Value> ? Value : never

export const SupervisorService = defineService('supervisor', {
  /** Starts the attempt unless it is known or should stop, and reports on it within a moment. */
  poll: {
    right: 'create',
    input: pollRequest,
    output: checked('a report', (value): value is Report => 'lines' in Object(value)),
  },
  ...PoolHostService.operations,
  /** Gives a rank of an MPI gang what the attempt of rank 0 wants it to run. */
  launches: launchesOperation,
  /** The name of the program of each attempt that has not ended. */
  running: { right: 'read', input: objectOf({}), output: listOf(text(4_096), Infinity) },
})

/** Undefined if that daemon has no supervisor, or is gone. */
export function supervisorAt(
  member: Member,
  address: Address,
): Client<typeof SupervisorService.operations> | undefined {
  const capability = supervisorCapabilityOf(member, address)
  return capability && member.open(SupervisorService, capability)
}

/** The id of an attempt, a command or a round. */
export function drawId({ crypto }: Member): string {
  return crypto.randomBytes(16).toHex()
}
