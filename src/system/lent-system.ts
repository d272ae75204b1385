/** The system for code that uses a member without owning it: steps, jobs and the handlers of objects. */
import { CardumenError } from '../base/cardumen-error.ts'
import { checkWait } from '../base/option-checks.ts'
import { linkedSignal, type Signal, signalSource } from '../base/signal.ts'
import { viewOf } from '../base/object-view.ts'
import { checkCloseOptions, type CloseOptions } from '../kernel/closing-time.ts'
import { type Ending, endErrors, refusalAfter } from '../kernel/member-ending.ts'
import type { AcquireUnitsOptions, Hold, SystemSemaphore } from '../coordination/locks/interface.ts'
import type { SignallingSemaphore } from '../coordination/signalling/interface.ts'
import type { TupleSpace } from '../coordination/tuples/interface.ts'
import type { System } from '../core/system-type.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import type { Group } from '../coordination/groups/interface.ts'

/** The system as a step, a job or a handler gets it. Its member belongs to others, so nothing here ends it. */
export function lent(system: () => System): System {
  const close = (): Promise<void> => Promise.resolve()
  return viewOf(system, {
    close,
    [Symbol.asyncDispose]: close,
    stop: () => undefined,
    onStop: () => undefined,
    workOff,
  })
}

function workOff(): Promise<never> {
  const message = 'workOff was called in a step, a job or a handler, whose member it would have to close.'
  return Promise.reject(new CardumenError('option-invalid', message, { hint: 'Call it where the program has joined.' }))
}

/** The system as `join` returns it in a job. Closing it releases what was taken through it, and leaves the member. */
export function borrowed(system: System): System {
  const loan = new Loan()
  const close = (options?: CloseOptions): Promise<void> => loan.close(options)
  const closing = (held: { close(options?: CloseOptions): Promise<void> }, options?: CloseOptions): Promise<void> =>
    held.close(options)
  let onStop = (options: CloseOptions): void => void close(options).catch(() => undefined)
  const onMemberLeft: System['onMemberLeft'] = (listener) => loan.listen(system.onMemberLeft(listener))
  let ended: Promise<Ending> | undefined
  return viewOf(() => system, {
    close,
    [Symbol.asyncDispose]: () => close(),
    workOff,
    onStop: (listener) => void (onStop = listener),
    stop(options) {
      checkCloseOptions(options)
      onStop({ ...options })
    },
    get ended() {
      return (ended ??= Promise.race([system.ended, loan.ended]))
    },
    lock: (target) => loan.lock(system.lock(target)),
    semaphore: ((...args: Parameters<System['semaphore']>) =>
      loan.semaphore(system.semaphore(...args))) as System['semaphore'],
    event(target) {
      const event = system.event(target)
      return viewOf(() => event, {
        waitAsync: (options = {}) => loan.wait('waitAsync', options, (given) => event.waitAsync(given)),
      })
    },
    tuples: (target, schema) => loan.tuples(system.tuples(target, schema)),
    serve: ((...args: Parameters<System['serve']>) =>
      loan.take('serve', () => system.serve(...args), closing)) as System['serve'],
    accept: (service, onArrival) => loan.take('accept', () => system.accept(service, onArrival), closing),
    offerRun: (options) => loan.take('offerRun', () => system.offerRun(options), closing),
    map: (target, options) => loan.take('map', () => system.map(target, options), closing),
    group<Message, State>(target: string | Capability): Group<Message, State> {
      const group = system.group<Message, State>(target)
      return {
        ...group,
        join: (options) =>
          loan.take(
            'group.join',
            () => group.join(options),
            (joined, given) => joined.leave(given),
          ),
      }
    },
    lead: (target, options, work) => loan.wait('lead', options, (given) => system.lead(target, given, work)),
    run: async (module, options) => await system.run(module, loan.ofProgram(options)),
    runTogether: async (programs, options) => await system.runTogether(programs, loan.ofProgram(options)),
    exec: async (file, options) => await system.exec(file, loan.ofProgram(options)),
    subscribe: (topic, options) => loan.loop(options, (given) => system.subscribe(topic, given)),
    readTopic: (topic, options = {}) => loan.loop(options, (given) => system.readTopic(topic, given)),
    watchLeader: (target, options) => loan.loop({ ...options }, (given) => system.watchLeader(target, given)),
    onMemberLeft,
    onMemberJoined: (listener) => loan.listen(system.onMemberJoined(listener)),
  })
}

type Release = (options?: CloseOptions) => unknown
type Cancellable = { readonly signal?: Signal | undefined }
type Held = AsyncDisposable & { readonly signal: Signal; release(): unknown }

/** What one borrower holds. */
class Loan {
  readonly #closing = signalSource()
  readonly #releases = new Set<Release>()
  readonly #holds = new Set<Held>()
  readonly #ending = Promise.withResolvers<Ending>()
  #closed: Promise<void> | undefined

  get ended(): Promise<Ending> {
    return this.#ending.promise
  }

  /** Releases everything even if some of it fails, and throws the first error at the end. */
  async close(options?: CloseOptions): Promise<void> {
    checkCloseOptions(options)
    await (this.#closed ??= this.#close(options))
  }

  async take<Held>(
    subject: string,
    take: () => Promise<Held>,
    release: (held: Held, options?: CloseOptions) => Promise<void>,
  ): Promise<Held> {
    this.#checkIsOpen(subject)
    const held = await take()
    if (this.#closing.signal.aborted) await release(held)
    this.#checkIsOpen(subject)
    this.#releases.add((options) => release(held, options))
    return held
  }

  /** Gives the work a signal that also aborts when the loan closes. */
  async wait<Options extends Cancellable, Result>(
    subject: string,
    options: Options,
    work: (options: Options) => Promise<Result>,
  ): Promise<Result> {
    this.#checkIsOpen(subject)
    using source = this.#linkedTo(options)
    return await work({ ...options, signal: source.signal })
  }

  lock(lock: SystemSemaphore): SystemSemaphore {
    const tracked =
      (method: 'holdAsync' | 'acquireAsync') =>
      (options: AcquireUnitsOptions = {}): Promise<Hold> =>
        this.#hold(method, options, (given) => lock[method](given))
    return viewOf(() => lock, { holdAsync: tracked('holdAsync'), acquireAsync: tracked('acquireAsync') })
  }

  /** The units of a semaphore that signals have no holder, so only its waits end with the loan. */
  semaphore(semaphore: SystemSemaphore | SignallingSemaphore): SystemSemaphore | SignallingSemaphore {
    if (!('tryAcquire' in semaphore)) return this.lock(semaphore)
    return viewOf(() => semaphore, {
      acquireAsync: (options = {}) => this.wait('acquireAsync', options, (given) => semaphore.acquireAsync(given)),
      holdAsync: (options = {}) => this.wait('holdAsync', options, (given) => semaphore.holdAsync(given)),
    })
  }

  tuples<Tuple, Input>(space: TupleSpace<Tuple, Input>): TupleSpace<Tuple, Input> {
    return {
      ...space,
      rd: (pattern, options = {}) => this.wait('rd', options, (given) => space.rd(pattern, given)),
      in: (pattern, options = {}) => this.#hold('in', options, (given) => space.in(pattern, given)),
      tryIn: (pattern, options = {}) => this.#hold('tryIn', options, (given) => space.tryIn(pattern, given)),
    }
  }

  loop<Options extends Cancellable, Items extends AsyncIterable<unknown>>(
    options: Options,
    open: (options: Options) => Items,
  ): Items {
    const source = this.#linkedTo(options)
    const items = open({ ...options, signal: source.signal })
    const releases = this.#releases
    // A loop that is left suspended would keep its message from other consumers.
    const release = (): Promise<unknown> => followed.return()
    const followed = (async function* (): AsyncGenerator<unknown, void> {
      releases.add(release)
      try {
        yield* items
      } finally {
        releases.delete(release)
        source.abort()
      }
    })()
    return Object.assign(followed, items)
  }

  /** Unless a program is detached, it ends with the member that started it. */
  ofProgram<Options extends Cancellable & { readonly detached?: boolean }>(options: Options | undefined): Options {
    if (options?.detached === true) return options
    const signal = options?.signal === undefined ? this.#closing.signal : this.#linkedTo(options).signal
    return { ...options, signal } as Options
  }

  listen(stop: () => void): () => void {
    const release = (): void => {
      this.#releases.delete(release)
      stop()
    }
    this.#releases.add(release)
    return release
  }

  async #hold<Options extends Cancellable, Result extends Held | undefined>(
    subject: string,
    options: Options,
    acquire: (options: Options) => Promise<Result>,
  ): Promise<Result> {
    const hold = await this.wait(subject, options, acquire).catch((error: unknown) => {
      this.#checkIsOpen(subject)
      throw error
    })
    if (this.#closing.signal.aborted) hold?.release()
    this.#checkIsOpen(subject)
    if (hold === undefined) return hold
    this.#holds.add(hold)
    hold.signal.addEventListener('abort', () => this.#holds.delete(hold))
    return hold
  }

  async #close(options: CloseOptions | undefined): Promise<void> {
    this.#closing.abort()
    const outcomes = await Promise.allSettled([...this.#releases].map(async (release) => await release(options)))
    // Handlers that were still running have had their locks until now.
    await Promise.allSettled([...this.#holds].map(async (hold) => await hold[Symbol.asyncDispose]()))
    this.#releases.clear()
    this.#ending.resolve('left')
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  }

  #linkedTo(options: Cancellable | undefined): ReturnType<typeof linkedSignal> {
    checkWait({ signal: options?.signal })
    return linkedSignal(this.#closing.signal, options?.signal)
  }

  #checkIsOpen(subject: string): void {
    if (this.#closing.signal.aborted) throw refusalAfter(endErrors.left, subject)
  }
}
