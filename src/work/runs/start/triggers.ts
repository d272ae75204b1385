/**
 * Implements the start options `debounce` and `throttle`, which merge a burst of starts into one run. Such a start is
 * called a *trigger*, and has a trigger key that the caller chooses. Triggers with one key share a run until that run
 * begins, and the run gets the arguments of the last. One row in the engine points to it:
 *
 *     durable/trigger/"MODULE"/"FUNCTION"/KEY    the latest run of the key; it is removed with that run
 *
 * Each run has its own generated run key, so a trigger that arrives while a run is executing starts the next run. The
 * new run lists the earlier ones in `follows`, and does not begin before they have finished
 * (`../execute/predecessors.ts`).
 */
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { isSameCarriedValue } from '../../../base/codec/comparable-form.ts'
import { checkOptionNames } from '../../../base/option-checks.ts'
import { attempt } from '../../../base/thrown.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import { checkDelay } from '../../model/job-options.ts'
import { triggerKeyOfText } from '../../model/run-keys.ts'
import { retentionFor, retentionTimesOf } from '../../model/run-retention.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { referenceConditions } from '../../../core/contents/interface.ts'
import type { StartOptions } from '../../run-types.ts'
import { namesOf, readMoves } from '../code/module-moves.ts'
import { isBeingCancelled } from '../state/cancelling.ts'
import { delayedState, firstRow, type RunChange, startOf, together, updateOf } from '../state/run-transactions.ts'
import { recallRuns } from '../state/fresh-claims.ts'
import { isPending } from '../create/key-reuse.ts'
import type { MessageParts } from '../wait/inbox-messages.ts'
import {
  endOf,
  readableRunsAt,
  readRun,
  type RunRow,
  type RunSpec,
  scoped,
  type StoredRun,
  unlessUnreadable,
} from '../state/rows.ts'
import type { PlannedStart } from '../create/planner.ts'
import type { RunTemplate, Starts } from '../create/run-creation.ts'

export interface Trigger {
  readonly kind: 'debounce' | 'throttle'
  readonly key: string
  readonly periodMs: number
  /** The limit may be Infinity. */
  readonly maxWaitMs: number
}

interface TriggerRow {
  readonly run: string
  readonly dueAtMs: number
  /** The generated key of the latest start, by which a retried start recognises its own write. */
  readonly start: string
}

/** @throws CardumenError `option-invalid`, `name-invalid`. */
export function triggerOf(options: StartOptions): Trigger | undefined {
  const kind = options.debounce === undefined ? 'throttle' : 'debounce'
  const given = options[kind]
  if (given === undefined) return undefined
  const others = ['key', 'delayMs', 'runAt', 'message', 'transaction', 'throttle'] as const
  const unfit = others.find((option) => option !== kind && options[option] !== undefined)
  if (unfit !== undefined)
    throw new CardumenError(
      'option-invalid',
      `The option "${kind}" chooses the run and its time; leave out "${unfit}".`,
    )
  if (Object(given) !== given) throw invalidOption(kind, given, '{ key, periodMs }')
  checkOptionNames(kind, given, ['key', 'periodMs', ...(kind === 'debounce' ? ['maxWaitMs'] : [])])
  const maxWait = options.debounce?.maxWaitMs ?? Infinity
  const key = triggerKeyOfText(`${kind}.key`, given.key)
  const periodMs = checkDelay(`${kind}.periodMs`, given.periodMs, invalidOption)
  const maxWaitMs = maxWait === Infinity ? Infinity : checkDelay('debounce.maxWaitMs', maxWait, invalidOption)
  return { kind, key, periodMs, maxWaitMs }
}

/**
 * Resolves to the key of the run that will have these arguments, unless a later trigger brings others. If the key's
 * latest run has not begun, the trigger is merged into it. Otherwise it creates a run. The commit requires that the
 * trigger's row is unchanged, so after a race with another trigger the loop decides again.
 */
export async function startTriggered(
  { member, contents, starts }: MessageParts & { readonly starts: Starts },
  plan: PlannedStart,
  trigger: Trigger,
  guard: WriteGuard,
): Promise<string> {
  const { engine, clock } = member
  const template = await starts.templateOf(plan)
  const modules = starts.hasMoves ? namesOf(await readMoves(engine), template.module) : [template.module]
  const rowKeys = modules.map(
    (module) => scoped(scoped('durable/trigger/', module), template.functionName) + trigger.key,
  )
  for (;;) {
    // The row stays under the name that the module had when the row was created.
    const entries = await Promise.all(rowKeys.map((key) => engine.get(key)))
    const [entry] = entries.filter((each) => each !== undefined).sort((left, right) => right.revision - left.revision)
    const rowKey = entry?.key ?? (rowKeys[0] as string)
    const last = entry && triggerRowOf(entry)
    // An earlier attempt of this very start may have succeeded, and lost its answer.
    if (last?.start === plan.key) return last.run
    if (guard.mayHaveWritten && (await engine.runs.read([plan.key])).length > 0) return plan.key
    const latest = last && (await readRun(engine, last.run).catch(unlessUnreadable))
    // A worker may have prefetched the run without beginning it. It must give it back first.
    if (latest !== undefined && (await recallRuns(member, [latest], guard.signal))) continue
    const isOpen =
      latest !== undefined && isPending(latest.row) && !(await isBeingCancelled(engine, latest, clock.wallMs()))
    // Share the run only if the carried values (such as the tenant) match. A start for another tenant must neither
    // replace this run's arguments, nor get its result.
    const isShared =
      isOpen &&
      (isSameCarriedValue(latest.row.carried, template.carried) || (await starts.usesExisting(template, plan)))
    const pending = isShared ? latest : undefined
    const run = pending?.key ?? plan.key
    const declared = await starts.declared(template, true)
    const input = await contents.store(plan.input, rowNameOf(run), undefined, declared.template.tags)
    const follows = pending === undefined && latest !== undefined ? await runsToFollow(engine, latest) : undefined
    const nowMs = clock.wallMs()
    const dueAtMs = dueAtMsOf(trigger, last, pending, nowMs, isOpen)
    const change =
      pending === undefined
        ? startOf(
            run,
            firstRow({
              ...firstSpec(starts.specOf(declared.template, input, nowMs), trigger, rowKey, dueAtMs),
              follows,
            }),
          )
        : mergeInto(
            pending,
            input,
            dueAtMs,
            nowMs,
            declared.template,
            declared.followsArguments ?? plan.followsArguments,
          )
    const value = encodeRow({ run, dueAtMs, start: plan.key } satisfies TriggerRow)
    const own: RunChange = { conditions: [asRead(rowKey, entry)], then: [{ kind: 'put', key: rowKey, value }] }
    if ((await guard.transact(together(declared.check, change, own))).succeeded) return run
    starts.declarations.distrust(declared.check.conditions)
  }
}

/**
 * The unfinished runs that a new run must wait for. It includes those that the latest run was waiting for, since the
 * latest may have been cancelled before they finished.
 */
async function runsToFollow(engine: Engine, latest: StoredRun): Promise<readonly string[] | undefined> {
  const { follows } = latest.row
  const earlier = follows === undefined ? [] : await readableRunsAt(engine, follows)
  const keys = [...earlier, latest].filter(({ row }) => mayGoOn(row)).map(({ key }) => key)
  return keys.length > 0 ? keys : undefined
}

/**
 * Whether the run may still do its work without a retry. A run that stopped because no code fits it counts, since it
 * continues by itself when other code is deployed.
 */
export function mayGoOn(row: RunRow): boolean {
  return row.state.kind === 'stopped' ? row.state.isMisfit === true : endOf(row) === undefined
}

/**
 * Whether the run has finished and its trigger key has a later run. A retry of it could then overlap that run, or bring
 * back older arguments.
 */
export async function isSuperseded(engine: Engine, run: StoredRun): Promise<boolean> {
  return !mayGoOn(run.row) && (await hasLaterRun(engine, run))
}

/** Whether the run was debounced or throttled, and its key has had another run since. */
export async function hasLaterRun(engine: Engine, { key, row }: StoredRun): Promise<boolean> {
  if (row.trigger === undefined) return false
  const entry = await engine.get(row.trigger)
  return (entry && triggerRowOf(entry))?.run !== key
}

/**
 * When the run is due. A debounce waits for the period after each trigger, but no longer than `maxWaitMs` after the
 * first. A throttle runs at once the first time, and after that no sooner than one period after the last run was due.
 */
function dueAtMsOf(
  { kind, periodMs, maxWaitMs }: Trigger,
  last: TriggerRow | undefined,
  pending: StoredRun | undefined,
  nowMs: number,
  isLastOpen: boolean,
): number {
  if (kind === 'debounce') return Math.min(nowMs + periodMs, (pending?.row.startedAtMs ?? nowMs) + maxWaitMs)
  if (last === undefined) return nowMs
  if (pending !== undefined) return last.dueAtMs
  // The last run may have been cancelled before its time, or the clock was set back.
  return Math.max(nowMs, (isLastOpen ? last.dueAtMs : Math.min(last.dueAtMs, nowMs)) + periodMs)
}

/** A throttled run is kept for at least the period, since the trigger's row is deleted with the run. */
function firstSpec(spec: RunSpec, { kind, periodMs }: Trigger, rowKey: string, dueAtMs: number): RunSpec {
  const delayMs = dueAtMs - spec.startedAtMs
  const leastMs = kind === 'throttle' ? periodMs : 0
  const { retentionMs, retentionByOutcome } = retentionFor(retentionTimesOf(spec), {
    done: leastMs,
    failed: leastMs,
    cancelled: leastMs,
  })
  return {
    ...spec,
    retentionMs,
    retentionByOutcome,
    trigger: rowKey,
    ...(delayMs > 0 && { delayMs }),
    ...(spec.given !== undefined && leastMs > 0 && { throttledMs: leastMs }),
  }
}

/**
 * Gives the run the arguments, carried value and deadline of the latest start. A run that stays due keeps its position in its queue.
 * @param followsArguments - it also gets the group and the tags, which would otherwise describe other arguments.
 */
function mergeInto(
  run: StoredRun,
  input: RunSpec['input'],
  dueAtMs: number,
  nowMs: number,
  { deadlineMs, carried, job, tags }: RunTemplate,
  followsArguments: boolean,
): RunChange {
  const deadlineAtMs = deadlineMs === Infinity ? undefined : nowMs + deadlineMs
  const later = dueAtMs > nowMs && {
    delayMs: dueAtMs - run.row.startedAtMs,
    state: delayedState({ deadlineAtMs }, dueAtMs),
  }
  // A run with `given` still lacks its function's defaults, which will derive these from the arguments later.
  const isResolved = run.row.given === undefined
  const taken = followsArguments &&
    isResolved && { tags, job: run.row.job && { ...run.row.job, group: job?.group ?? '' } }
  const referenced = { conditions: referenceConditions(input, rowNameOf(run.key)), then: [] }
  return together(updateOf(run, { input, carried, deadlineAtMs, ...later, ...taken }), referenced)
}

/** A row that cannot be read is written again by the next trigger. */
function triggerRowOf(entry: Entry): TriggerRow | undefined {
  const row = attempt(() => decodeRow(entry) as Partial<TriggerRow>)
  return typeof row?.run === 'string' && typeof row.dueAtMs === 'number' ? (row as TriggerRow) : undefined
}
