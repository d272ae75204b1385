/**
 * One member for all evaluations of a module that a dev server reloads.
 *
 * An earlier evaluation cannot simply be closed: a request may still use it, and Next.js keeps one for each bundle. So each
 * borrows the member, and loses only what a later one does again. The member leaves when all have closed.
 */
import { linkedSignal, type Signal, type SignalSource, signalSource } from '../../../base/signal.ts'
import { forwardingTo, viewOf } from '../../../base/object-view.ts'
import { checkCloseOptions, type CloseOptions } from '../../../kernel/closing-time.ts'
import { hasState, type Service } from '../../../kernel/service.ts'
import type { ServeOptions } from '../../../kernel/serving.ts'
import {
  isWork,
  type ServedWork,
  type ServeWorkOptions,
  type Work,
  workKey,
} from '../../../work/functions/interface.ts'
import { borrowed } from '../../lent-system.ts'
import type { System } from '../../system.ts'
import { isWorkList, serveEach } from '../../work-lists.ts'

type Server = Pick<ServedWork, 'close'>

interface Serving {
  readonly loan: System
  readonly options: ServeWorkOptions | undefined
  work: Work
  served: ServedWork
}

export class SharedMember {
  isOpen = true
  /** Once the member is no longer open, this resolves when its name is free. */
  closed: Promise<unknown> | undefined
  readonly #system: System
  readonly #loans = new Set<System>()
  readonly #servings = new Set<Serving>()
  readonly #knownWorks = new WeakSet<Work>()
  readonly #servers = new Map<string, Server>()
  readonly #loops = new Map<string, { readonly loan: System; readonly replaced: SignalSource }>()
  /** Resolves when the definitions that were opened so far are served. */
  #updated: Promise<unknown> = Promise.resolve()

  constructor(system: System) {
    this.#system = system
    void system.memberships.ended.then(() => (this.isOpen = false))
    system.onStop((options) => {
      for (const loan of this.#loans) loan.stop(options)
    })
  }

  lend(): System {
    const loan = borrowed(this.#system)
    const close = (options?: CloseOptions): Promise<void> => this.#close(loan, options)
    this.#loans.add(loan)
    loan.onStop((options) => void close(options).catch(() => undefined))
    return viewOf(() => loan, {
      close,
      [Symbol.asyncDispose]: () => close(),
      serve: ((served: Work | readonly Work[] | Service, second?: object, options?: ServeOptions) => {
        if (isWorkList(served)) return serveEach(served, (work) => this.#serveWork(loan, work, second))
        return isWork(served)
          ? this.#serveWork(loan, served, second)
          : this.#serveService(loan, served, second, options)
      }) as System['serve'],
      open: ((opened: Work | Service, ...target: []) =>
        isWork(opened) ? this.#openWork(opened) : loan.open(opened, ...target)) as System['open'],
      workOff: (options) => this.#system.workOff(options),
      subscribe: (topic, options) =>
        loan.subscribe(topic, this.#untilReplaced(loan, ['subscribe', topic.target, options?.as], options)),
      lead: (target, options, work) => loan.lead(target, this.#untilReplaced(loan, ['lead', target], options), work),
    })
  }

  async #close(loan: System, options: CloseOptions | undefined): Promise<void> {
    checkCloseOptions(options)
    this.#loans.delete(loan)
    for (const each of this.#servings) if (each.loan === loan) this.#servings.delete(each)
    if (this.#loans.size > 0) return await loan.close(options)
    this.isOpen = false
    const closing = this.#system.close(options)
    this.closed = closing.catch(() => undefined)
    await closing
  }

  async #serveWork(loan: System, work: Work, options: ServeWorkOptions | undefined): Promise<ServedWork> {
    this.#knownWorks.add(work)
    await this.#updated
    const serving = { loan, work, options, served: await loan.serve(work, options) }
    for (const earlier of this.#servingsOf(work)) {
      const hasSameQueues = earlier.options?.queues?.join() === options?.queues?.join()
      if (earlier.work === work || (earlier.loan === loan && !hasSameQueues)) continue
      this.#servings.delete(earlier)
      retire(earlier.served)
    }
    this.#servings.add(serving)
    const close = async (given?: CloseOptions): Promise<void> => {
      checkCloseOptions(given)
      this.#servings.delete(serving)
      await this.#updated
      await serving.served.close(given)
    }
    const handle = forwardingTo(() => serving.served)
    return Object.assign(handle, { close, [Symbol.asyncDispose]: () => close() })
  }

  /** Code that serves at startup is not evaluated again, so an edited work may first appear where a request opens it. */
  #openWork(work: Work): object {
    if (work[workKey].functions !== undefined && !this.#knownWorks.has(work)) {
      this.#knownWorks.add(work)
      const update = async (): Promise<void> => {
        for (const serving of this.#servingsOf(work)) {
          const { loan, options, served } = serving
          serving.served = await loan.serve(work, { ...options, concurrency: served.concurrency })
          serving.work = work
          retire(served)
        }
      }
      // If the engine is away, the next `open` tries again.
      this.#updated = this.#updated.then(update).catch(() => this.#knownWorks.delete(work))
    }
    return this.#system.internals.work.open(work, this.#updated)
  }

  #servingsOf(work: Work): Serving[] {
    return [...this.#servings].filter((each) => each.work[workKey].name === work[workKey].name)
  }

  /** A server that only its own capabilities lead to replaces nothing. */
  async #serveService(loan: System, service: Service, handlers: unknown, options?: ServeOptions): Promise<Server> {
    const address = hasState(service) ? '' : (options?.identity ?? options?.name)
    const key = JSON.stringify([service.name, address])
    await this.#servers.get(key)?.close()
    const server = await loan.serve(service, handlers as never, options)
    if (address !== undefined) this.#servers.set(key, server)
    return server
  }

  /** Ends the loops that an earlier evaluation has for this subject, and lets a later one end this loop. */
  #untilReplaced<Options extends { readonly signal?: Signal | undefined }>(
    loan: System,
    subject: readonly unknown[],
    options: Options,
  ): Options {
    const key = subject.map(String).join(' ')
    let loops = this.#loops.get(key)
    if (loops?.loan !== loan) {
      loops?.replaced.abort()
      loops = { loan, replaced: signalSource() }
      this.#loops.set(key, loops)
    }
    return { ...options, signal: linkedSignal(loops.replaced.signal, options?.signal).signal }
  }
}

/** A reload does not wait for the steps that are running. */
function retire(served: Server): void {
  served.close().catch(() => undefined)
}
