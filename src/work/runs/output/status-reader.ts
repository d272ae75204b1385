/**
 * Implements `run.watch()`, which yields a run's status, such as its state and progress: once at the start, and again
 * after changes. The status is computed from the stored run, and a watcher may miss states that pass quickly.
 *
 * The watchers of one run in this process share their reads, which are at least `readPauseMs` apart. A watcher only
 * joins a read that has not begun, so it never gets a status from before its own writes. It stays with the run that it
 * has read first, even if another run takes the key.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { recoverWith } from '../../../base/cardumen-error.ts'
import { decodeCopy, encode } from '../../../base/codec/codec.ts'
import { checkOptionNames, checkWait } from '../../../base/option-checks.ts'
import { linkedSignal, whenAborted } from '../../../base/signal.ts'
import { Wakeup } from '../../../base/wakeup.ts'
import { sleep, timerMsMax } from '../../../kernel/sleep.ts'
import { request } from '../../../core/store/engine-request.ts'
import type { RunStatus, WatchRunOptions } from '../../run-types.ts'
import type { Endings } from '../end/run-endings.ts'
import { statusOf } from '../read/inspect.ts'
import { isAwaitingMessage } from '../read/run-waits.ts'
import { findRun } from '../read/stored-keys.ts'
import { readKeptOutcome } from '../state/run-removal.ts'
import { runIdOf, unknownRun } from '../state/rows.ts'
import { isFinal, type OutputSource } from './output-reader.ts'
import { OutputWatch } from './output-watch.ts'

/** The least time between two reads of a run. Every step changes its row. */
const readPauseMs = 250

interface Reading {
  /** The stored key, which differs from the watcher's if that is another name of the run. */
  readonly key: string
  readonly runId: string
  readonly isFinal: boolean
  /** Set if it is waiting for a time. */
  readonly wakeAtMs: number | undefined
  /** The encoded status. Each watcher gets its own copy. */
  readonly bytes: Uint8Array
  /** The watch's count from before the read. */
  readonly changes: number
}

const sharedStatuses = new WeakMap<Endings, Map<string, SharedStatus>>()

class SharedStatus {
  readonly watch: OutputWatch
  watcherCount = 0
  readonly #source: OutputSource
  #nextAtMs = 0
  #next: Promise<Reading> | undefined

  constructor(source: OutputSource) {
    this.#source = source
    this.watch = new OutputWatch(source.member, source.endings, source.key, 'run', readPauseMs)
  }

  read(): Promise<Reading> {
    return (this.#next ??= this.#readSoon())
  }

  async #readSoon(): Promise<Reading> {
    const { member, find } = this.#source
    await sleep(member.clock, Math.max(0, Math.ceil(this.#nextAtMs - member.clock.now())), undefined)
    this.#next = undefined
    this.#nextAtMs = member.clock.now() + readPauseMs
    const { changes } = this.watch.counts
    const run = await find()
    if (isAwaitingMessage(run.row)) this.watch.includeMessages()
    const status = await statusOf(member.engine, run)
    const wakeAtMs = status.state === 'waiting' ? status.wakeAtMs : undefined
    return { key: run.key, runId: runIdOf(run.row), isFinal: isFinal(run), bytes: encode(status), wakeAtMs, changes }
  }
}

export async function* readStatus(source: OutputSource, options: WatchRunOptions): AsyncGenerator<RunStatus> {
  checkOptionNames('watch', options, ['signal'])
  checkWait(options)
  const { member, key } = source
  const asked = { subject: `status of run ${JSON.stringify(key)}`, signal: options.signal, timeoutMs: Infinity }
  const wakeup = new Wakeup()
  const onChange = (): void => wakeup.wake()
  using watching = linkedSignal(options.signal)
  const { shared, leave } = joinWatchers(source, onChange)
  whenAborted(watching.signal, leave)
  let told: Reading | undefined
  for (;;) {
    const last: Reading | undefined = told
    const reading: Reading = await request(member, asked, () =>
      last === undefined ? shared.read() : readAgain(source, shared, last),
    )
    if (reading.key !== key) {
      watching.abort()
      return yield* readStatus(
        { ...source, key: reading.key, find: () => findRun(member.engine, reading.key) },
        options,
      )
    }
    if (told === undefined || !equalBytes(told.bytes, reading.bytes)) yield decodeCopy(reading.bytes) as RunStatus
    told = reading
    if (reading.isFinal) return
    if (reading.changes !== shared.watch.counts.changes || watching.signal.aborted) continue
    shared.watch.listen(onChange, reading.runId)
    // A sleeping run becomes ready without a write.
    const sleepMs = Math.max(0, (reading.wakeAtMs ?? Infinity) - member.clock.wallMs())
    const cancelTimer = member.clock.after(Math.min(timerMsMax, Math.ceil(sleepMs)), onChange)
    await wakeup.next()
    cancelTimer()
  }
}

/**
 * Reads the run of `last`. If that no longer has its key, only its outcome may be left, without its progress.
 * @throws CardumenError `run-unknown`.
 */
async function readAgain({ member }: OutputSource, shared: SharedStatus, last: Reading): Promise<Reading> {
  const reading = await shared.read().catch(recoverWith(undefined, 'run-unknown'))
  if (reading !== undefined && (reading.key !== last.key || reading.runId === last.runId)) return reading
  const outcome = await readKeptOutcome(member.engine, last.key, last.runId)
  if (outcome === undefined) throw unknownRun()
  const { startedAtMs } = decodeCopy(last.bytes) as RunStatus
  const status: RunStatus = { state: outcome.kind, startedAtMs, endedAtMs: outcome.atMs }
  return { ...last, isFinal: true, bytes: encode(status) }
}

function joinWatchers(source: OutputSource, onChange: () => void): { shared: SharedStatus; leave: () => void } {
  const { endings, key } = source
  const statuses = sharedStatuses.get(endings) ?? new Map<string, SharedStatus>()
  const shared = statuses.get(key) ?? new SharedStatus(source)
  sharedStatuses.set(endings, statuses.set(key, shared))
  shared.watcherCount++
  const leave = (): void => {
    shared.watch.remove(onChange)
    if (--shared.watcherCount === 0) statuses.delete(key)
    onChange()
  }
  return { shared, leave }
}
