/**
 * Helps people who come from Temporal, Inngest or DBOS and try the names that they know, such as `step.waitForEvent`.
 * None of those names works here, but each gives an error that says what to write instead.
 *
 * One table provides both the compiler's message, through the type `Foreign`, and the error at run time for plain
 * JavaScript. Each name is marked as deprecated, so that an editor strikes it through among its suggestions.
 */
import { CardumenError } from '../../base/cardumen-error.ts'

declare const formKey: unique symbol

/** No value has this type. It stands where a guess from another product would, so that the compiler's message shows our form. */
export interface UseInstead<Form extends string> {
  readonly [formKey]: Form
}

/** Declares the names of other products for one place, so that the compiler refuses them with our form. */
export type Foreign<Place extends keyof typeof foreignForms> = {
  readonly [Name in keyof (typeof foreignForms)[Place]]?: UseInstead<(typeof foreignForms)[Place][Name] & string>
}

/** The methods of `step`, of a run and of a system, and then options. `workOptions` also covers a work's `defaults`. */
export const foreignForms = {
  step: {
    /** @deprecated */ waitForEvent: 'step.receive(name, schema, { timeoutMs })',
    /** @deprecated */ waitForSignal: 'step.receive(name, schema, { timeoutMs })',
    /** @deprecated */ condition: 'step.receive(name, schema, { timeoutMs })',
    /** @deprecated */ setHandler: 'step.receive(name, schema, { timeoutMs })',
    /** @deprecated */ recv: 'step.receive(name, schema, { timeoutMs })',
    /** @deprecated */ sleepUntil: 'step.sleep(name, date)',
    /** @deprecated */ invoke: 'step.call(name, work.fn, ...args)',
    /** @deprecated */ executeChild: 'step.call(name, work.fn, ...args)',
    /** @deprecated */ sendEvent: 'step.start(name, work.fn, ...args)',
    /** @deprecated */ startChild: 'step.start(name, work.fn, ...args)',
    /** @deprecated */ startWorkflow: 'step.start(name, work.fn, ...args)',
    /** @deprecated */ sendSignal: 'step(name, ({ system, key }) => system.runs.get(to).send(message, value, { key }))',
    /** @deprecated */ send: 'step(name, ({ system, key }) => system.runs.get(to).send(message, value, { key }))',
    /** @deprecated */ runStep: 'step(name, body)',
    /** @deprecated */ proxyActivities: 'step(name, body, { attempts, timeoutMs })',
    /** @deprecated */ fetch: 'step(name, async () => (await fetch(url)).json())',
    /** @deprecated */ continueAsNew: 'step.continueAs(work.fn, ...args)',
    /** @deprecated */ workflowInfo: 'step.run',
    /** @deprecated */ setEvent: 'reportProgress(value)',
    /** @deprecated */ writeStream: 'emit(value)',
  },
  run: {
    /** @deprecated */ signal: 'run.send(name, value)',
    /** @deprecated */ executeUpdate: 'run.send(name, value), and run.events() for the answer',
    /** @deprecated */ query: 'reportProgress(value) in the function, and run.describe()',
    /** @deprecated */ getResult: 'run.result()',
    /** @deprecated */ getStatus: 'run.describe()',
    /** @deprecated */ terminate: 'run.cancel({ force: true })',
  },
  system: {
    /** @deprecated */ createFunction: 'defineWork(name, { fn })',
    /** @deprecated */ registerWorkflow: 'defineWork(name, { fn })',
    /** @deprecated */ launch: 'system.serve(work)',
    /** @deprecated */ shutdown: 'system.close()',
    /** @deprecated */ start: 'system.open(work).fn.with({ key }).start(...args)',
    /** @deprecated */ startWorkflow: 'system.open(work).fn.with({ key }).start(...args)',
    /** @deprecated */ workflow: 'system.open(work).fn.with({ key }).start(...args) or system.runs.get(key)',
    /** @deprecated */ send: 'system.open(work).fn.start(...args) or system.runs.get(key).send(name, value)',
    /** @deprecated */ getHandle: 'system.runs.get(key)',
    /** @deprecated */ retrieveWorkflow: 'system.runs.get(key)',
    /** @deprecated */ listWorkflows: 'system.runs.list(filter)',
    /** @deprecated */ cancelWorkflow: 'system.runs.get(key).cancel()',
    /** @deprecated */ resumeWorkflow: 'system.runs.get(key).retry()',
    /** @deprecated */ forkWorkflow: 'system.runs.get(key).fork(step)',
    /** @deprecated */ registerQueue: 'system.queue(name, { concurrency })',
    /** @deprecated */ createSchedule: 'system.schedule(path, pattern, fn)',
  },
  stepOptions: {
    /** @deprecated */ retries: '{ attempts }, which counts the first one too',
    /** @deprecated */ retry: '{ attempts, backoff }',
    /** @deprecated */ retriesAllowed: '{ attempts }',
    /** @deprecated */ maxAttempts: '{ attempts }',
    /** @deprecated */ intervalSeconds: '{ backoff: { initialMs } }',
    /** @deprecated */ backoffRate: '{ backoff: { factor } }',
    /** @deprecated */ shouldRetry: 'throw new NonRetryableError(message) in the body',
    /** @deprecated */ startToCloseTimeout: '{ timeoutMs }',
    /** @deprecated */ scheduleToCloseTimeout: '{ timeoutMs, attempts }',
    /** @deprecated */ heartbeatTimeout: '{ timeoutMs }, since a dead worker is noticed without heartbeats',
  },
  startOptions: {
    /** @deprecated */ id: '{ key }',
    /** @deprecated */ workflowId: '{ key }',
    /** @deprecated */ workflowID: '{ key }',
    /** @deprecated */ taskQueue: '{ queue }',
    /** @deprecated */ queueName: '{ queue }',
    /** @deprecated */ args: 'fn.with(options).start(...args)',
    /** @deprecated */ retry: '{ attempts, backoff }',
    /** @deprecated */ retries: '{ attempts }, which counts the first one too',
    /** @deprecated */ startDelay: '{ delayMs }',
    /** @deprecated */ ts: '{ runAt }',
    /** @deprecated */ workflowExecutionTimeout: '{ deadlineMs }',
    /** @deprecated */ timeoutMS: '{ deadlineMs }',
    /** @deprecated */ workflowIdConflictPolicy: '{ onConflict }',
    /** @deprecated */ workflowIdReusePolicy: 'fn.with({ key, replace })',
    /** @deprecated */ searchAttributes: '{ tags }',
    /** @deprecated */ cronSchedule: 'system.schedule(path, pattern, fn)',
  },
  workOptions: {
    /** @deprecated */ retries:
      'defaults: { steps: { attempts } }, or defaults: { attempts } for a function without steps',
    /** @deprecated */ concurrency: 'defaults: { queue, limits: { concurrency } }',
    /** @deprecated */ throttle: 'defaults: { queue, limits: { rate: { calls, perMs } } }',
    /** @deprecated */ rateLimit: 'defaults: { queue, limits: { rate: { calls, perMs } } }',
    /** @deprecated */ debounce: 'fn.with({ debounce: { key, periodMs } })',
    /** @deprecated */ idempotency: 'defaults: { functions: { fn: { fromArguments: { key } } } }',
    /** @deprecated */ singleton: "fn.with({ key, onConflict: 'use-existing', replace: 'ended' })",
    /** @deprecated */ timeouts: 'defaults: { deadlineMs }',
    /** @deprecated */ onFailure: 'defaults: { onFailure: nameOfFunction }',
    /** @deprecated */ cancelOn: 'fn.with({ tags }) and system.runs.cancel({ tag })',
    /** @deprecated */ triggers: 'system.open(work).fn.start(...args) or system.schedule(path, pattern, fn)',
  },
  queueOptions: {
    /** @deprecated */ globalConcurrency: '{ concurrency }',
    /** @deprecated */ workerConcurrency: 'system.serve(work, { queues, concurrency })',
    /** @deprecated */ partitionConcurrency: '{ perGroup }',
    /** @deprecated */ rateLimit: '{ rate: { calls, perMs } }',
  },
} as const

/** The hints of `checkOptionNames` and `checkOptions`. */
export function adviceFor(place: Extract<keyof typeof foreignForms, `${string}Options`>): ReadonlyMap<string, string> {
  return new Map(Object.entries<string>(foreignForms[place]).map(([name, form]) => [name, `Use ${form}.`]))
}

/** Properties for `Object.defineProperties`: methods that throw `option-invalid`, and are not listed. */
export function refusingMethods(owner: 'step' | 'run' | 'system'): PropertyDescriptorMap {
  const methods = Object.entries<string>(foreignForms[owner]).map(([name, form]): [string, PropertyDescriptor] => {
    const value = (): never => {
      throw new CardumenError('option-invalid', `Cardumen has no ${owner}.${name}. Use ${form}.`)
    }
    // Temporal's client has its methods one level down.
    if (name === 'workflow')
      Object.assign(value, { start: value, execute: value, signalWithStart: value, getHandle: value })
    return [name, { value, writable: true, configurable: true }]
  })
  return Object.fromEntries(methods)
}

/**
 * Adds advice to the error for a call of `step.run(…)`. That property must stay plain data, which a run can return or
 * log, so it cannot be a method that throws our own error.
 */
export function withStepRunAdvice(explanation: string): string {
  return explanation.endsWith('step.run is not a function') ? `${explanation}. ${stepRunAdvice}` : explanation
}

export const stepRunAdvice = 'To take a step, use step(name, body): step.run describes the current run.'
