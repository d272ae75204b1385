/**
 * The `step` that programs import from `cardumen`, and the first stop of every step.
 *
 * One imported object serves all runs of the thread, but each run has its own `step`, which its replayer creates. So
 * this one looks up the current run in an AsyncLocalStorage, and forwards each call to that run's `step`. It also wraps
 * each step's *body*, the callback that does the work, to give it its asynchronous context, the middleware and a
 * tracing span.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import type { Duration } from '../../base/temporal.ts'
import { textOf } from '../../base/thrown.ts'
import {
  activityHostKey,
  BodyScope,
  bodySourceKey,
  type ChildOptions,
  interceptRejectionsKey,
  type ReceiveOptions,
  runOf,
  sharedByCopies,
  type Step,
  type StepContext,
  stepScopeKey,
  stepTracerKey,
  type TransactionUndoOption,
  type UndoOption,
  type WithSource,
} from '../replay/step.ts'
import { isMessageDefinition, type MessageDefinition } from '../message-definition.ts'
import { itemStepName } from '../replay/step-map.ts'
import { QuickStorage, SavedContext } from '../../os/async-scope.ts'
import { refusingMethods, stepRunAdvice } from '../model/foreign-names.ts'
import { within } from '../../platform/tracer.ts'
import { outsideOfRun } from '../model/work-targets.ts'
import { activityHost } from './run-activities.ts'
import { log } from './emit-and-log.ts'
import { interceptRejections } from './run-rejections.ts'

type Scope = QuickStorage<Step | BodyScope | undefined>

const scope = (sharedByCopies[stepScopeKey] ??= new QuickStorage<Step | BodyScope | undefined>()) as Scope
sharedByCopies[interceptRejectionsKey] ??= interceptRejections
sharedByCopies[activityHostKey] ??= activityHost

/** Names a step of a durable function, whose outcome is recorded. Outside of a run it rejects with `not-durable`. */
export const step: Step = (name, body, options) =>
  inRun(name, (own) =>
    own(name, typeof body === 'function' ? bound(own, name, body) : body, withBoundUndo(own, name, options)),
  )
step.run = undefined as never
Object.defineProperty(step, 'run', { get: () => currentStep('step.run', stepRunAdvice).run, enumerable: false })
step.signal = undefined as never
Object.defineProperty(step, 'signal', { get: currentSignal, enumerable: false })
step.within = undefined
Object.defineProperty(step, 'within', { get: currentPlace, enumerable: false })
step.cleanup = (work, options) => inRun('cleanup', (own) => own.cleanup(work, options))
step.now = () => currentStep('step.now()').now()
step.pointOfNoReturn = () => inRun('pointOfNoReturn', (own) => own.pointOfNoReturn())
step.log = log
step.patched = (name) => inRun(name, (own) => own.patched(name))
step.transaction = (name, database, body, options) =>
  inRun(name, (own) =>
    own.transaction(
      name,
      database,
      typeof body === 'function' ? boundWithArgument(own, name, body) : body,
      withBoundUndo(own, name, options),
    ),
  )
step.sleep = (name: unknown, time?: unknown) =>
  inRun(name as string, (own) => own.sleep(name as string, time as Duration))
step.receive = (message: string | MessageDefinition, second?: object, third?: ReceiveOptions) =>
  inRun(isMessageDefinition(message) ? message.name : message, (own) =>
    own.receive<never>(message as string, second as never, third),
  )
step.receiveAny = (name: string, messages: object, options?: ReceiveOptions) =>
  inRun(name, (own) => own.receiveAny<never>(name, messages as never, options))
step.createToken = (name, options) => inRun(name, (own) => own.createToken(name, options))
step.waitForToken = (name, token, schema, options) =>
  inRun(name, (own) => own.waitForToken(name, token, schema, options))
step.map = (name, items, body, options) =>
  inRun(name, (own) =>
    own.map(
      name,
      items,
      typeof body === 'function' ? boundToItems(own, name, body) : body,
      withBoundUndo(own, name, options),
    ),
  )
step.all = (name, branches) => inRun(name, (own) => own.all(name, branches))
step.race = (name, branches) => inRun(name, (own) => own.race(name, branches))
step.continueAs = (target, ...args) => inRun('continueAs', (own) => own.continueAs(target, ...args))
step.call = (name, target, ...args) => inRun(name, (own) => own.call(name, target, ...args))
step.start = (name, target, ...args) => inRun(name, (own) => own.start(name, target, ...args))
step.with = (options: ChildOptions & UndoOption<never>): Pick<Step, 'call' | 'start'> => ({
  call: (name, target, ...args) =>
    inRun(name, (own) => own.with(withBoundUndo(own, name, options)).call(name, target, ...args)),
  start: (name, target, ...args) => inRun(name, (own) => own.with(options).start(name, target, ...args)),
})
Object.defineProperties(step, refusingMethods('step'))

function currentStep(subject: string, advice?: string): Step {
  const current = scope.getStore()
  if (current !== undefined) return typeof current === 'object' ? current.step : current
  throw outsideOfRun(`${subject} was read`, advice)
}

function currentPlace(): Step['within'] {
  const current = scope.getStore()
  if (current === undefined) return undefined
  return typeof current === 'function' ? 'function' : 'step'
}

function currentSignal(): Signal {
  const current = scope.getStore()
  const signal = typeof current === 'object' ? current.context.signal : current?.signal
  if (signal !== undefined) return signal
  throw outsideOfRun('step.signal was read')
}

/**
 * Forwards a call to the current run's `step`. The context holds that function between steps, a `BodyScope` inside a
 * body, and nothing outside of a run. The last two are errors.
 */
function inRun<Result>(name: string, ask: (own: Step) => Promise<Result>): Promise<Result> {
  const current = scope.getStore()
  if (typeof current === 'function') return ask(current)
  const event = `The step "${textOf(name)}" was reached`
  if (current === undefined) return Promise.reject(outsideOfRun(event))
  const message = `${event} inside the body of step "${current.name}": steps cannot be nested, so move it out.`
  return Promise.reject(new CardumenError('not-durable', message))
}

/**
 * Wraps a body. It begins in a later turn of the event loop, but must see the asynchronous context of the `step` call.
 */
function bound<Result>(
  own: Step,
  name: string,
  body: (context: StepContext) => Result,
): (context: StepContext) => Result {
  const asker = new SavedContext()
  const wrapper = (context: StepContext): Result =>
    asker.runInAsyncScope(() => {
      // `run` would copy the context twice.
      scope.enterWith(new BodyScope(name, context, own))
      const wrapStep = runOf(own)?.wrapStep
      if (wrapStep === undefined) return attempt(own, name, body, context)
      return attempt(own, name, () => wrapStep(name, context, () => body(context)) as Result, context)
    })
  ;(wrapper as WithSource)[bodySourceKey] = body
  return wrapper
}

/** Like `bound`, for a body that gets a transaction before its context. */
function boundWithArgument<Argument, Result>(
  own: Step,
  name: string,
  body: (argument: Argument, context: StepContext) => Result,
): typeof body {
  const asker = new SavedContext()
  const wrapper: typeof body = (argument, context) =>
    asker.runInAsyncScope(() => bound(own, name, () => body(argument, context))(context))
  return Object.assign(wrapper, { [bodySourceKey]: body })
}

/** Like `bound`, for the step's *undos*, the callbacks that reverse it if the run fails. */
function withBoundUndo<Options extends TransactionUndoOption<never, never> | undefined>(
  own: Step,
  name: string,
  options: Options,
): Options {
  if ((options?.undo ?? options?.undoTransaction) === undefined) return options
  const asker = new SavedContext()
  const wrappers: Record<string, unknown> = {}
  for (const option of ['undo', 'undoUnknown', 'undoTransaction'] as const) {
    const undo = options?.[option]
    if (typeof undo !== 'function') continue
    wrappers[option] = (...args: unknown[]): unknown =>
      asker.runInAsyncScope(() => {
        const body = (): unknown => Reflect.apply(undo, undefined, args)
        return bound(own, `${textOf(name)}.undo`, body)(args.at(-1) as StepContext)
      })
  }
  return { ...options, ...wrappers }
}

/** Like `bound`, for the body of a `step.map`, in which each item is a step with its own name. */
function boundToItems<Item, Result>(
  own: Step,
  name: string,
  body: (item: Item, context: StepContext, index: number) => Result,
): typeof body {
  const asker = new SavedContext()
  return (item, context, index) =>
    asker.runInAsyncScope(() => bound(own, itemStepName(name, index), () => body(item, context, index))(context))
}

/** Each attempt has a span. A step that is replayed has none, because its body does not run. */
function attempt<Result>(
  own: Step,
  name: string,
  body: (context: StepContext) => Result,
  context: StepContext,
): Result {
  const tracer = sharedByCopies[stepTracerKey]
  if (tracer === undefined) return body(context)
  const attributes = { 'cardumen.step.key': context.key, 'cardumen.step.attempt': context.attempt }
  const span = tracer.start({ name: `step ${name}`, kind: 'internal', attributes, isHandler: true })
  return within(
    span,
    () => body(context),
    (error) => runOf(own)?.redaction?.ofError(error) ?? error,
  )
}
