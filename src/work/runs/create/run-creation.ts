/**
 * Turns a planned start (`planner.ts`) into the writes that create its run, and decides what happens if the key is
 * taken. It returns the writes without committing them, so that any transaction can include them: a direct start, a
 * schedule, or a parent that starts a child.
 *
 * A start passes through three forms:
 *
 * - The *template* has the module's identifier and the queue's id. It can be stored, and used on any member.
 * - The *declared* template also has the function's defaults. This matters if the caller names the work (a set of
 *   durable functions) without importing its definition. The defaults then come from the *declaration* that the work's
 *   workers have stored (`../code/declarations.ts`).
 * - The *change* adds the key and the time, and is ready to commit.
 *
 * While a template lacks the defaults, two of its fields stand in for them. `given` lists the options that the caller
 * has set, which the defaults must not override. `place` has the job's group and priority until its queue is known. A
 * *drawn* key is one that was generated because the caller gave none. A `Claim` is the key that a start asks for, with
 * what to do if it is taken, and has nothing to do with a worker's claim of a run.
 */
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { isSameCarriedValue } from '../../../base/codec/comparable-form.ts'
import type { Signal } from '../../../base/signal.ts'
import { isTemporaryFor } from '../../../base/temporary-errors.ts'
import { delayMsOf, type JobSettings } from '../../model/job-options.ts'
import { type OnConflict, type RunDeclaration, resolveStored } from '../../model/run-defaults.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { runSpan, type TraceContext } from '../../../platform/tracer.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import type { Participant } from '../../../core/store/participant.ts'
import type { Values } from '../../../core/contents/client.ts'
import type { StoredValue } from '../../../core/contents/interface.ts'
import type { QueueTarget, RunCallOptions } from '../../run-types.ts'
import { refuseCopiedModule } from '../code/copied-modules.ts'
import { type KnownDeclaration, KnownDeclarations } from '../code/declarations.ts'
import { movesFeature, underNameOf } from '../code/module-moves.ts'
import type { Versions } from '../code/module-versions.ts'
import type { KnownWorkers } from '../code/live-workers.ts'
import { cancellingRun, isBeingCancelled } from '../state/cancelling.ts'
import { firstRow, noChange, type RunChange, startOf, together } from '../state/run-transactions.ts'
import {
  type Claim,
  isFree,
  isFreedByCancellation,
  isPending,
  missingKey,
  replacementOf,
  vacate,
  withInstance,
} from './key-reuse.ts'
import { recallRuns } from '../state/fresh-claims.ts'
import { readRun, runIdOf, type RunRow, type RunSpec, type StoredRun } from '../state/rows.ts'
import { isSameCall, isSameFunction, type StoredCall } from '../state/same-call.ts'
import { sharedCallsFeature } from '../state/shared-calls.ts'
import { type Call, type PlannedStart, Planner } from './planner.ts'

/**
 * Whether the work's defaults may still derive the run's key from its arguments:
 * - `own`: no, the key has been chosen.
 * - `open`: yes, and the start will use that key.
 * - `provisional`: the caller has already been told a generated key. If the run needs another, the first worker that
 *   claims it changes the key (`../execute/late-key.ts`).
 */
type Keying = 'own' | 'open' | 'provisional'

/** The run that a start has created or found. */
export interface Started {
  readonly isNew: boolean
  /** The id of the run. Undefined if the key was generated. */
  readonly runId: string | undefined
}

/**
 * What a start does about its key. `again`: the run that had the key was removed or rewritten, so the start begins
 * again. `end-first`: that run must be cancelled and have ended before the start gets the key.
 */
type StartDecision =
  | { readonly kind: 'create'; readonly row: RunRow }
  | { readonly kind: 'replace'; readonly change: RunChange }
  | ({ readonly kind: 'existing' } & Started)
  | { readonly kind: 'again' }
  | { readonly kind: 'end-first'; readonly run: StoredRun; readonly isCancelling: boolean }

/** Templates are stored: fields may be added, never renamed. */
export interface RunTemplate extends Call, JobSettings {
  readonly module: string
}

export interface Declared {
  /** If the defaults could not be added here, the template still has `given`, and the run's first worker adds them. */
  readonly template: RunTemplate
  /**
   * The condition that the declaration is still the current one. Commit it with the start. If that fails, give its
   * conditions to `declarations.distrust`, which drops the cached declaration, and begin again.
   */
  readonly check: RunChange
  /** Set if the arguments give the key. */
  readonly key?: string | undefined
  /** The stored defaults have `fromArguments`, which derives options such as the key from the arguments. */
  readonly followsArguments?: boolean
  /** The stored defaults do not fit the options or arguments, so the run will fail at its first claim. */
  readonly refusal?: CardumenError
  /** The option `onConflict` of the stored defaults. */
  readonly onConflict?: OnConflict | undefined
}

/** A start whose key has been decided, with the defaults that decided it. */
export interface Keyed {
  readonly plan: PlannedStart
  readonly declared: Declared
}

/** What plans with the same module and queue have in common. */
export interface Destination {
  readonly module: string
  readonly queueId: string
}

type DraftSpec = { -readonly [Field in keyof RunSpec]: RunSpec[Field] }

export interface StartParts {
  readonly member: Participant
  readonly contents: Values
  readonly versions: Versions
  readonly workers: KnownWorkers
  /** Identifies the root directory from which this process resolves the paths of queues, as in `Declaration`. */
  readonly root?: number | undefined
  /**
   * Publishes this member's version of the module, so that older code does not get the run (`CodeOffer.beforeStart`).
   */
  beforeStart(this: void, module: string, url: string): Promise<void>
  /** Creates the queue if need be, and checks that this process may add jobs to it. */
  queueIdOf(this: void, queue: QueueTarget, options: RunCallOptions): Promise<string>
  /** Like `queueIdOf`, but undefined if that might create the queue. */
  knownQueueIdOf(this: void, path: string): Promise<string | undefined>
  /** Creates nothing. Unset for a thin client, which previews no start. */
  existingQueueIdOf?(this: void, path: string): Promise<string | undefined>
}

export class Starts {
  /** Whether any module of this system has ever been renamed (`../code/module-moves.ts`). */
  hasMoves = false
  /** Whether a run of this system has ever awaited a shared child. */
  hasSharedCalls = false
  readonly planner: Planner
  readonly declarations: KnownDeclarations
  readonly #parts: StartParts
  /** The declared queues that are being looked up, by their path and the declaration that must be current. */
  readonly #lookups = new Map<string, Promise<string | undefined>>()
  #jobsAdded = 0

  constructor(parts: StartParts) {
    this.#parts = parts
    this.planner = new Planner(parts.member)
    this.declarations = new KnownDeclarations(parts.member, parts.workers, parts.versions.order)
    parts.member.onceInUse(movesFeature, () => (this.hasMoves = true))
    parts.member.onceInUse(sharedCallsFeature, () => (this.hasSharedCalls = true))
  }

  /**
   * Resolves the start's module and queue to their identifiers. For a module that is a file, and not a work, it also
   * publishes the version of that file, so that workers know which code the run needs.
   * @throws CardumenError `module-failed`, or an error from opening the queue or from the engine.
   */
  async destinationOf({ url, isIdentified, settings: { job }, signal, timeoutMs }: PlannedStart): Promise<Destination> {
    const { versions, queueIdOf } = this.#parts
    const queueId = job === undefined ? '' : await queueIdOf(job.queue, { signal, timeoutMs })
    if (isIdentified === true || workNameOf(url) !== undefined) return { module: url, queueId }
    refuseCopiedModule(url)
    const module = await versions.idOf(url)
    if (workNameOf(module) === undefined) {
      await versions.announce(module, url)
      await this.#parts.beforeStart(module, url)
    }
    return { module, queueId }
  }

  async templateOf(plan: PlannedStart): Promise<RunTemplate> {
    return templateFor(plan, await this.destinationOf(plan))
  }

  /**
   * Adds the work's stored defaults to the template, if its caller has not imported the work's definition.
   * @param hasCaller - a mistake in the options is thrown. Otherwise the run fails with it at its first claim.
   * @throws CardumenError `option-invalid`, and what the engine throws.
   */
  declared(template: RunTemplate, hasCaller = false, keying: Keying = 'own'): Promise<Declared> {
    return this.#declared(template, hasCaller, keying, false)
  }

  /**
   * Like `declared`, for a caller that has read the declaration.
   * @param isPreview - it writes nothing. The template has no `job` if the declared queue does not exist yet.
   */
  declaredBy(known: KnownDeclaration, template: RunTemplate, isPreview: boolean): Promise<Declared> {
    return this.#declared(template, false, 'own', isPreview, known)
  }

  /**
   * Applies the stored defaults, or leaves that to the first worker that claims the run. They are left to the worker
   * if:
   *
   * - the declaration does not list the function;
   * - they would derive a key, but the caller has already been told another;
   * - they name a queue that this process cannot resolve or may not use;
   * - they conflict with the options, and there is no caller to throw that to.
   *
   * A cached declaration may be outdated. So before it causes an error or creates a queue, it is checked or read again.
   * The parameter `given` is a declaration that the caller has read, and is unrelated to `template.given`.
   */
  async #declared(
    template: RunTemplate,
    hasCaller: boolean,
    keying: Keying,
    isPreview: boolean,
    given?: KnownDeclaration,
  ): Promise<Declared> {
    if (template.given === undefined) return { template, check: noChange }
    const wasCached = this.declarations.cached(template.module) !== undefined
    const known = given ?? (await this.declarations.of(template.module))
    // `disputes` is set if live workers of the current release disagree with the stored defaults.
    if (known.disputes !== undefined && !isPreview) this.declarations.warnIfDisputed(known, template)
    const { functions, root, condition } = known
    const check = { conditions: [condition], then: [] }
    const defaults: RunDeclaration | undefined = functions.get(template.functionName)
    if (defaults === undefined) return { template, check }
    if (keying === 'provisional' && defaults.fromArguments?.key !== undefined) return { template, check }
    const { onConflict } = defaults
    let key: string | undefined
    try {
      const found = resolveStored(template, defaults, { input: template.input, takesKey: keying === 'open' })
      key = found.key
      let { resolved } = found
      const { job } = resolved
      if (job !== undefined && template.job === undefined) {
        // This process resolves paths from another root directory than the worker, so the path would name another
        // queue.
        if (root !== this.#parts.root) return { template, check, key, onConflict }
        const kept = wasCached && given === undefined ? check : noChange
        const queue = await (isPreview ? this.#parts.existingQueueIdOf?.(job.queue) : this.#lookUp(job.queue, kept))
        if (queue === undefined && !isPreview) {
          this.declarations.distrust([condition])
          return await this.declared(template, hasCaller, keying)
        }
        resolved = { ...resolved, job: queue === undefined ? undefined : { ...job, queue } }
      }
      return { template: resolved, check, key, onConflict, followsArguments: defaults.fromArguments !== undefined }
    } catch (error) {
      if (!isCardumenError(error) || isTemporaryFor('request', error)) throw error
      // Leave the defaults to the run's first worker, which may have a right to the queue that this process lacks.
      if (error.code !== 'option-invalid') return { template, check, key, onConflict }
      if (!hasCaller) return { template, check, key, onConflict, refusal: error }
      if (!wasCached) throw error
      this.declarations.distrust([condition])
      return await this.declared(template, hasCaller, keying)
    }
  }

  /**
   * Like `declared`, for a caller that has not been told a key yet. The resulting plan has the key to use.
   *
   * `plan.openKey` is set if the defaults may still derive the key from the arguments. All attempts of one start share
   * it. Its `tried` is the key of the latest attempt, which is kept if that attempt turns out to have created the run.
   * Its `neededBy` names an option, such as `replace`, that is refused if the defaults give no key.
   * @throws CardumenError `option-invalid`, and what the engine throws.
   */
  async keyed(plan: PlannedStart, template: RunTemplate): Promise<Keyed> {
    const { openKey, key: drawn } = plan
    const declared = await this.declared(template, true, openKey === undefined ? 'own' : 'open')
    if (openKey === undefined) return { plan, declared }
    let key = declared.key ?? drawn
    const { tried = key, neededBy } = openKey
    if (tried !== key) {
      // An attempt under the earlier declaration may have succeeded, and lost its reply.
      const run = await readRun(this.#parts.member.engine, tried)
      if (run !== undefined && (tried === drawn || run.row.startId === drawn)) key = tried
    }
    if (key === drawn && neededBy !== undefined) {
      if (await this.isCurrent(declared)) throw missingKey(neededBy)
      return await this.keyed(plan, template)
    }
    openKey.tried = key
    return { plan: key === drawn ? plan : { ...plan, key, isKeyDrawn: false, startId: drawn }, declared }
  }

  /**
   * Decides the key now, for a start whose commit cannot have the condition that the declaration is unchanged. That
   * costs a read even if the cached declaration gives no key, since a newer one may give a key or refuse the call.
   */
  async withFixedKey(plan: PlannedStart, template: RunTemplate): Promise<PlannedStart> {
    for (;;) {
      const keyed = await this.keyed(plan, template)
      if (await this.isCurrent(keyed.declared)) return keyed.plan
    }
  }

  /**
   * Returns the template to store for another process, which will create the run. If the start has a group or a
   * priority but no queue, the declared queue is added now, so that a mistake fails the call and not the run.
   * @throws CardumenError `option-invalid`, and what the engine throws.
   */
  async withFixedPlace(template: RunTemplate): Promise<RunTemplate> {
    return template.place === undefined ? template : await this.confirmed(template)
  }

  /**
   * Adds the defaults of the current release, for a caller whose commit cannot check them. It costs a read.
   * @throws CardumenError `option-invalid`, and what the engine throws.
   */
  async confirmed(template: RunTemplate): Promise<RunTemplate> {
    for (;;) {
      const declared = await this.declared(template, true)
      if (await this.isCurrent(declared)) return declared.template
    }
  }

  /** Asks the engine whether the declaration that was used is still current. If not, the next start reads it again. */
  isCurrent({ check }: Declared): Promise<boolean> {
    return this.#holds(check)
  }

  async #holds({ conditions }: RunChange): Promise<boolean> {
    const [condition] = conditions
    if (condition === undefined || (await this.#parts.member.engine.get(condition.key)) !== undefined) return true
    this.declarations.distrust(conditions)
    return false
  }

  /**
   * Resolves to the id of a declared queue, and creates the queue if need be. Undefined if the declaration is outdated
   * (`check`). The start's commit would find that out too, but only after the queue was created.
   */
  #lookUp(path: string, check: RunChange): Promise<string | undefined> {
    const { knownQueueIdOf, queueIdOf } = this.#parts
    const [condition] = check.conditions
    const find = async (): Promise<string | undefined> => {
      const known = condition && (await knownQueueIdOf(path))
      return known ?? ((await this.#holds(check)) ? await queueIdOf(path, {}) : undefined)
    }
    const name = `${path}\n${condition?.key}`
    let id = this.#lookups.get(name)
    if (id === undefined) {
      id = find().finally(() => this.#lookups.delete(name))
      this.#lookups.set(name, id)
    }
    return id
  }

  /** See `changeFor`. */
  changeOf(plan: PlannedStart, destination: Destination, defersDefaults: boolean): Promise<RunChange> {
    return this.changeFor(templateFor(plan, destination), plan, defersDefaults)
  }

  /**
   * Returns the change that creates the run, or `noChange` if the key already has a run of the same call. If the commit
   * fails a condition, call `declarations.distrust`, and then this again. One transaction must not have two changes for
   * one key. A generated key is assumed to be free.
   * @param defersDefaults - leaves the work's stored defaults to the first worker that claims the run.
   * @throws CardumenError `run-exists`, `run-cancelling`, and what the engine throws.
   */
  async changeFor(given: RunTemplate, claim: Claim, defersDefaults = false): Promise<RunChange> {
    const { member, contents } = this.#parts
    const { key, startId, startedAtMs, order, isKeyDrawn = false } = claim
    const { template, check } = defersDefaults
      ? { template: given, check: noChange }
      : await this.declared(given, false, isKeyDrawn ? 'provisional' : 'own')
    const input = await contents.store(template.input, rowNameOf(key), undefined, template.tags)
    const spec = this.specOf(template, input, startedAtMs, startId, order)
    const decision = await this.decide(isKeyDrawn ? undefined : await readRun(member.engine, key), spec, claim)
    if (decision.kind === 'existing') return noChange
    if (decision.kind === 'end-first') throw cancellingRun(key)
    if (decision.kind === 'again') return await this.changeFor(given, claim, defersDefaults)
    return together(check, decision.kind === 'create' ? startOf(key, decision.row) : decision.change)
  }

  /**
   * Decides what a start does, given the run that has its key. It tells these cases apart, in this order:
   *
   * - There is no such run, so it is created.
   * - The run is this start's own, from an earlier attempt.
   * - The run is over, because its retention has passed or `replace` covers its outcome. It is removed, and the start
   *   begins again.
   * - The run has not begun, and `replace` has `pending`. It is replaced, once any worker that has prefetched it has
   *   given it back (`recallRuns`).
   * - The run has to end first: its cancellation will free the key, or `replace` has `any`.
   * - Otherwise the start returns the existing run, provided that `checkSameCall` allows that.
   * @throws CardumenError `run-exists`, and what the engine throws.
   */
  async decide(existing: StoredRun | undefined, spec: RunSpec, claim: Claim): Promise<StartDecision> {
    if (existing === undefined) return creationOf(spec, claim)
    const { member, contents } = this.#parts
    const { engine, clock } = member
    const { isKeyDrawn, startId, replace } = claim
    const { row } = existing
    // An earlier attempt of this start succeeded, but its reply was lost.
    if (isKeyDrawn === true || (startId !== undefined && startId === row.startId))
      return { kind: 'existing', isNew: true, runId: startId }
    if (isFree(existing, clock.wallMs(), replace)) {
      await vacate({ engine, contents }, existing, claim, clock.wallMs())
      return { kind: 'again' }
    }
    if (replace?.includes('pending') === true && (await recallRuns(member, [existing]))) return { kind: 'again' }
    if (replace?.includes('pending') === true && isPending(row))
      return { kind: 'replace', change: replacementOf(existing, withInstance(spec, claim), clock.wallMs()) }
    const isCancelling = await isBeingCancelled(engine, existing, clock.wallMs())
    if (isCancelling ? isFreedByCancellation(row, clock.wallMs(), replace) : replace?.includes('any'))
      return { kind: 'end-first', run: existing, isCancelling }
    await this.checkSameCall(row, spec, claim, isCancelling)
    return { kind: 'existing', isNew: false, runId: runIdOf(row) }
  }

  /**
   * Checks that a start may return the run that has its key. It may if the function, the arguments and the `carried`
   * context (such as a tenant) are the same, or if the function is the same and `onConflict` is `use-existing`.
   * `underNameOf` allows for a module that was renamed since.
   * @throws CardumenError `run-exists`, `content-missing`.
   */
  async checkSameCall(existing: StoredCall, call: StoredCall, claim: Claim, isCancelling: boolean): Promise<void> {
    const { member, contents } = this.#parts
    const { key, replace } = claim
    const wanted = await underNameOf(member.engine, existing, call)
    if (isCancelling) {
      // A run that is being cancelled does no new work, so only an exact repeat of its start may return it.
      if (replace === undefined && (await isSameCall(contents, existing, wanted))) return
      throw new CardumenError(
        'run-exists',
        `The key ${JSON.stringify(key)} belongs to a run that is being cancelled.`,
        {
          hint: 'With replace: "failed" or "ended", the start waits for the end of that run and takes its key.',
        },
      )
    }
    const isOfFunction = isSameFunction(existing, wanted)
    if (isOfFunction && claim.onConflict === 'use-existing') return
    if (await isSameCall(contents, existing, wanted)) return
    if (isOfFunction && (await this.usesExisting(call, claim))) return
    if (isOfFunction && !isSameCarriedValue(existing.carried, call.carried)) throw carriesOtherValue(key)
    const other = isOfFunction ? 'with other arguments' : `of ${existing.functionName} in ${existing.module}`
    throw new CardumenError('run-exists', `The key ${JSON.stringify(key)} belongs to a run ${other}.`, {
      hint: 'Choose another key, or reach that run with system.runs.get(key). The option "replace" takes the key of a run that has ended or not begun, and onConflict: "use-existing" returns a run of the same function.',
    })
  }

  /**
   * Whether the start has `onConflict: 'use-existing'`, itself or through the work's defaults. It then returns a run of
   * its function even if the arguments differ. No commit will check the defaults, so they are read from the engine.
   */
  async usesExisting({ module, functionName }: Omit<StoredCall, 'input'>, { onConflict }: Claim): Promise<boolean> {
    if (onConflict !== 'as-declared') return onConflict === 'use-existing'
    return (await this.declarations.preview(module)).functions.get(functionName)?.onConflict === 'use-existing'
  }

  /** Finds the queue that a step has named by its path. */
  async resolve(settings: JobSettings, signal: Signal): Promise<JobSettings> {
    const { job } = settings
    if (job === undefined) return settings
    try {
      const queue = await this.#parts.queueIdOf(job.queue, { signal, timeoutMs: Infinity })
      return { ...settings, job: { ...job, queue } }
    } catch (error) {
      if (!isCardumenError(error)) throw error
      throw restated(error, { message: `A step cannot add a job to ${JSON.stringify(job.queue)}: ${error.message}` })
    }
  }

  /** The fields that a start gives the run's row. It turns the template's durations into times. */
  specOf(
    template: RunTemplate,
    input: StoredValue,
    startedAtMs: number = this.#parts.member.clock.wallMs(),
    startId?: string,
    order?: number,
  ): RunSpec {
    const { module, functionName, deadlineMs, retentionMs, job, retries, tags } = template
    const delayMs = delayMsOf(template, startedAtMs)
    const spec: DraftSpec = {
      module,
      functionName,
      input,
      startedAtMs,
      retentionMs,
      startId,
      job: this.placementOf(job, order),
      delayMs,
      retries,
      tags,
    }
    if (deadlineMs !== Infinity) spec.deadlineAtMs = startedAtMs + deadlineMs
    if (template.attemptTimeoutMs !== undefined) spec.attemptTimeoutMs = template.attemptTimeoutMs
    if (template.carried !== undefined) spec.carried = template.carried
    if (template.given !== undefined) spec.given = template.given
    if (template.place !== undefined) spec.place = template.place
    if (template.crashes !== undefined) spec.crashes = template.crashes
    if (template.retentionByOutcome !== undefined) spec.retentionByOutcome = template.retentionByOutcome
    const traceContext = template.traceContext ?? this.#newTrace(template)
    if (traceContext !== undefined) spec.traceContext = traceContext
    return spec
  }

  placementOf(job: JobSettings['job'], order?: number): RunSpec['job'] {
    return job && { queue: job.queue, group: job.group, priority: job.priority, order: order ?? this.#jobsAdded++ }
  }

  /** Gives a run that starts outside any span, such as a scheduled run, one trace for all its executions. */
  #newTrace({ module, functionName }: RunTemplate): TraceContext | undefined {
    const span = this.#parts.member.tracer?.startUnder(undefined, runSpan('producer', module, functionName))
    span?.end()
    return span?.context
  }
}

/** The message shows neither value, since the caller may be another tenant. */
export function carriesOtherValue(key: string): CardumenError {
  return new CardumenError(
    'run-exists',
    `The key ${JSON.stringify(key)} belongs to a run that carries another value.`,
    {
      hint: 'If the value is a tenant, put it into the key. If callers with different values may share a run, pass onConflict: "use-existing".',
    },
  )
}

/** The decision for a key that no run has. */
export function creationOf(spec: RunSpec, claim: Claim): StartDecision {
  return { kind: 'create', row: firstRow(withInstance(spec, claim)) }
}

/** Builds the template of a plan, given the identifiers of its module and queue. */
export function templateFor(plan: PlannedStart, { module, queueId }: Destination): RunTemplate {
  const { functionName, input, deadlineMs, retentionMs, retentionByOutcome, traceContext } = plan
  const { job, delayMs, runAtMs, retries, attemptTimeoutMs, crashes, tags, given, place, carried } = plan.settings
  const placed = job && { queue: queueId, group: job.group, priority: job.priority }
  const call = { module, functionName, input, deadlineMs, retentionMs, job: placed, delayMs, retries }
  let template: RunTemplate = tags === undefined ? call : { ...call, tags }
  if (attemptTimeoutMs !== undefined) template = { ...template, attemptTimeoutMs }
  if (runAtMs !== undefined) template = { ...template, runAtMs }
  if (carried !== undefined) template = { ...template, carried }
  if (given !== undefined) template = { ...template, given }
  if (place !== undefined) template = { ...template, place }
  if (crashes !== undefined) template = { ...template, crashes }
  if (retentionByOutcome !== undefined) template = { ...template, retentionByOutcome }
  return traceContext === undefined ? template : { ...template, traceContext }
}
