/**
 * The first stage of starting a run. It turns a call such as `fn.with(options).start(...args)` into a `PlannedStart`:
 * it checks the options, encodes the arguments, and generates a key if the caller gave none.
 *
 * Planning is synchronous and never asks the engine, so the arguments are captured at the moment of the call.
 * `run-creation.ts` then turns the plan into a row, and `../start/starter.ts` stores that.
 *
 * A *work* is a named set of functions, which can declare defaults for their runs. A caller that knows only its name
 * lacks those, and its plan then has `settings.given`, the names of the options that it has set. To *draw* a key is to
 * generate it. A `Claim` is the key that the start asks for, with what to do if that is taken.
 */
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { excerptOf } from '../../../base/excerpt.ts'
import { incarnationOf } from '../../../base/identifiers.ts'
import { checkOneOf, guessFor, unknownOptionIn, warnOnce } from '../../../base/option-checks.ts'
import { adviceFor } from '../../model/foreign-names.ts'
import { carrying, jobOptionNames, type JobSettings } from '../../model/job-options.ts'
import { withQueuePath } from '../../model/queue-names.ts'
import { conflictChoices, resolveRun } from '../../model/run-defaults.ts'
import { keyOfText } from '../../model/run-keys.ts'
import { type Retention, retentionMsDefault } from '../../model/run-retention.ts'
import type { TraceContext } from '../../../platform/tracer.ts'
import { notStartable, targetKey } from '../../model/work-targets.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { encodeAs } from '../../../core/store/engine-request.ts'
import type { RemoteTarget } from '../../model/start-target.ts'
import { acceptedInput, acceptedScheduleInput } from '../../replay/values/checked-arguments.ts'
import type { QueueTarget, RunCallOptions, StartOptions } from '../../run-types.ts'
import { cannotCancel, type Claim, missingKey, optionNeedingKey, replaceablesOf } from './key-reuse.ts'
import { contentBytesMax } from '../../../core/contents/interface.ts'

/** Starts with these options need a transaction of their own, so a schedule or a durable object cannot make them. */
const ownStartOptions = ['message', 'debounce', 'throttle', 'transaction'] as const
const optionNames = [
  'key',
  'replace',
  'onConflict',
  'deadlineMs',
  'retentionMs',
  ...jobOptionNames,
  ...ownStartOptions,
  'timeoutMs',
  'signal',
]
const optionsOfWith = [...optionNames, 'idempotent', 'on', 'allocation', 'onProgress']
const hints = adviceFor('startOptions')

export interface Call extends Retention {
  readonly functionName: string
  /** The encoded list of arguments. */
  readonly input: Uint8Array
  /** The deadline may be Infinity. */
  readonly deadlineMs: number
  /** The span under which the run is started. */
  readonly traceContext?: TraceContext | undefined
}

export interface PlannedStart extends Call, Claim, RunCallOptions {
  readonly url: string
  /** `url` is the identifier of a module that the system knows, so its files are not needed here. */
  readonly isIdentified?: true
  readonly isKeyDrawn: boolean
  /**
   * Set if the arguments have an asynchronous schema. It resolves to the `input` to store. If a caller does not await
   * it, only the worker checks the arguments.
   */
  readonly accepting: Promise<Uint8Array> | undefined
  readonly settings: JobSettings<QueueTarget>
  /** The function's imported defaults derive options, such as the group, from the arguments (`fromArguments`). */
  readonly followsArguments: boolean
  /**
   * Set if the work's stored defaults may still derive the key from the arguments. All attempts of the start share it.
   */
  readonly openKey: OpenKey | undefined
}

interface OpenKey {
  /** An option that makes no sense without a key, such as `replace`. The start is refused if it gets none. */
  readonly neededBy: string | undefined
  /** The key of the latest attempt. */
  tried?: string
}

interface CheckedOptions extends Pick<PlannedStart, 'settings' | 'replace' | 'deadlineMs'> {
  readonly target: RemoteTarget
  readonly retention: Retention
  /** Set if the arguments give the key. */
  readonly key: string | undefined
}

export class Planner {
  readonly #member: Participant
  /** The parts that all keys of one millisecond share. */
  #keyParts: { readonly atMs: number; readonly time: string; readonly drawer: string } | undefined
  /** Caches the checked options of the latest start, since the next start usually has the same options. */
  #checked: CheckedOptions | undefined
  #incarnation: string | undefined
  #keysDrawn = 0
  #startsWithKey = 0

  constructor(member: Participant) {
    this.#member = member
  }

  /**
   * @param target - a function from `system.open` or `system.import`, with the options that `with` gave it.
   * @param ofSchedule - set by a schedule, whose runs take no key from their arguments.
   * @throws CardumenError `option-invalid`, `name-invalid`, `cannot-travel`, `input-refused`.
   */
  plan(
    target: unknown,
    args: readonly unknown[],
    ofSchedule?: Pick<RemoteTarget, 'middleware' | 'defaults'>,
  ): PlannedStart {
    const remote = (target as { readonly [targetKey]?: () => RemoteTarget } | undefined)?.[targetKey]
    if (remote === undefined) throw notStartable(target)
    const found = remote()
    const unfit = ownStartOptions.find((option) => Reflect.get(found.options, option) !== undefined)
    if (unfit !== undefined)
      throw new CardumenError(
        'option-invalid',
        `A schedule or an object cannot start a run with the option "${unfit}".`,
      )
    const plan =
      ofSchedule === undefined ? this.planOf(found, args) : this.planOf({ ...found, ...ofSchedule }, args, true)
    if (plan.openKey?.neededBy !== undefined) throw missingKey(plan.openKey.neededBy)
    if (plan.replace?.includes('any') === true) throw cannotCancel('A schedule or an object')
    return plan
  }

  /**
   * Plans a start. The key is the caller's, or else one that the imported defaults derive from the arguments, or else a
   * drawn one. A drawn key may still be replaced if the defaults are unknown (`openKey`). A start with a chosen key
   * gets a `startId`, by which a repeated attempt recognises its own run.
   */
  planOf(target: RemoteTarget, args: readonly unknown[], isScheduled = false): PlannedStart {
    const { url, functionName } = target
    const options: StartOptions & RunCallOptions = target.options
    const { onConflict = target.defaults?.run?.onConflict, signal, timeoutMs } = options
    const input = encodeAs(`${functionName}: args`, args, contentBytesMax)
    const accepted = this.#accepted(target, input, isScheduled)
    const takesKey = !isScheduled && (options.key ?? options.debounce ?? options.throttle) === undefined
    const checked = this.#checked?.target === target ? this.#checked : this.#check(target, input, takesKey)
    const { settings, replace, retention, deadlineMs } = checked
    const chosen = options.key === undefined ? checked.key : keyOfText(options.key)
    const isKeyDrawn = chosen === undefined
    const neededBy = isKeyDrawn ? optionNeedingKey(options) : undefined
    const openKey = takesKey && settings.given !== undefined ? { neededBy } : undefined
    if (neededBy !== undefined && openKey === undefined) throw missingKey(neededBy)
    const key = chosen ?? this.drawKey()
    const traceContext = this.#member.tracer?.activeContext()
    return {
      url,
      functionName,
      input: accepted instanceof Promise ? input : accepted,
      accepting: accepted instanceof Promise ? accepted : undefined,
      key,
      isKeyDrawn,
      openKey,
      followsArguments: target.defaults?.run?.fromArguments !== undefined,
      startId: isKeyDrawn ? undefined : this.#drawStartId(),
      replace,
      onConflict: onConflict ?? (settings.given === undefined ? undefined : 'as-declared'),
      deadlineMs,
      retentionMs: retention.retentionMs,
      retentionByOutcome: retention.retentionByOutcome,
      settings: settings.carried ? settings : carrying(settings, target.middleware?.carry?.(), invalidOption),
      signal,
      timeoutMs,
      traceContext,
    }
  }

  /** The arguments after the function's schemas have checked them, or a promise of that if a schema is asynchronous. */
  #accepted(target: RemoteTarget, input: Uint8Array, isScheduled: boolean): Uint8Array | Promise<Uint8Array> {
    const { schema, functionName } = target
    if (schema === undefined) return input
    const accepted = isScheduled
      ? acceptedScheduleInput(schema, input, functionName, this.#member.clock.wallMs())
      : acceptedInput(schema, input, functionName)
    // The start may be refused for its options before this is awaited.
    if (accepted instanceof Promise) accepted.catch(() => undefined)
    return accepted
  }

  /** Checks the options, and merges them with the function's defaults if this process has those. */
  #check(target: RemoteTarget, input: Uint8Array, takesKey: boolean): CheckedOptions {
    checkStartOptions(target)
    const options: StartOptions & RunCallOptions = target.options
    if (options.onConflict !== undefined) checkOneOf('onConflict', options.onConflict, conflictChoices)
    const isOnlyNamed = target.defaults === undefined && workNameOf(target.url) !== undefined
    const resolved = resolveRun(
      withQueuePath(options),
      isOnlyNamed ? 'unknown' : target.defaults?.run,
      { input, takesKey },
      invalidOption,
    )
    const { settings, deadlineMs, key, retention = { retentionMs: retentionMsDefault } } = resolved
    const checked = { target, key, retention, deadlineMs, settings, replace: replaceablesOf(options) }
    warnOfTimeout(target.functionName, target.options)
    // Options with a list or an object are not cached, since the program may mutate them between two starts.
    const isFixed =
      (options.tags ?? options.backoff ?? options.replace ?? options.runAt ?? options.carried) === undefined &&
      typeof options.retentionMs !== 'object' &&
      target.defaults?.run?.fromArguments === undefined
    this.#checked = isFixed ? checked : undefined
    return checked
  }

  #drawStartId(): string {
    this.#incarnation ??= digits(incarnationOf(this.#member.address), 1)
    return `${this.#incarnation}-${(this.#startsWithKey++).toString(36)}`
  }

  /**
   * Generates a key for a run. Keys sort by time, which halves the cost of writing them. The member's incarnation
   * number and a counter make them unique in this system. The random part tells them from the keys of another system,
   * in case both pass them to the same outside service.
   */
  drawKey(): string {
    const { clock, address, random } = this.#member
    const atMs = Math.floor(clock.wallMs())
    if (this.#keyParts?.atMs !== atMs) {
      const drawer = digits(incarnationOf(address), 1) + digits(random.below(36 ** 4), 4)
      this.#keyParts = { atMs, time: digits(atMs, 9), drawer }
    }
    return `${this.#keyParts.time}${digits(this.#keysDrawn++, 4)}-${this.#keyParts.drawer}`
  }
}

/** Whether the key has the form of `drawKey`. Those of children and scheduled runs never have it. */
export function isDrawnKey(key: string): boolean {
  return /^[\da-z]{13,}-[\da-z]{5,}$/.test(key)
}

function digits(value: number, count: number): string {
  return Math.floor(value).toString(36).padStart(count, '0')
}

function checkStartOptions({ functionName, options }: RemoteTarget): void {
  // With a misspelt key, a repeated start would do the work twice.
  const unknown = unknownOptionIn(options, optionsOfWith)
  if (unknown !== undefined)
    throw new CardumenError(
      'option-invalid',
      `${functionName}: a start has no option "${excerptOf(unknown)}"; use with({ ${optionNames.join(', ')} }).`,
      { hint: hints.get(unknown) ?? guessFor(unknown, optionNames) },
    )
  const unfit = (['on', 'onProgress'] as const).find((option) => options[option] !== undefined)
  if (unfit !== undefined)
    throw new CardumenError(
      'option-invalid',
      `${functionName}: a durable run is bound neither to one member nor to its caller; leave out the option "${unfit}".`,
    )
}

/**
 * Warns if `timeoutMs` seems to be meant as a limit for each attempt. The mistake is easy to make, since that is what
 * it means in the options of a step.
 */
function warnOfTimeout(functionName: string, options: StartOptions & RunCallOptions): void {
  const { timeoutMs = Infinity, attempts, attemptTimeoutMs } = options
  if (timeoutMs === Infinity || attempts === undefined || attemptTimeoutMs !== undefined) return
  warnOnce(
    'CARDUMEN_START_TIMEOUT',
    `${functionName}: timeoutMs limits only how long the caller waits, not the attempts of the job.`,
    () => 'Set attemptTimeoutMs to limit each attempt, or to Infinity if they need no limit.',
  )
}
