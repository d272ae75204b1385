/** Gathers a member's measurements from its kernel, its runs, its engine and its process. */
import { cardumenVersion as version } from '../../../base/version.ts'
import type { Member } from '../../../kernel/member.ts'
import type { SharedTimer } from '../../../kernel/shared-timer.ts'
import type { Cancel, Clock } from '../../../platform/clock.ts'
import type { RunMeter } from '../run-meter.ts'
import type { Measurements, ProcessUse } from './interface.ts'

const windowMs = 10_000
/** Longer than the interval of any usual scraper. */
const unreadMsMax = 600_000

export function measurerOf(member: Member, runs: RunMeter, processUse: () => ProcessUse): () => Measurements {
  const loopDelay = new LoopDelay(member.clock, member.beats)
  void member.ended.then(() => loopDelay.stop())
  return () => {
    const { upMs, residentBytes, cpuMs } = processUse()
    const loopDelayMs = member.endError === undefined ? loopDelay.readMs() : 0
    const engineWrites = member.engine.writeCount ?? 0
    const counts = { ...member.meter.counts(), ...runs.counts() }
    return {
      ...counts,
      version,
      upMs,
      residentBytes,
      cpuMs,
      loopDelayMs,
      engineWrites,
      backgroundErrors: member.background.count,
    }
  }
}

/**
 * Measures how late the event loop runs a timer. Node's own monitor wakes the process a hundred times a second, which
 * an idle member cannot afford. This uses the timer of the heartbeats, and only while the delay is being read.
 */
export class LoopDelay {
  readonly #clock: Clock
  readonly #timer: SharedTimer
  #probes: { readonly atMs: number; readonly lateMs: number }[] = []
  #dueMs = 0
  #readMs = 0
  #cancel: Cancel | undefined

  constructor(clock: Clock, timer: SharedTimer) {
    this.#timer = timer
    this.#clock = clock
  }

  /** The longest delay of the last ten seconds. The first reading starts the measurement. */
  readMs(): number {
    const nowMs = this.#clock.now()
    this.#readMs = nowMs
    if (this.#cancel === undefined) this.#probeLater()
    const recent = this.#probes.filter(({ atMs }) => nowMs - atMs <= windowMs)
    return Math.max(0, nowMs - this.#dueMs, ...recent.map(({ lateMs }) => lateMs))
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = undefined
    this.#probes = []
  }

  #probeLater(): void {
    this.#cancel = this.#timer.add(() => this.#onProbe())
    this.#dueMs = this.#timer.dueMs
  }

  #onProbe(): void {
    const atMs = this.#clock.now()
    if (atMs - this.#readMs > unreadMsMax) return this.stop()
    this.#probes.push({ atMs, lateMs: atMs - this.#dueMs })
    while (atMs - (this.#probes[0]?.atMs ?? atMs) > windowMs) this.#probes.shift()
    this.#probeLater()
  }
}
