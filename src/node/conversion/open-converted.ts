/** Opens an engine once all its runs are in the run store. The code that converts is loaded only if there is work for it. */
import { isCardumenError, restated } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { convertingText } from '../../engines/system-format.ts'
import { hostClock } from '../../os/host-clock.ts'
import { warnOnProcess } from '../../os/process-warning.ts'
import { conversionKey } from '../../platform/carried-runs.ts'
import type { Engine } from '../../platform/engine.ts'
import type { ConversionProgress } from '../../services/durable/runs/conversion/client.ts'

const reportEveryMs = 5_000

export interface ConvertingOptions {
  /** Without it, a system of an earlier release fails with `state-older`. */
  readonly raiseFormat: (() => Promise<void>) | undefined
  readonly signal?: Signal | undefined
  /** Is told of a conversion, and gets the progress of a long one. */
  readonly warn?: ((text: string) => void) | undefined
  /** The caller has begun the conversion itself, and reports it. */
  readonly hasBegunConversion?: boolean | undefined
}

export async function openConverted(open: () => Promise<Engine>, options: ConvertingOptions): Promise<Engine> {
  const { raiseFormat, signal, warn = warnOnProcess } = options
  let isReported = options.hasBegunConversion === true
  const engine = await open().catch(async (error: unknown) => {
    if (raiseFormat === undefined || !isCardumenError(error, 'state-older')) throw error
    await raiseFormat()
    warn(convertingText)
    isReported = true
    return await open()
  })
  try {
    if ((await engine.get(conversionKey)) === undefined) return engine
    const { convertRuns } = await import('../../services/durable/runs/conversion/client.ts')
    if (!isReported) warn('Converting the stored runs, to finish an upgrade, a restore or a migration.')
    const onProgress = progressReporter(warn)
    await convertRuns({ engine, clock: hostClock, signal, warn, onProgress }).catch(throwAsUnfinished)
    return engine
  } catch (error) {
    await engine.close()
    throw error
  }
}

function throwAsUnfinished(error: unknown): never {
  if (!isCardumenError(error) || error.code === 'state-damaged') throw error
  throw restated(error, { hint: `${error.hint ?? ''} The conversion continues at the next start.`.trim() })
}

function progressReporter(tell: (text: string) => void): (progress: ConversionProgress) => void {
  let toldAtMs = performance.now()
  return ({ runs, parts, removed }) => {
    if (performance.now() - toldAtMs < reportEveryMs) return
    toldAtMs = performance.now()
    tell(`Converting the stored runs: ${runs} runs and ${parts} parts are moved, and ${removed} index rows removed.`)
  }
}
