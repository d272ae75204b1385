/** Opens an engine once all its runs are in the run store. The code that converts is loaded only if there is work for it. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { hostClock } from '../../os/clock.ts'
import { warnOnProcess } from '../../os/warning.ts'
import { conversionKey } from '../../platform/carried-runs.ts'
import type { Engine } from '../../platform/engine.ts'
import type { ConversionProgress } from '../../services/durable/runs/conversion/client.ts'

const reportEveryMs = 5_000

export interface ConvertingOptions {
  /** Without it, a system of an earlier release fails with `state-older`. */
  readonly raiseFormat: (() => Promise<void>) | undefined
  readonly signal?: Signal | undefined
  /** Gets the progress of a long conversion. */
  readonly warn?: ((text: string) => void) | undefined
}

export async function openConverted(open: () => Promise<Engine>, options: ConvertingOptions): Promise<Engine> {
  const { raiseFormat, signal, warn = warnOnProcess } = options
  const engine = await open().catch(async (error: unknown) => {
    if (raiseFormat === undefined || !isCardumenError(error, 'state-older')) throw error
    await raiseFormat()
    return await open()
  })
  try {
    if ((await engine.get(conversionKey)) === undefined) return engine
    const { convertRuns } = await import('../../services/durable/runs/conversion/client.ts')
    await convertRuns({ engine, clock: hostClock, signal, warn, onProgress: progressReporter(warn) })
    return engine
  } catch (error) {
    await engine.close()
    throw error
  }
}

function progressReporter(tell: (text: string) => void): (progress: ConversionProgress) => void {
  let toldAtMs = performance.now()
  return ({ runs, parts, removed }) => {
    if (performance.now() - toldAtMs < reportEveryMs) return
    toldAtMs = performance.now()
    tell(`Converting the stored runs: ${runs} runs and ${parts} parts are moved, and ${removed} index rows removed.`)
  }
}
