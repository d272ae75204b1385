/**
 * The two ways to wait: a worker that blocks, and a task that awaits.
 *
 * A primitive provides one function, `attempt`. It takes what is wanted if that is available; otherwise it marks the
 * primitive as having waiters. Both forms call it until it succeeds. The wait row is opened before the first attempt,
 * so a thread that frees the primitive after a failed attempt sees the waiter. A wake-up only means "check again",
 * unless the row says `granted`. A waiter that gives up after it was woken passes the wake-up on.
 */
import { isMainThread } from 'node:worker_threads'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { arena } from '../memory/arena.ts'
import { party as partyWords, partyText, partyWord, setPartyWord } from '../memory/parties.ts'
import { isOpen } from '../memory/primitives.ts'
import { pauseWhileSuspended } from './suspension.ts'
import {
  cancelled,
  deadlineOf,
  isAborted,
  isPast,
  type ServedWaitOptions,
  timedOut,
  type WaitOptions,
} from './wait-options.ts'
import {
  closeWait,
  cycleOf,
  giveUp,
  isGranted,
  openAsyncWait,
  openBlockingWait,
  raising,
  stackOf,
  stateOfWait,
  wait,
  waitAgain,
  waitIn,
  waitingWord,
  waitRow,
  waitState,
  wakeFirst,
  type Wanted,
  writeStack,
} from './wait-table.ts'

/** A wait that lasts longer than this has its stack recorded; shorter waits do not pay for that. */
const stackAfterMs = 10
/** Lower for awaiting tasks, which capture a stack for every wait, however short. */
const awaitedFramesMax = 12
const blockedFramesMax = 32

/**
 * About 6 µs: roughly what a thread on another core needs to respond, and less than the cost of sleeping and being
 * woken.
 */
const spinsBeforeSleep = 200

/** Describes the object of a wait, and how to take it. */
export interface Waiting extends Wanted {
  /** The primitive's generation: the wait fails if the primitive is closed meanwhile. Omitted for a join. */
  readonly generation?: number
  /** For messages: `lock "L1"`. A function if it is too costly to compute for every wait. */
  readonly what: string | (() => string)
  /**
   * Takes what is wanted if it is available now. `isSignalled`: this wait has been woken since the last attempt. If it
   * throws, the wait ends with that error. A wait that can be granted must be raised instead, or the grant may be lost.
   */
  attempt(row: number, isSignalled: boolean): boolean
  /**
   * Called when the wait ends without success, so that others can proceed. By default, a waiter that was woken wakes
   * the next one.
   */
  readonly passOn?: () => void
  /** The error for a wait that was raised as `broken`. */
  readonly brokenError?: () => CardumenError
  /** The word to sleep on; by default the wait's own row. */
  readonly outside?: OutsideWord
}

/**
 * A word outside the arena to sleep on, for memory that may be shared with threads of another arena. The wait row then
 * only serves reports and interrupts, so the sleeper checks it from time to time.
 */
export interface OutsideWord {
  /** Blocks until the word is notified, at most `forMs`. Returns whether it was notified. */
  wait(forMs: number): boolean
  waitAsync(): ReturnType<typeof Atomics.waitAsync>
}

/** How often a sleeper on an outside word checks its row, and thus how long an interrupt may take. */
const outsideSliceMs = 100
/** The same interval for awaiting tasks, which cannot be interrupted. */
const outsideSliceAsyncMs = 1_000

/**
 * Whether this thread may block. The main thread of a process may not, because everything else in the process depends
 * on its event loop.
 */
export const mayBlock = !isMainThread

/** @throws CardumenError `would-block` on the main thread of a process */
export function assertMayBlock(what: string, awaitable: string): void {
  if (mayBlock) return
  throw new CardumenError(
    'would-block',
    `${what} would block the main thread, and with it everything else in this process.`,
    {
      hint: `Use "await ${awaitable}", or call it in a Thread.`,
    },
  )
}

/**
 * Blocks until the attempt succeeds.
 * @throws CardumenError `timed-out`, `interrupted`, `deadlock`, `holder-died`, `barrier-broken`, `closed`, `option-invalid`
 */
export function block(me: number, waiting: Waiting, options: WaitOptions | undefined): void {
  const deadline = deadlineOf(options)
  const row = openBlockingWait(me, waiting, deadline !== Infinity)
  let isSignalled = false
  let isTaken = false
  try {
    // Checked after the row is open: an interrupt either finds the row waiting, or is found here.
    throwIfInterrupted(me, row, waiting)
    while (!(isTaken = waiting.attempt(row, isSignalled))) {
      sleep(row, deadline, waiting.outside)
      isSignalled = checkWoken(row, waiting)
      // An interrupt could not raise a wait that was already signalled, so only its flag is left.
      if (isSignalled) throwIfInterrupted(me, row, waiting)
      if (!isSignalled && isPast(deadline) && giveUp(row)) throw timedOut(textOf(waiting), options)
    }
  } finally {
    end(row, waiting, isTaken, isSignalled)
    pauseWhileSuspended(me)
  }
}

/** Sleeps until the row's state changes or the deadline passes. May also return early. */
function sleep(row: number, deadline: number, outside: OutsideWord | undefined): void {
  const { words } = arena()
  const at = waitRow(row)
  const waiting = waitingWord(row)
  for (let look = 0; look < spinsBeforeSleep && outside === undefined; look++) {
    if (Atomics.load(words, at) !== waiting) return
    Atomics.pause()
  }
  const leftMs = deadline === Infinity ? Infinity : deadline - performance.now()
  const firstMs = Math.min(leftMs, stackAfterMs)
  if (outside?.wait(firstMs) ?? Atomics.wait(words, at, waiting, firstMs) !== 'timed-out') return
  if (leftMs <= stackAfterMs) return
  if (words[at + wait.hasStack] !== 1) writeStack(row, captureStack(blockedFramesMax)())
  const restMs = deadline - performance.now()
  if (outside === undefined) Atomics.wait(words, at, waiting, restMs)
  else outside.wait(Math.min(restMs, outsideSliceMs))
}

/**
 * `Atomics.waitAsync` does not keep a process alive: a program that awaits nothing else would exit early, with code 13.
 * One timer, shared by all sleeping tasks, prevents that.
 */
let keepAliveTimer: NodeJS.Timeout | undefined
let sleepingTasks = 0

/**
 * Like `block`, but for a task that awaits: its thread keeps running, and the process stays alive until the wait has
 * ended. `me` may be a thread of another process, on whose behalf this thread waits.
 */
export async function blockAsync(me: number, waiting: Waiting, options: ServedWaitOptions | undefined): Promise<void> {
  const deadline = deadlineOf(options)
  const { signal, elsewhere } = options ?? {}
  if (signal !== undefined && !(signal instanceof AbortSignal)) throw invalidOption('signal', signal, 'an AbortSignal')
  if (isAborted(signal)) throw cancelled(textOf(waiting), signal)
  const manner = { hasDeadline: deadline !== Infinity, isBlocked: elsewhere === 'blocks' }
  const row = openAsyncWait(me, waiting, manner)
  let isSignalled = false
  let isTaken = false
  let hasSlept = false
  try {
    while (!(isTaken = waiting.attempt(row, isSignalled))) {
      if (!hasSlept) {
        hasSlept = true
        if (sleepingTasks++ === 0) keepAliveTimer = setInterval(() => undefined, delayMsMax)
        noteStack(row, elsewhere === undefined)
      }
      await sleepAsync(row, deadline, signal, waiting.outside)
      isSignalled = checkWoken(row, waiting)
      const isOver = isAborted(signal) || isPast(deadline)
      if (isSignalled || !isOver || !giveUp(row)) continue
      throw isAborted(signal) ? cancelled(textOf(waiting), signal) : timedOut(textOf(waiting), options)
    }
  } finally {
    end(row, waiting, isTaken, isSignalled)
    if (hasSlept && --sleepingTasks === 0) clearInterval(keepAliveTimer)
    pauseWhileSuspended(me)
  }
}

async function sleepAsync(
  row: number,
  end: number,
  signal: AbortSignal | undefined,
  outside: OutsideWord | undefined,
): Promise<void> {
  const waited = outside?.waitAsync() ?? Atomics.waitAsync(arena().words, waitRow(row), waitingWord(row))
  if (!waited.async) return
  const deadline = outside === undefined ? end : Math.min(end, performance.now() + outsideSliceAsyncMs)
  if (deadline === Infinity && signal === undefined) return void (await waited.value)
  const early = Promise.withResolvers<void>()
  const wake = (): void => early.resolve()
  const delayMs = Math.min(Math.max(0, Math.ceil(deadline - performance.now())), delayMsMax)
  const timer = deadline === Infinity ? undefined : setTimeout(wake, delayMs)
  // The signal may have fired while the last attempt ran; it fires only once.
  if (isAborted(signal)) wake()
  signal?.addEventListener('abort', wake)
  await Promise.race([waited.value, early.promise])
  clearTimeout(timer)
  signal?.removeEventListener('abort', wake)
}

/** Node treats a longer delay as 1 ms. A wait that wakes early checks its deadline and continues. */
const delayMsMax = 2_147_483_647

/**
 * Records this task's stack once the wait lasts. A wait on behalf of another process has no stack here; that process
 * reports its own.
 */
function noteStack(row: number, isOwn: boolean): void {
  const waiting = waitingWord(row)
  const note = (stack: string): void => {
    if (waitIn(row)?.word === waiting && stackOf(row) === '') writeStack(row, stack)
  }
  if (isOwn) whenLong(note)
  else setTimeout(() => note(''), stackAfterMs).unref()
}

/**
 * Passes the current stack to `tell` once a wait that begins here has lasted; call the returned function to cancel
 * that. An awaiting task no longer has its stack while it waits, so the stack is captured now and converted to text
 * only if needed.
 */
export function whenLong(tell: (stack: string) => void): () => void {
  const stack = captureStack(awaitedFramesMax)
  const timer = setTimeout(() => tell(stack()), stackAfterMs).unref()
  return () => clearTimeout(timer)
}

/** Stack frames of this library's waiting code and of Node itself, which do not show where the program is. */
const ownFrame =
  /\bnode:internal\/|[/\\]threads[/\\](waiting[/\\]|memory[/\\]|running[/\\](service|thread)|processes[/\\](remote|process-main)|deadlock[/\\](safe-resources|resource-client))[\w-]*\.[jt]s/

/** Returns a function that formats the current stack: the program's own frames, or all frames if it has none. */
function captureStack(framesMax: number): () => string {
  const holder: { stack?: string } = {}
  const before = Error.stackTraceLimit
  Error.stackTraceLimit = framesMax
  Error.captureStackTrace(holder)
  Error.stackTraceLimit = before
  return () => {
    const frames = (holder.stack ?? '').split('\n').slice(1)
    const outside = frames.filter((frame) => !ownFrame.test(frame))
    return (outside.length > 0 ? outside : frames).join('\n')
  }
}

/** Handles what other threads did to the wait, and throws if it was raised. Returns whether it was woken. */
function checkWoken(row: number, waiting: Waiting): boolean {
  let state = stateOfWait(row)
  // A grant is left in place for the next attempt to find.
  if (state === waitState.signalled && !waitAgain(row)) state = waitState.raised
  if (state === waitState.raised) throw raised(row, waiting)
  const { primitive, generation } = waiting
  if (generation !== undefined && !isOpen({ index: primitive, generation }))
    throw new CardumenError('closed', `${textOf(waiting)} was closed during the wait.`)
  return state !== waitState.waiting
}

/** Closes the wait. A wake-up that this wait did not use is passed on to another waiter. */
function end(row: number, waiting: Waiting, isTaken: boolean, isSignalled: boolean): void {
  const state = closeWait(row)
  if (isTaken) return
  if (waiting.passOn !== undefined) return waiting.passOn()
  if (waiting.primitive !== 0 && (isSignalled || state === waitState.signalled)) wakeFirst(waiting.primitive)
}

function raised(row: number, waiting: Waiting): CardumenError {
  const what = textOf(waiting)
  const { words } = arena()
  const at = waitRow(row)
  const culprit = words[at + wait.culprit] ?? 0
  switch (words[at + wait.reason]) {
    case raising.interrupted:
      setPartyWord(words[at + wait.party] ?? 0, partyWords.interrupt, 0)
      return interrupted(what)
    case raising.deadlock:
      return deadlocked(what, cycleOf(row))
    case raising.holderDied:
      return holderDied(what, culprit)
    case raising.broken:
      return waiting.brokenError?.() ?? new CardumenError('barrier-broken', `${what} is broken.`)
    default:
      return new CardumenError('closed', `${what} was closed during the wait.`)
  }
}

function deadlocked(what: string, cycle: string): CardumenError {
  const text = `The wait for ${what} is part of a deadlock and was chosen to fail`
  return new CardumenError('deadlock', cycle === '' ? `${text}.` : `${text}: ${cycle}.`, {
    hint: 'Release what you hold, let the others go first, and try again.',
  })
}

export function holderDied(what: string, culprit: number): CardumenError {
  return new CardumenError(
    'holder-died',
    `${partyText(culprit)} died holding ${what}; what it protects may be half changed.`,
    {
      hint: 'It is free again: check or rebuild what it protects, then acquire it again.',
    },
  )
}

/** A wait that is granted first succeeds, or what it was granted would be lost. The interrupt is then left for the next. */
function throwIfInterrupted(me: number, row: number, waiting: Waiting): void {
  if (partyWord(me, partyWords.interrupt) === 0 || (!giveUp(row) && isGranted(row))) return
  setPartyWord(me, partyWords.interrupt, 0)
  throw interrupted(textOf(waiting))
}

function interrupted(what: string): CardumenError {
  return new CardumenError('interrupted', `The wait for ${what} was interrupted by another thread.`)
}

function textOf({ what }: Waiting): string {
  return typeof what === 'string' ? what : what()
}
