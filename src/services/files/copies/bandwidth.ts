/** The limit on the bytes that the repair of copies sends between hosts. */
import { invalidOption } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { sleep, timerMsMax } from '../../../kernel/sleep.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { Engine } from '../../../platform/engine.ts'
import { putRow, readRow } from '../upkeep/rows.ts'

const bytesPerSecondDefault = 50_000_000
const bytesPerSecondMin = 100_000

/** In bytes per second; infinite if there is no limit. */
export async function readBandwidth(engine: Engine): Promise<number> {
  return (await readRow(engine, 'bandwidth'))?.bytesPerSecond ?? bytesPerSecondDefault
}

export async function setBandwidth(engine: Engine, bytesPerSecond: number): Promise<void> {
  if (!(bytesPerSecond >= bytesPerSecondMin))
    throw invalidOption('The bandwidth', bytesPerSecond, `at least ${bytesPerSecondMin} bytes per second`)
  await engine.transact({ then: [putRow('bandwidth', { bytesPerSecond })] })
}

/** Spaces the starts of transfers. Each transfer keeps to the limit itself, so together they do too. */
export class Pacer {
  readonly #clock: Clock
  #freeMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async admit(sizeBytes: number, bytesPerSecond: number, signal: Signal | undefined): Promise<void> {
    const nowMs = this.#clock.now()
    const startMs = Math.max(nowMs, this.#freeMs)
    this.#freeMs = startMs + (1_000 * sizeBytes) / bytesPerSecond
    if (startMs > nowMs) await sleep(this.#clock, Math.min(startMs - nowMs, timerMsMax), signal)
  }
}
