/**
 * `watchDeadlocks`: watches this process for deadlocks, and sets what to do about them.
 *
 * There is no watching unless requested: ignoring deadlocks (the ostrich policy) costs nothing. The service thread does
 * the watching; this function starts it and receives its notices.
 */
import { MessageChannel } from 'node:worker_threads'
import { checkFlag, checkNumber, checkOneOf, checkOptionNames } from '../../base/option-checks.ts'
import type { VictimRule } from '../../protocols/deadlock/choose-victim.ts'
import { outsideRequests } from '../../os/async-scope.ts'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { hasOwnLine } from '../running/own-line.ts'
import { askService } from '../running/service-client.ts'
import type { DeadlockNotice, WatchOrder } from './deadlock-watch.ts'
import type { FoundDeadlock } from './find-deadlocks.ts'

/** The options of `watchDeadlocks`. */
export interface WatchDeadlocksOptions {
  /**
   * `ignore`: does not watch. `report`, the default: reports each deadlock once, to the handler or on standard error.
   * `raise`: makes the wait of one thread fail with `deadlock`, so that the others can go on; deadlocks that are only
   * suspected are reported, as with `report`.
   */
  readonly policy?: 'ignore' | 'report' | 'raise'
  /** Whose wait fails: that of the party that began to wait last (the default), or of the one that holds least. */
  readonly victim?: VictimRule
  /** Whether `raise` also applies to deadlocks that are only suspected. Default false. */
  readonly raiseSuspected?: boolean
  /** Milliseconds between two checks while there are long waits; default 500. */
  readonly everyMs?: number
  /** Called in this thread when its event loop is free. `victim`: the party whose wait was made to fail, if any. */
  readonly onDeadlock?: (deadlock: FoundDeadlock, victim: string | undefined) => void
}

const everyMsDefault = 500
const everyMsMax = 3_600_000
let watchesBegun = 0

/**
 * Watches until the result is disposed or this thread ends. It does not keep the process alive.
 * @throws CardumenError `option-invalid`; `thread-state` in a worker that was not started as a Thread, if no Thread
 * exists yet or a handler is given
 */
export function watchDeadlocks(options: WatchDeadlocksOptions = {}): Disposable {
  checkOptionNames('watchDeadlocks', options, ['policy', 'victim', 'raiseSuspected', 'everyMs', 'onDeadlock'])
  const { policy = 'report', victim = 'youngest', raiseSuspected = false, everyMs = everyMsDefault } = options
  checkOneOf('policy', policy, ['ignore', 'report', 'raise'])
  checkOneOf('victim', victim, ['youngest', 'least-held'])
  checkFlag('raiseSuspected', raiseSuspected)
  if (options.onDeadlock !== undefined && typeof options.onDeadlock !== 'function')
    throw invalidOption('onDeadlock', options.onDeadlock, 'a function')
  checkNumber('everyMs', everyMs, { kind: 'duration', least: 1, most: everyMsMax })
  if (policy === 'ignore') return { [Symbol.dispose]: () => undefined }
  const number = ++watchesBegun
  const ports = options.onDeadlock === undefined ? undefined : portsFor(options.onDeadlock)
  const order: WatchOrder = { number, policy, victim, raiseSuspected, everyMs, port: ports?.port2 }
  const begun = askService('watch-deadlocks', order, ports === undefined ? {} : { transfer: [ports.port2] })
  begun.catch(() => undefined)
  return {
    [Symbol.dispose]() {
      ports?.port1.close()
      begun.then(() => askService('unwatch-deadlocks', number)).catch(() => undefined)
    },
  }
}

function portsFor(handler: NonNullable<WatchDeadlocksOptions['onDeadlock']>): MessageChannel {
  if (!hasOwnLine())
    throw new CardumenError('thread-state', 'onDeadlock can only be used in the main thread and in a Thread.')
  const ports = outsideRequests(() => new MessageChannel())
  ports.port1.on('message', ({ deadlock, victim }: DeadlockNotice) => handler(deadlock, victim))
  // Called after adding the listener, which would otherwise keep the process alive.
  ports.port1.unref()
  return ports
}
