/** What the drivers of kinds and controls need of the simulator, or of real processes, and what a driver of a kind provides. */
import type { Problem } from '../../src/admin/problems/system-problem.ts'
import type { System } from '../../src/system/system.ts'
import type { Ledger } from './fixtures/ledger.ts'
import type { Moment } from './table.ts'

export type Stop = 'close' | 'drain' | 'kill'

/** What the host of the daemons offers. Each kind of program has a resource of its own, so none waits for another. */
export const capacity = { cores: 16, single: 1, item: 1, rank: 2, terminal: 1 }

/** A module or an executable, and the arguments that come before those of `fixtures/program.ts`. */
interface Code {
  readonly file: string
  readonly args: readonly string[]
}

export interface Reserved {
  readonly args: readonly string[]
  readonly needs: Readonly<Record<string, number>>
  readonly timeoutMs: number
}

/** An open transaction of the application. */
export interface OpenTransaction {
  /** What a start takes as its option `transaction`. */
  readonly handle: object
  startFromSql(work: string, name: string, args: readonly unknown[], options: object): Promise<unknown>
}

export interface Site {
  readonly ledger: Ledger
  /** Long enough to reach a moment and apply a control. No check fails if it is not. */
  readonly leadMs: number
  /** Set if its workers are rows of `workOff` calls. Their absence is then no cause for a wait. */
  readonly isOnDemand?: boolean
  /** Runs a function on the operator's member, which executes no work. */
  on<Result>(act: (system: System) => Promise<Result>): Promise<Result>
  /**
   * The same within a transaction of the application, which is then committed. No member applies its writes by itself
   * until the returned function is called. Unset where the engine stages nothing.
   */
  readonly inTransaction?: (
    act: (system: System, transaction: OpenTransaction) => Promise<unknown>,
  ) => Promise<() => void>
  /** Runs a command that must succeed, and resolves to its output. Unset in the simulator. */
  command?(...words: readonly string[]): Promise<string>
  readonly program: Code
  readonly service: Code
  /** From now on, each release also has a daemon, which starts and stops with its worker. */
  needDaemons(): Promise<void>
  /** Runs `program` as `exec --cores` does. Resolves when the command has ended, in whatever way. */
  reserve(command: Reserved): Promise<unknown>
  /** The releases that have live workers. */
  readonly releases: ReadonlySet<string>
  /** Starts what executes every kind of work. Work that cannot be given a deadline at its start gets this one. */
  startWorkers(release: string, deadlineMs: number): Promise<void>
  /** An orderly stop does not wait long for the work. */
  stopWorkers(release: string, how: Stop): Promise<void>
  /** Has the release's worker call `workOff` with too little time, and then starts its next life. The daemon stays. */
  workOff(release: string, deadlineMs: number): Promise<void>
  /** May be called beside workers. */
  backUp(): Promise<void>
  /** These three are called without workers. They first interrupt a reserved command, since no member may be running. */
  restore(): Promise<void>
  migrate(): Promise<void>
  rekey(): Promise<void>
  /** The commands of encryption, which the simulator lacks. Like `rekey`, all but `addKey` are called without workers. */
  encrypt?(key: string): Promise<void>
  addKey?(key: string): Promise<void>
  /** Gives this key to all later processes, and removes the other. */
  keepOnlyKey?(key: string): Promise<void>
  /** What `status` reports about work. */
  problems(): Promise<readonly Problem[]>
  until(holds: () => boolean | Promise<boolean>, what: string): Promise<void>
  /** Resolves when every live member has heard of what is committed, such as a `work pause`. */
  untilHeard(): Promise<void>
  /** Gives work that should not begin the time to do so. */
  settle(): Promise<void>
}

export interface Terms {
  /** Names its effects in the ledger, and its queue. */
  readonly id: string
  readonly moment: Moment
  readonly deadlineMs: number
}

export interface KindDriver {
  readonly moments: readonly Moment[]
  /** Unset if every site can have it. */
  readonly fits?: (site: Site) => boolean
  /** Whether its time limit counts from each start, so that a new start renews it. */
  readonly limitsEachStart?: true
  /** Whether time alone ends its moment, so that it must begin after the others. */
  readonly isTimed?: true
  /** Whether a look at any missing run ends its moment, so that it must begin alone, after all others. */
  readonly beginsLast?: true
  /** Resolves when the work has reached the moment. */
  begin(site: Site, terms: Terms): Promise<Piece>
}

/** One piece of work. It has a method for each control of its own that the table does not call impossible. */
export interface Piece {
  /** Their names in the ledger, in order. */
  readonly effects: readonly string[]
  /** Set if no pause of a queue reaches it, not even at a new start. */
  readonly hasNoQueue?: boolean
  /** Removes what has kept it at its moment, apart from the gate of its effects. It may be called again. */
  release(): Promise<void>
  look(): Promise<Facts>
  /** Like `causes`, by the commands that list it. Called only on a site that has commands. */
  listed?(): Promise<Facts['causes']>
  /** Resolves when its time limit has passed. Default: at the deadline that it shows. */
  untilOverdue?(): Promise<void>
  cancel?(force: boolean): Promise<unknown>
  retry?(): Promise<unknown>
  /** @param way - one of the ways of the control. */
  remove?(way: string): Promise<unknown>
  /** Erases the tag that is its id. */
  erase?(): Promise<unknown>
  setPaused?(isPaused: boolean): Promise<unknown>
}

export interface Facts {
  /** `ended`: it will not do the rest of its effects. */
  readonly state: 'open' | 'done' | 'ended'
  /** Unset while it has no record of its own. */
  readonly accepted?: Accepted | undefined
  /** Why it waits, by each route that shows it, such as `describe()`. A route that says nothing has an empty text. */
  readonly causes: Readonly<Record<string, string>>
}

export interface Accepted {
  readonly key: string
  readonly person?: unknown
  readonly deadlineAtMs?: number | undefined
  readonly attempts?: number | undefined
  /** The attempts that it has used up. */
  readonly failures: number
  /** The crashes that it is charged for. */
  readonly crashes: number
}
