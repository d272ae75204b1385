/** Gathers a member's measurements from its kernel, its runs, its engine and its process. */
import { cardumenVersion as version } from '../../../base/version.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Cancel, Clock } from '../../../platform/clock.ts'
import type { RunMeter } from '../run-meter.ts'
import type { Measurements, ProcessUse } from './interface.ts'

const probeEveryMs = 200
const windowMs = 10_000
/** Longer than the interval of any usual scraper. */
const unreadMsMax = 600_000

export function measurerOf(member: Member, runs: RunMeter, processUse: () => ProcessUse): () => Measurements {
  const loopDelay = new LoopDelay(member.clock)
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
 * an idle member cannot afford. This timer runs only while the delay is being read, and keeps no process alive.
 */
export class LoopDelay {
  readonly #clock: Clock
  #probes: { readonly atMs: number; readonly lateMs: number }[] = []
  #dueMs = 0
  #readMs = 0
  #cancel: Cancel | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The longest delay of the last ten seconds. The first reading starts the timer, and is 0. */
  readMs(): number {
    const nowMs = this.#clock.now()
    this.#readMs = nowMs
    if (this.#cancel === undefined) this.#probeLater(nowMs)
    const recent = this.#probes.filter(({ atMs }) => nowMs - atMs <= windowMs)
    return Math.max(0, nowMs - this.#dueMs, ...recent.map(({ lateMs }) => lateMs))
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = undefined
    this.#probes = []
  }

  #probeLater(nowMs: number): void {
    this.#dueMs = nowMs + probeEveryMs
    this.#cancel = this.#clock.after(probeEveryMs, () => this.#onProbe(), { background: true })
  }

  #onProbe(): void {
    const atMs = this.#clock.now()
    if (atMs - this.#readMs > unreadMsMax) return this.stop()
    this.#probes.push({ atMs, lateMs: atMs - this.#dueMs })
    if (this.#probes.length > windowMs / probeEveryMs + 1) this.#probes.shift()
    this.#probeLater(atMs)
  }
}
