/**
 * The methods of a run's `step`. Each checks its arguments, and turns the call into a `StepRequest`: a description of a
 * callback to run, a sleep, a message to receive or a child run to start. `function-call.ts` then makes that a pending
 * step.
 *
 * This file also builds the key of each step, which is the same in every attempt, and serves as an idempotency key.
 *
 * A step's *body* is its callback, and its *undo* is a second callback that reverses it if the run fails. A *scope* is
 * one call of `step.all` or `step.race`. A *token* is a secret text with which an outside caller answers a run. A
 * *work* is a named set of functions, which can declare defaults for their steps and runs.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { isSchema } from '../../base/schema-check.ts'
import type { Signal } from '../../base/signal.ts'
import { toUtf8 } from '../../base/text.ts'
import { textOf } from '../../base/thrown.ts'
import { checkFlag, type Refusal } from '../../base/option-checks.ts'
import { type Duration, millisecondsOf, type PointInTime } from '../../base/temporal.ts'
import { adviceFor, refusingMethods } from '../model/foreign-names.ts'
import {
  checkDelay,
  checkOptions,
  jobOptionNames,
  type JobSettings,
  pauseMsAfter,
  retriesOf,
  timeOf,
} from '../model/job-options.ts'
import type { StepIdentity } from '../model/journal.ts'
import { checkQueueText, withQueuePath } from '../model/queue-names.ts'
import { keyOfText } from '../model/run-keys.ts'
import type { HasOutput } from '../../platform/run-output.ts'
import { transactOf } from '../../platform/sql-libraries.ts'
import {
  checkOnConflict,
  type OnConflict,
  resolveRun,
  type RunDeclaration,
  withDefaults,
} from '../model/run-defaults.ts'
import { defaultsIn, type WorkTarget, workTargetOf } from '../model/work-targets.ts'
import { type Retention } from '../model/run-retention.ts'
import { isMessageDefinition, type MessageDefinition } from '../message-definition.ts'
import { type Activity, onActivityKey } from './waiting/activities.ts'
import {
  bodySourceKey,
  type ChildOptions,
  type CurrentRun,
  type ReceiveOptions,
  type Step,
  type StepContext,
  type StepOptions,
  stepOutputKey,
  type TokenOptions,
  type TransactionStepOptions,
  type TransactionUndoOption,
  type UndoOption,
  type WithSource,
} from './step.ts'
import { type AllInput, newInput, type RaceTracker, trackerKey, trackMap } from './waiting/races.ts'
import { type Mapper, mapSteps } from './step-map.ts'
import { isAnswerName, parseToken, type Token } from './values/token-text.ts'

const nameLengthMax = 256
/** The usual limit for idempotency keys. */
const keyLengthMax = 255
const searchedLevelsMax = 8
const labelsShownMax = 3
const undoOptionNames = ['undo', 'undoUnknown', 'undoOptions']
const bodyOptionNames = ['attempts', 'backoff', 'timeoutMs', 'once', 'repeatable', 'cancellable', ...undoOptionNames]
const stepHints = adviceFor('stepOptions')
const childHints = adviceFor('startOptions')
const refusals = Object.create(null, refusingMethods('step')) as object
const isolations = ['read committed', 'repeatable read', 'serializable']

export interface BodyRequest {
  readonly type: 'step'
  readonly body: (context: StepContext) => unknown
  readonly attempts: number
  readonly timeoutMs: number | undefined
  readonly once: boolean
  /** If undefined, an enclosing `step.cleanup` decides. */
  readonly repeatable: boolean | undefined
  /** Set if its result is a token. */
  readonly drawToken?: () => string
  readonly cancellable: boolean
  readonly undo?: UndoRequests | undefined
  /** Set for `step.transaction`. If its body throws, the database has usually told us whether it has committed. */
  readonly isTransaction?: true
  readonly hasUndoTransaction?: true
  /** Set for an item of a `step.map`. */
  readonly map?: AllInput
  pauseMsAfter(attempt: number, subject: string): number
}

/**
 * The undo of a step, for each kind of outcome: `ofResult` if the body has returned, and `ofUnknown` if it gave no
 * result but may have taken effect.
 */
export interface UndoRequests {
  readonly ofResult: (readResult: () => unknown) => BodyRequest
  readonly ofUnknown: ((stepKey: string) => BodyRequest) | undefined
}

export interface ReceiveRequest {
  readonly type: 'receive'
  /** Keyed by message name. */
  readonly schemas: ReadonlyMap<string, StandardSchemaV1>
  /** The result names the message. */
  readonly isAny: boolean
  /** Set if the message is the answer to this token. */
  readonly token?: Token
  readonly timeoutMs: number | undefined
}

export interface Call {
  readonly functionName: string
  /** The encoded list of arguments. */
  readonly value: Uint8Array
}

export interface ChildRequest extends Call {
  readonly type: 'call' | 'start'
  readonly target: unknown
  readonly module?: string
  readonly settings?: JobSettings
  readonly retention?: Retention
  readonly key?: string
  /** Only with a `key`. */
  readonly onConflict?: OnConflict
  readonly deadlineMs?: number
  readonly undo?: UndoRequests | undefined
  /** The child's `carry` has thrown this. The step fails with it, unless the child has been started already. */
  readonly refusal?: { readonly error: unknown }
}

export type StepRequest =
  BodyRequest | ReceiveRequest | ChildRequest | { readonly type: 'sleep'; durationMsFrom(nowMs: number): number }

export interface ScopeRequest {
  readonly kind: 'all' | 'race'
  readonly name: string
  readonly branches: readonly (readonly [name: string, work: () => unknown])[]
}

/** What the methods of `step` need from the call of the function that they belong to (`function-call.ts`). */
export interface StepHandler {
  /** Other code reads these three from the `step`, under symbols. */
  readonly onActivity: (activity: Activity) => void
  readonly replayer: HasOutput
  readonly tracker: RaceTracker
  readonly run: CurrentRun
  ask(name: string, request: StepRequest): Promise<unknown>
  log(this: void, ...values: readonly unknown[]): void
  /** A call of `step` is about to reject, because it is not valid. */
  onRefused(): void
  continueAs(call: Call): void
  askedCount(): number
  signal(): Signal
  /** Calls `work` with a `step` whose steps are a cleanup. */
  cleanUp(work: () => unknown, isRepeatable: boolean | undefined): unknown
  /** Implements `step.pointOfNoReturn`. */
  dropUndos(): Promise<void>
  patched(name: string): boolean
  now(this: void): number
  /** The body with which a test replaces the body of this `step.map`. */
  mapBodyOf(name: string): (() => unknown) | undefined
  openScope(request: ScopeRequest): Promise<unknown>
  /** `lifeMs` may be Infinity. */
  drawToken(lifeMs: number): string
  /** Undefined for a function of a module. */
  ownTarget(): WorkTarget | undefined
  exportNameOf(target: unknown): string | undefined
  encode(value: unknown, subject: string): Uint8Array
}

/**
 * Creates the `step` of one function, branch or cleanup. It is a proxy, so that its methods are built on first use. The
 * names of other libraries' methods (`refusals`) lead to an error that says what to use instead.
 */
export function stepOver(handler: StepHandler): Step {
  const step = (name: string, body: BodyRequest['body'], options?: StepOptions): Promise<never> =>
    checkedCall(handler, name, () =>
      handler.ask(name, bodyRequest(name, body, withStepDefaults(handler, options ?? {}))),
    )
  // Making the methods costs as much as a step does, and most runs use none.
  let methods: object | undefined
  const get = (_: unknown, name: string | symbol): unknown => {
    if (typeof name === 'string')
      return Reflect.get((methods ??= methodsOf(handler)), name) ?? Reflect.get(refusals, name)
    if (name === onActivityKey) return handler.onActivity
    if (name === stepOutputKey) return handler.replayer
    return name === trackerKey ? handler.tracker : undefined
  }
  return new Proxy(step, { get }) as unknown as Step
}

function withStepDefaults<Options extends StepOptions>(handler: StepHandler, options: Options): Options {
  const defaults = handler.ownTarget()?.defaults?.steps
  const fitting = defaults !== undefined && options.once === true ? { timeoutMs: defaults.timeoutMs } : defaults
  return withDefaults<StepOptions>(fitting, options) as Options
}

/** A call that is not valid rejects instead of throwing. */
function checkedCall(handler: StepHandler, name: string, begin: () => Promise<unknown>): Promise<never> {
  try {
    checkName(name)
    return begin() as Promise<never>
  } catch (error) {
    handler.onRefused()
    return Promise.reject(error as Error)
  }
}

/**
 * Builds the methods of `step`. Most only describe a request and pass it to `handler.ask`. `cleanup`, `all`, `race` and
 * `map` call the program's code instead, which asks for steps itself.
 */
function methodsOf(handler: StepHandler): Pick<Step, keyof Step> {
  const attempt = (name: string, begin: () => Promise<unknown>): Promise<never> => checkedCall(handler, name, begin)
  const ask = (name: string, request: () => StepRequest): Promise<never> =>
    attempt(name, () => handler.ask(name, request()))
  const child =
    (type: ChildRequest['type'], options?: ChildOptions) =>
    (name: string, target: unknown, ...args: readonly unknown[]) =>
      ask(name, () => withSettings(childRequest(type, name, target, args, handler), name, options, handler))
  // Async, so that the promise is rejected in the run's asynchronous context, and the run can claim the rejection.
  const scope = (kind: ScopeRequest['kind']) => async (name: string, branches: unknown) =>
    await attempt(name, () => handler.openScope(scopeRequest(kind, name, branches)))
  return {
    run: handler.run,
    within: 'function',
    log: handler.log,
    now: handler.now,
    get signal() {
      return handler.signal()
    },
    cleanup: (work, options) =>
      attempt('cleanup', () => {
        if (typeof work !== 'function')
          throw invalidOption(
            'The argument of step.cleanup',
            `of type ${typeof work}`,
            'a function, such as () => step(…)',
          )
        if (options !== undefined) checkOptions(options, ['repeatable'], refusalOf('cleanup'))
        checkFlag('repeatable of step.cleanup', options?.repeatable)
        return Promise.resolve(handler.cleanUp(work, options?.repeatable))
      }),
    pointOfNoReturn: () => handler.dropUndos(),
    patched: (name) => attempt(name, () => Promise.resolve(handler.patched(name))),
    transaction: (name, database, body, options) =>
      ask(name, () =>
        transactionRequest(
          name,
          database,
          body as TransactionBody,
          withStepDefaults(handler, (options ?? {}) as TransactionStepOptions),
        ),
      ),
    sleep: (name: unknown, time?: unknown) =>
      ask(name as string, () => sleepRequest(name as string, time as Duration | PointInTime)),
    receive(message: string | MessageDefinition, second?: StandardSchemaV1 | ReceiveOptions, third?: ReceiveOptions) {
      const [name, schema, options] = isMessageDefinition(message)
        ? [message.name, message.schema, second as ReceiveOptions | undefined]
        : [message, second as StandardSchemaV1, third]
      return ask(name, () => receiveRequest(name, new Map([[name, schema]]), false, options ?? {}))
    },
    receiveAny: (name: string, schemas: object, options?: ReceiveOptions) =>
      ask(name, () => receiveRequest(name, schemasByName(name, schemas), true, options ?? {})),
    continueAs: (target, ...args) =>
      attempt('continueAs', () => {
        handler.continueAs(callOf('step.continueAs', target, args, handler))
        return new Promise(() => undefined)
      }),
    map: (name, items, body, options) =>
      attempt(name, () => {
        const input = newInput()
        const mapper = mapperOf(name, input, handler)
        return trackMap(mapSteps(mapper, name, items, handler.mapBodyOf(name) ?? body, options ?? {}), input)
      }),
    all: scope('all'),
    race: scope('race'),
    createToken: (name, options) => ask(name, () => tokenRequest(name, options ?? {}, handler)),
    waitForToken: (name, token, schema, options) =>
      ask(name, () => tokenWaitRequest(name, token, schema, options ?? {})),
    call: child('call'),
    start: child('start'),
    with: (options: ChildOptions) => ({ call: child('call', options ?? {}), start: child('start', options ?? {}) }),
  }
}

/**
 * The key of a step, and of the run that it starts. Other systems store these keys, so the form must never change. The
 * *generation* grows with each `step.continueAs`, and `repeats` with each retry that must execute a successful step
 * again. Both give the step a new key.
 */
export function stepKey(runKey: string, { name, occurrence, repeats }: StepIdentity, generation = 0): string {
  const occurrenceSuffix = occurrence === 0 ? '' : `#${occurrence + 1}`
  const repeatSuffix = repeats === undefined ? '' : `@${repeats + 1}`
  const step = encodeURIComponent(name) + occurrenceSuffix + repeatSuffix
  return keyBelow(runKey, generation, step)
}

/** @param step - the last part of a step's key. */
export function keyBelow(runKey: string, generation: number, step: string): string {
  const key = `${encodeURI(runKey.toWellFormed())}${generation === 0 ? '' : `/@${generation + 1}`}/${step}`
  if (key.length <= keyLengthMax) return key
  const digest = sha256(toUtf8(key)).toHex()
  return `${key.slice(0, keyLengthMax - digest.length - 1)}#${digest}`
}

/** What all keys of `keyBelow` begin with if their steps begin with `stem`, also those that are shortened. */
export function prefixBelow(runKey: string, generation: number, stem: string): string {
  return keyBelow(runKey, generation, stem).slice(0, keyLengthMax - 2 * sha256.outputLen - 1)
}

/**
 * Where to search for the descendants of a run that have no keys of their own. Each level escapes the key above it
 * again, so most keys have one prefix, and some have one for each level. Other runs may have these prefixes too.
 */
export function descendantPrefixesOf(runKey: string): string[] {
  const prefixes = new Set<string>()
  for (let [key, level] = [runKey, 0]; level < searchedLevelsMax; level++) {
    prefixes.add(prefixBelow(key, 0, ''))
    key = encodeURI(key.toWellFormed()).slice(0, keyLengthMax)
  }
  return [...prefixes]
}

/**
 * Distinguishes several steps that await one shared child. It is derived from the step's id, since a replay may ask in
 * another order.
 */
export function callNumberOf(id: string): number {
  return 1 + Number.parseInt(sha256(toUtf8(id)).subarray(0, 6).toHex(), 16)
}

/** Names a step in a message. */
export function labelOf({ type, name, occurrence }: StepIdentity): string {
  return `${type === 'step' ? type : `step.${type}`} ${JSON.stringify(name)}${occurrence === 0 ? '' : ` (number ${occurrence + 1})`}`
}

export function listOf(labels: readonly string[], separator = ', '): string {
  const more = labels.length - labelsShownMax
  return labels.slice(0, labelsShownMax).join(separator) + (more > 0 ? ` and ${more} more` : '')
}

/** A sentence that lists a run's unread messages, for a run that has waited for another name. Empty if there are none. */
export function unreadText(names: Iterable<string>): string {
  const quoted = [...new Set(names)].filter((name) => !isAnswerName(name)).map((name) => JSON.stringify(name))
  return quoted.length === 0 ? '' : `The run has unread messages: ${listOf(quoted)}.`
}

function checkName(name: unknown): void {
  if (typeof name === 'string' && name !== '' && name.length <= nameLengthMax && name.isWellFormed()) return
  const order =
    typeof name === 'string'
      ? ''
      : ' It comes first, as in step(name, body), step.sleep(name, milliseconds) and step.call(name, work.fn, ...args).'
  throw new CardumenError(
    'name-invalid',
    `The step name "${excerptOf(name)}" is not valid: use a string of 1 to ${nameLengthMax} characters.${order}`,
  )
}

export function bodyRequest(name: string, body: BodyRequest['body'], options: StepOptions & UndoOption): BodyRequest {
  const invalid = refusalOf(name)
  if (typeof body !== 'function') throw invalid('The body', `of type ${typeof body}`, 'a function')
  checkOptions(options, bodyOptionNames, invalid, stepHints)
  const retries = retriesOf(options, invalid)
  const { attempts } = retries
  const { once = false, cancellable = true, repeatable } = options
  if (typeof once !== 'boolean') throw invalid('once', once, 'true or false')
  if (typeof cancellable !== 'boolean') throw invalid('cancellable', cancellable, 'true or false')
  if (repeatable !== undefined && typeof repeatable !== 'boolean')
    throw invalid('repeatable', repeatable, 'true or false')
  if (repeatable === true && (once || options.undo !== undefined))
    throw invalid('repeatable', repeatable, 'left out for a step that runs once or has an undo')
  if (once && attempts > 1) throw invalid('attempts', attempts, '1 for a step that runs once')
  const timeoutMs = timeoutOf(name, options.timeoutMs)
  return {
    type: 'step',
    body,
    attempts,
    once,
    repeatable: once ? false : repeatable,
    cancellable,
    undo: undoRequestsOf(name, options, options),
    timeoutMs,
    pauseMsAfter: (attempt, subject) => pauseMsAfter(retries, attempt, subject),
  }
}

/** The result of an undo is not kept. */
function undoRequestsOf(name: string, options: UndoOption, defaults: StepOptions): UndoRequests | undefined {
  const { undo, undoUnknown, undoOptions } = options
  if (undo === undefined && undoUnknown === undefined && undoOptions === undefined) return undefined
  const invalid = refusalOf(name)
  if (undoUnknown !== undefined && typeof undoUnknown !== 'function')
    throw invalid('undoUnknown', `of type ${typeof undoUnknown}`, 'a function')
  checkOptions(undoOptions ?? {}, ['attempts', 'backoff', 'timeoutMs'], refusalOf(`${name}.undo`))
  const { attempts = defaults.attempts, backoff = defaults.backoff, timeoutMs = defaults.timeoutMs } = undoOptions ?? {}
  const request = bodyRequest(`${name}.undo`, () => undefined, { attempts, backoff, timeoutMs, cancellable: false })
  if (typeof undo !== 'function') throw invalid('undo', `of type ${typeof undo}`, 'a function')
  const requestOf = (work: BodyRequest['body']): BodyRequest => ({
    ...request,
    body: async (context) => {
      await work(context)
    },
  })
  return {
    ofResult: (readResult) => requestOf((context) => undo(readResult(), context)),
    ofUnknown: undoUnknown && ((key) => requestOf((context) => undoUnknown(key, context))),
  }
}

type TransactionBody = ((transaction: object, context: StepContext) => unknown) & Omit<WithSource, never>

/**
 * The journal records a transaction as a plain step. Its body is wrapped so that the result is committed in the
 * program's database together with its writes, as a *receipt*. A repeated attempt finds that receipt, and does not
 * write again. `undoTransaction` is wrapped likewise.
 */
function transactionRequest(
  name: string,
  database: object,
  body: TransactionBody,
  options: TransactionStepOptions & TransactionUndoOption,
): BodyRequest {
  const invalid = refusalOf(name)
  const transact = transactOf(database)
  if (transact === undefined)
    throw invalid(
      'The database',
      'not valid',
      'a Pool of pg, an sql of postgres, a database of Drizzle, Knex or Kysely, a PrismaClient, a Sequelize or a DataSource of TypeORM, and not a transaction or a single client',
    )
  if (typeof body !== 'function') throw invalid('The body', `of type ${typeof body}`, 'a function')
  checkOptions(
    options,
    [
      'attempts',
      'backoff',
      'timeoutMs',
      'repeatable',
      'cancellable',
      ...undoOptionNames,
      'undoTransaction',
      'isolation',
    ],
    invalid,
    stepHints,
  )
  const { isolation, undoTransaction, ...others } = options
  if (isolation !== undefined && !isolations.includes(isolation))
    throw invalid('isolation', isolation, `one of: ${isolations.join(', ')}`)
  const step = { database, transact, body, isolation, timeoutMs: timeoutOf(name, others.timeoutMs) }
  const attempt: WithSource = async (context) =>
    await (await import('./transactions/receipts.ts')).attemptWithReceipt(step, context)
  attempt[bodySourceKey] = body[bodySourceKey] ?? body
  if (undoTransaction === undefined) return { ...bodyRequest(name, attempt, others), isTransaction: true }
  if (typeof undoTransaction !== 'function')
    throw invalid('undoTransaction', `of type ${typeof undoTransaction}`, 'a function')
  if (others.undo !== undefined) throw invalid('undo', 'given too', 'left out if the step has undoTransaction')
  const timeoutMs = others.undoOptions?.timeoutMs ?? others.timeoutMs
  const undo = (result: unknown, context: StepContext): unknown => {
    const undoBody = async (transaction: object): Promise<void> => {
      await undoTransaction(transaction, result, context)
    }
    return transactionRequest(name, database, undoBody, { isolation, timeoutMs }).body(context)
  }
  return { ...bodyRequest(name, attempt, { ...others, undo }), isTransaction: true, hasUndoTransaction: true }
}

function mapperOf(name: string, map: AllInput, handler: StepHandler): Mapper {
  return {
    askedCount: handler.askedCount(),
    invalid: refusalOf(name),
    askerOf(lastName, options) {
      checkName(lastName)
      const request = bodyRequest(name, () => undefined, withStepDefaults(handler, options))
      return (each, body) => handler.ask(each, { ...request, body, map })
    },
  }
}

function scopeRequest(kind: ScopeRequest['kind'], name: string, given: unknown): ScopeRequest {
  const isPlain = typeof given === 'object' && given !== null && !(Symbol.iterator in given) && !('then' in given)
  const branches = isPlain ? Object.entries(given) : []
  if (!isPlain || (kind === 'race' && branches.length === 0))
    throw refusalOf(name)('The second argument', 'without names', 'functions by name, such as { hotel: () => book() }')
  for (const [branch, work] of branches) {
    checkName(branch)
    if (typeof work !== 'function')
      throw refusalOf(name)(`The branch "${branch}"`, `of type ${typeof work}`, 'a function, such as () => step(…)')
  }
  return { kind, name, branches }
}

function tokenRequest(name: string, options: TokenOptions, handler: StepHandler): BodyRequest {
  const invalid = refusalOf(name)
  checkOptions(options, ['expiresInMs'], invalid)
  const { expiresInMs: life = Infinity } = options
  const expiresInMs = life === Infinity ? Infinity : checkDelay('expiresInMs', life, invalid)
  const drawToken = (): string => handler.drawToken(expiresInMs)
  return { ...bodyRequest(name, drawToken, {}), drawToken }
}

function tokenWaitRequest(
  name: string,
  text: string,
  schema: StandardSchemaV1,
  options: ReceiveOptions,
): ReceiveRequest {
  const token = parseToken(text)
  if (token === undefined) throw refusalOf(name)('The token', 'not valid', 'the result of step.createToken')
  return { ...receiveRequest(name, new Map([[token.messageName, schema]]), false, options), token }
}

/** A negative duration is a time that has passed. */
function sleepRequest(name: string, time: Duration | PointInTime | undefined): StepRequest {
  if (time === undefined)
    throw refusalOf(name)('The time', 'missing', 'given after the name, as in step.sleep(name, milliseconds)')
  const untilMs = timeOf('The time', time, refusalOf(name))
  if (untilMs !== undefined) return { type: 'sleep', durationMsFrom: (nowMs) => Math.max(0, untilMs - nowMs) }
  const durationMs = millisecondsOf('The duration', time as Duration, refusalOf(name))
  if (typeof durationMs !== 'number' || !(durationMs < 0)) checkDelay('The duration', durationMs, refusalOf(name))
  return { type: 'sleep', durationMsFrom: () => Math.max(0, durationMs) }
}

function schemasByName(name: string, schemas: object | undefined): ReceiveRequest['schemas'] {
  const invalid = refusalOf(name)
  if (Array.isArray(schemas) && schemas.length > 0 && schemas.every(isMessageDefinition)) {
    const byName = new Map(schemas.map((each) => [each.name, each.schema]))
    const twice = schemas.find((each) => byName.get(each.name) !== each.schema)
    if (twice === undefined) return byName
    throw invalid(`The message "${twice.name}"`, 'listed with two schemas', 'listed once')
  }
  const entries = Object.entries(schemas ?? {})
  const isByName = !Array.isArray(schemas) && !isSchema(schemas) && !isMessageDefinition(schemas)
  if (entries.length > 0 && isByName) return new Map(entries)
  throw invalid(
    'The second argument',
    'without names',
    'a list of definitions, such as [Approved, Refused], or schemas by name, such as { approved: z.string() }',
  )
}

function receiveRequest(
  name: string,
  schemas: ReceiveRequest['schemas'],
  isAny: boolean,
  options: ReceiveOptions,
): ReceiveRequest {
  const invalid = refusalOf(name)
  for (const schema of schemas.values()) {
    if (isMessageDefinition(schema))
      throw invalid(
        'The schema',
        'a definition',
        'a schema. A definition takes the place of the name, as in step.receive(Approval)',
      )
    if (!isSchema(schema)) throw invalid('The schema', schema, 'a Standard Schema, such as one of zod')
  }
  if (isSchema(options)) throw invalid('The argument after a definition', 'a schema', 'options, such as { timeoutMs }')
  checkOptions(options, ['timeoutMs'], invalid)
  return { type: 'receive', schemas, isAny, timeoutMs: timeoutOf(name, options.timeoutMs) }
}

/**
 * Describes a child. Its function belongs either to a work, or to the run's own module, where it is found by its
 * export.
 */
function childRequest(
  type: ChildRequest['type'],
  name: string,
  target: unknown,
  args: readonly unknown[],
  handler: StepHandler,
): ChildRequest {
  const subject = `step.${type} "${name}"`
  const work = workTargetOf(target)
  if (work === undefined) return { type, target, ...callOf(subject, target, args, handler) }
  if (work.hasOptions === true)
    throw invalidOption(`The function of ${subject}`, 'one with options', 'without them: use step.with')
  const { module, functionName } = work
  return { type, target, module, functionName, value: handler.encode(args, `The arguments of ${subject}`) }
}

function callOf(subject: string, target: unknown, args: readonly unknown[], handler: StepHandler): Call {
  const functionName = handler.exportNameOf(target)
  if (functionName === undefined)
    throw new CardumenError(
      'function-unknown',
      `The function of ${subject} is not an export of the run's module, or a function of its work: add it there.`,
    )
  return { functionName, value: handler.encode(args, `The arguments of ${subject}`) }
}

/**
 * Adds the child's options and its function's defaults. If this process knows the other work only by its name, the
 * defaults are `unknown` here, and are applied when the child is stored or first claimed.
 */
function withSettings(
  request: ChildRequest,
  name: string,
  options: ChildOptions | undefined,
  handler: StepHandler,
): ChildRequest {
  const own = handler.ownTarget()
  const isOfOwnWork = own?.work !== undefined && (request.module ?? own.module) === own.module
  const defaults = isOfOwnWork ? defaultsIn(own.work(), request.functionName) : workTargetOf(request.target)?.defaults
  const isOnlyNamed = defaults === undefined && request.module !== undefined
  if ((options ?? defaults?.run) === undefined && !isOnlyNamed) return request
  const declared = isOnlyNamed ? 'unknown' : defaults?.run
  return { ...request, ...settingsOf(request, name, options ?? {}, declared, own?.defaults?.steps ?? {}) }
}

/**
 * Checks a child's options, and merges them with the defaults. `ofUndo` has the defaults for the attempts of its undo.
 */
function settingsOf(
  { type, value: input }: ChildRequest,
  name: string,
  options: ChildOptions & UndoOption,
  defaults: RunDeclaration | 'unknown' | undefined,
  ofUndo: StepOptions,
): Pick<ChildRequest, 'settings' | 'retention' | 'key' | 'onConflict' | 'deadlineMs' | 'undo'> {
  const invalid = refusalOf(name)
  const undoNames = type === 'call' ? ['undo', 'undoOptions'] : []
  checkOptions(
    options,
    [...jobOptionNames, 'retentionMs', 'key', 'onConflict', 'deadlineMs', ...undoNames],
    invalid,
    childHints,
  )
  const { queue, onConflict = defaults === 'unknown' ? undefined : defaults?.onConflict } = options
  checkOnConflict(onConflict, invalid)
  const call = { input, takesKey: options.key === undefined }
  const {
    settings,
    retention,
    deadlineMs,
    key = options.key,
  } = resolveRun(withQueuePath(options), defaults, call, invalid)
  if (deadlineMs !== Infinity) checkDelay('deadlineMs', deadlineMs, invalid)
  if (key !== undefined && options.undo !== undefined)
    throw invalid('key', key, 'left out if the call has an undo, since other calls with that key share the result')
  if (key === undefined && options.onConflict !== undefined)
    throw invalid('onConflict', onConflict, 'given with a key, or for an imported function that declares one')
  if (queue !== undefined) checkQueueText(queue, invalid)
  return {
    settings,
    undo: undoRequestsOf(name, options, ofUndo),
    ...(retention !== undefined && { retention }),
    ...(key !== undefined && { key: keyOfText(key), ...(onConflict && { onConflict }) }),
    ...(deadlineMs !== Infinity && { deadlineMs }),
  }
}

function timeoutOf(name: string, timeoutMs: Duration | undefined): number | undefined {
  if (timeoutMs === undefined || timeoutMs === Infinity) return undefined
  return checkDelay('timeoutMs', timeoutMs, refusalOf(name))
}

function refusalOf(name: string): Refusal {
  return (option, value, expected) =>
    invalidOption(`${option} of step "${name}"`, Object(value) === value ? textOf(value) : value, expected)
}
