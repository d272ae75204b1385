/**
 * Tells a run about the timers and I/O that its function starts between steps, which are called its *activities*.
 *
 * A run whose steps all wait is normally suspended, and frees its worker. That would be wrong while the function is
 * still working, for example in a `fetch` outside of a step. JavaScript cannot show what a function awaits, so this
 * file watches Node's asynchronous resources instead. It leaves promises alone, since watching them would slow down
 * every `await` of the process.
 */
import { createHook, type HookCallbacks } from 'node:async_hooks'
import { subscribe } from 'node:diagnostics_channel'
import process from 'node:process'
import { QuickStorage } from '../../os/async-scope.ts'
import { type Activity, type ActivityListener, onActivityKey, awakeMsMax } from '../replay/waiting/activities.ts'
import { type ActivityHost, sharedByCopies, stepScopeKey } from '../replay/step.ts'
import { replayGlobals } from './replayed-globals.ts'

/** The fields of Node's resources that tell whether they have ended. A `destroy` hook would cost every resource a weak handle. */
interface Resource {
  readonly _destroyed?: boolean
  readonly _idleTimeout?: number
  readonly _repeat?: number | null
  readonly req?: { readonly destroyed: boolean }
  hasRef?(): boolean | undefined
}

const isUnobserved = new QuickStorage<boolean>()
/** The asynchronous ids of the requests whose only callback is still to come. */
const requests = new Set<number>()
let isObserving = false
let isFollowingRequests = false

export const activityHost: ActivityHost = {
  observe() {
    replayGlobals()
    if (isObserving) return
    isObserving = true
    enableHook({ init: onResource })
    subscribe('undici:request:create', onFetch)
  },
  warn: (message) => process.emitWarning(message, 'CardumenWarning'),
}

/** Runs code in the context of a durable function without reporting its timers and requests to the run. */
export function unobserved<Result>(work: () => Result): Result {
  return isUnobserved.run(true, work)
}

function enableHook(callbacks: HookCallbacks): void {
  createHook({ ...callbacks, trackPromises: false }).enable()
}

/** An `after` hook slows down every callback of the process, so it is installed only at the first request. */
function followRequest(id: number): void {
  requests.add(id)
  if (!isFollowingRequests) enableHook({ after: (ended) => void requests.delete(ended) })
  isFollowingRequests = true
}

/**
 * The run to tell, if the caller is a durable function between its steps. In a step's callback the context is an
 * object.
 */
function currentListener(): ((activity: Activity) => void) | undefined {
  const step = sharedByCopies[stepScopeKey]?.getStore()
  if (typeof step !== 'function' || isUnobserved.getStore() === true) return undefined
  return (step as ActivityListener)[onActivityKey]
}

function onResource(id: number, type: string, _: number, resource: Resource): void {
  if (type === 'TickObject') return
  const listener = currentListener()
  const activity = listener && activityOf(id, type, resource)
  if (activity !== undefined) listener?.(activity)
}

/** A `fetch` over an open connection creates no resource. */
function onFetch(message: unknown): void {
  const { request } = message as { readonly request: { readonly completed: boolean; readonly aborted: boolean } }
  currentListener()?.({ label: 'a fetch', isLasting: false, isOver: () => request.completed || request.aborted })
}

/**
 * Describes one of Node's resources as an activity, with a test of whether it is over. An interval or a very long timer
 * is *lasting*, and does not keep the run awake. Undefined for the kinds that are not watched.
 */
function activityOf(id: number, type: string, resource: Resource): Activity | undefined {
  const isOver = (): boolean => resource['_destroyed'] === true || resource.hasRef?.() !== true
  switch (type) {
    case 'Timeout':
    case 'Immediate': {
      const durationMs = resource['_idleTimeout'] ?? 0
      const isLasting = typeof resource['_repeat'] === 'number' || durationMs > awakeMsMax
      return { label: 'a timer', isLasting, durationMs, isOver }
    }
    case 'PROCESSWRAP':
      return { label: 'a child process', isLasting: false, isOver }
    case 'HTTPCLIENTREQUEST':
      return { label: 'an HTTP request', isLasting: false, isOver: () => resource.req?.destroyed !== false }
    case 'FSREQCALLBACK':
    case 'FSREQPROMISE':
    case 'FILEHANDLECLOSEREQ':
    case 'GETADDRINFOREQWRAP':
    case 'TCPCONNECTWRAP':
      followRequest(id)
      return { label: 'input or output', isLasting: false, isOver: () => !requests.has(id) }
    default:
      return undefined
  }
}
