/** Schedules as their callers see them. */
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { RunCallOptions, RunHandle } from '../runs/client.ts'

/** Members look for schedules once this is marked as in use (`inUseMark`). */
export const schedulesFeature = 'schedules'

export const missedChoices = ['once', 'all', 'none'] as const
/** What a schedule does about the instants that passed while no member could start a run. */
export type MissedInstants = (typeof missedChoices)[number]

export const overlapChoices = ['allow', 'skip', 'queue', 'replace'] as const
/** What a schedule does at an instant if its previous run has not ended. */
export type Overlap = (typeof overlapChoices)[number]

/** Takes the place of a cron pattern. */
export interface ScheduleInterval {
  /** Milliseconds, at least 1,000. The instants are its multiples since 1970, so a new declaration does not shift them. */
  readonly every: number
}

/** The last argument of a scheduled function. */
export interface Planned {
  /** The instant that this run is for, in milliseconds since 1970. The run may begin much later. */
  readonly plannedAtMs: number
}

/** A function from `system.open` of a work, or from `system.import`. Its `with` may have any option of a job, but no `key`. */
export interface ScheduledFunction<Params extends unknown[]> {
  start(...args: Params): unknown
}

/** A value for every parameter, except for a last one that takes `Planned`. */
export type ArgsFor<Params extends unknown[]> = Readonly<
  | Required<Params>
  | (Required<Params> extends [...infer Args, infer Last] ? (Planned extends Last ? Args : never) : never)
>

/** The options are required if the function needs arguments. */
export type OptionsFor<Params extends unknown[]> =
  [] extends ArgsFor<Params>
    ? [options?: ScheduleOptions<ArgsFor<Params>>]
    : [options: ScheduleOptions<ArgsFor<Params>> & { readonly args: ArgsFor<Params> }]

/** The options of `system.schedule`. */
export interface ScheduleOptions<Args = unknown> extends RunCallOptions {
  /** An IANA name, such as "Europe/Madrid", or an offset, such as "+05:30". Default "UTC", whatever the machine's zone is. */
  readonly timeZone?: string | undefined
  /** Which missed instants get a run: the latest (`once`, the default), `all` or `none`. */
  readonly missed?: MissedInstants | undefined
  /**
   * If the previous run has not ended, an instant starts its run anyway (`allow`), gets none (`skip`), gets one that waits
   * for the earlier ones (`queue`), or cancels them and then waits for their cleanup (`replace`). Default `queue` if the
   * function's queue runs one of these jobs at a time, otherwise `allow`.
   */
  readonly overlap?: Overlap | undefined
  /** No later instant gets a run. In milliseconds since 1970. */
  readonly endAtMs?: number | undefined
  /** The schedule ends when this many instants have had a run. Declaring it again does not reset the count. */
  readonly runsMax?: number | undefined
  /** The function's arguments, before `Planned`. At most 32 KiB. */
  readonly args?: Args | undefined
}

/** The options of `schedule.reschedule`. */
export interface RescheduleOptions extends RunCallOptions {
  /** As in `system.schedule`. By default, a pattern keeps the schedule's present zone, or gets the declared one after an interval. */
  readonly timeZone?: string | undefined
}

/** Refers to a schedule. Every method except `remove` fails with `object-unknown` if it was removed. */
export interface Schedule {
  /** No instant gets a run until `resume`, even if the schedule is declared again. */
  pause(options?: RunCallOptions): Promise<void>
  /** Continues with the next instant. Those that passed during the pause get no run. */
  resume(options?: RunCallOptions): Promise<void>
  /**
   * Changes when it fires, at once. That time belongs to no release: it stays through declarations, rollouts and rollbacks,
   * which still set the function, its arguments and the other options. `'declared'` returns to the declaration's time.
   * @throws CardumenError `option-invalid`, also for a pattern that never fires.
   */
  reschedule(pattern: string | ScheduleInterval, options?: RescheduleOptions): Promise<void>
  /** Starts an extra run, also while paused. It follows `overlap`, except that it waits instead of being skipped. */
  runNow(options?: RunCallOptions): Promise<RunHandle>
  /**
   * Runs that were started continue, including those of its backlog. By its first path, it also removes that name, and its
   * capabilities fail. A new declaration within seven days revives them.
   */
  remove(options?: RunCallOptions): Promise<void>
  describe(options?: RunCallOptions): Promise<ScheduleDescription>
}

/** Finds schedules, whichever member has declared them. */
export interface Schedules {
  /** Reads nothing until a method is called. @throws CardumenError `name-invalid`, `option-invalid`. */
  get(target: string | Capability): Schedule
}

/** Times are milliseconds since 1970. */
export interface ScheduleDescription {
  readonly path: string
  /** For an interval, a text such as "every 90 seconds". */
  readonly pattern: string
  readonly timeZone: string
  /** When it fires, in English, such as "at 02:00 every day (Europe/Madrid)". */
  readonly inWords: string
  readonly missed: MissedInstants
  /** What applies now, also if the option was left out. */
  readonly overlap: Overlap
  readonly module: string
  readonly functionName: string
  readonly isPaused: boolean
  /** Set while it fires at a time that `reschedule` has chosen, instead of the declared one. */
  readonly isRescheduled?: true
  readonly endAtMs?: number
  /** How many more instants `runsMax` allows. */
  readonly runsLeft?: number
  /** Set once `endAtMs` or `runsMax` allows no further instant. */
  readonly hasEnded?: true
  /** Left out while it is paused, and after its end. */
  readonly nextAtMs?: number
  /** The next three instants that are still to come; none while it is paused. */
  readonly upcomingAtMs: readonly number[]
  /** How many of its runs wait for an earlier one, or for a slot in their queue. */
  readonly backlog: number
  /** The key of the run that later ones have to wait for, unless `overlap` is `allow`. */
  readonly currentRun?: string
  /** How many instants have had no run, because they were missed or because of `overlap: 'skip'`. */
  readonly skipped: number
  /** The last of those instants. */
  readonly lastSkippedAtMs?: number
  /** The last instant that got a run, and the key of that run. */
  readonly lastAtMs?: number
  readonly lastRun?: string
  /** The time of the latest `runNow`, and the key of its run. */
  readonly lastExtraAtMs?: number
  readonly lastExtraRun?: string
  /** Set if no live member would execute its runs. `problem` then says which work lacks one. */
  readonly lacksWorker?: true
  /** The keys of all its runs begin with this; see `system.runs.list`. */
  readonly runPrefix: string
  /** Why it cannot start runs, falls behind or may fire at unintended times, as text for people. */
  readonly problem?: string
  /** Set if the pause of all work keeps it from firing, as text for people. `isPaused` is about its own pause. */
  readonly pause?: string
}
