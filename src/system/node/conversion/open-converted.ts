/**
 * Opens an engine once all its runs are in the run store, and with encryption if the system has that. The code that converts
 * or encrypts is loaded only where it is needed.
 */
import { isCardumenError, restated } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { convertingText } from '../../../engines/system-format.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { warnOnProcess } from '../../../os/process-warning.ts'
import { conversionKey } from '../../../platform/carried-runs.ts'
import { keyMissing, keyRingKey } from '../../../platform/encryption.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import type { ConversionProgress } from '../../../work/runs/conversion/client.ts'

const reportEveryMs = 5_000

export interface KeyOptions {
  readonly encryptionKey: string | undefined
  /**
   * A process with a key normally refuses a system that is not encrypted. One that `looks` stores no value, and takes the
   * system as it is. One that `encrypts` also opens a system that is being encrypted.
   */
  readonly keyUse?: 'looks' | 'encrypts' | undefined
}

export interface ConvertingOptions extends KeyOptions {
  /** Without it, a system of an earlier release fails with `state-older`. */
  readonly raiseFormat: (() => Promise<void>) | undefined
  readonly signal?: Signal | undefined
  /** Is told of a conversion, and gets the progress of a long one. */
  readonly warn?: ((text: string) => void) | undefined
  /** The caller has begun the conversion itself, and reports it. */
  readonly hasBegunConversion?: boolean | undefined
}

export async function openConverted(open: () => Promise<Engine>, options: ConvertingOptions): Promise<Engine> {
  const { raiseFormat, signal, encryptionKey, keyUse, warn = warnOnProcess } = options
  let isReported = options.hasBegunConversion === true
  const stored = await open().catch(async (error: unknown) => {
    if (raiseFormat === undefined || !isCardumenError(error, 'state-older')) throw error
    await raiseFormat()
    warn(convertingText)
    isReported = true
    return await open()
  })
  try {
    const [conversion, ring] = await Promise.all([stored.get(conversionKey), stored.get(keyRingKey)])
    const engine = await withRing(stored, ring, options)
    if (conversion !== undefined) {
      const { convertRuns } = await import('../../../work/runs/conversion/client.ts')
      if (!isReported) warn('Converting the stored runs, to finish an upgrade, a restore or a migration.')
      const onProgress = progressReporter(warn)
      await convertRuns({ engine, clock: hostClock, signal, warn, onProgress }).catch(throwAsUnfinished)
    }
    if (ring !== undefined || encryptionKey === undefined || keyUse !== undefined) return engine
    const { encryptIfUnused } = await import('../../../core/node/encryption/open-encrypted.ts')
    return await withRing(stored, await encryptIfUnused(stored, encryptionKey), options)
  } catch (error) {
    await stored.close()
    throw error
  }
}

/** For an engine that is open already. @throws CardumenError `encryption-key-wrong`, `encryption-pending`. */
export async function withEncryption(stored: Engine, options: KeyOptions): Promise<Engine> {
  return await withRing(stored, await stored.get(keyRingKey), options)
}

async function withRing(
  stored: Engine,
  ring: Entry | undefined,
  { encryptionKey, keyUse }: KeyOptions,
): Promise<Engine> {
  if (ring === undefined) return stored
  if (encryptionKey === undefined) throw keyMissing()
  const { openEncrypted } = await import('../../../core/node/encryption/open-encrypted.ts')
  return openEncrypted(stored, ring, encryptionKey, keyUse === 'encrypts')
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
