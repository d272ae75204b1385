/** An emulated sensor. Like the director, it is outside the members, so it keeps its period whatever happens to them. */
import { CardumenError, invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import type { World } from '../members/world.ts'
import { checkRange, Device, type DeviceOptions } from './device.ts'

/** The options of a `Sensor`. */
export interface SensorOptions<Value> extends DeviceOptions {
  readonly periodMs: number
  /** Returns what the sensor measures at a time of the world. */
  read(atMs: number): Value
}

/** One measurement. It is plain data, so it can travel through calls to the member that commands an actuator. */
export interface Reading<Value = unknown> {
  readonly sensor: string
  /** Counts the periods from 0, including those in which the sensor failed. */
  readonly number: number
  /** When its period began. Deadlines count from here, so jitter uses up a part of them. */
  readonly atMs: number
  readonly value: Value
}

const readingsMax = 1_000_000

/** A device that produces a reading in each period of a simulation. */
export class Sensor<Value = unknown> {
  readonly name: string
  readonly #world: World
  readonly #options: SensorOptions<Value>
  readonly #device: Device
  readonly #periods: { readonly atMs: number; readonly hasFailed: boolean }[] = []
  #hasRun = false

  /** @throws CardumenError `option-invalid`. */
  constructor(world: World, options: SensorOptions<Value>) {
    this.#device = new Device('Sensor', world.seed, options, ['periodMs', 'read'])
    const { periodMs, jitterMs = 0 } = options
    const leastMs = world.durationMs / readingsMax
    if (!(Number.isFinite(periodMs) && periodMs >= leastMs))
      throw invalidOption('periodMs', periodMs, `at least ${leastMs}, for at most ${readingsMax} readings in this run`)
    checkRange('jitterMs', jitterMs, periodMs)
    if (typeof options.read !== 'function') throw invalidOption('read', typeof options.read, 'a function')
    this.name = options.name
    this.#world = world
    this.#options = options
  }

  /** The periods that have begun, by the number of their reading. */
  get periods(): readonly { readonly atMs: number; readonly hasFailed: boolean }[] {
    return this.#periods
  }

  /**
   * Produces readings until the world's `durationMs` is over, and resolves when all have been handled. A slow handler
   * does not delay the next reading. A CardumenError of the handler only loses that reading; any other error stops the
   * sensor and is thrown.
   */
  async run(onReading: (reading: Reading<Value>) => unknown): Promise<void> {
    if (this.#hasRun) throw new CardumenError('option-invalid', `The sensor "${this.name}" can run only once.`)
    this.#hasRun = true
    const world = this.#world
    const startMs = world.nowMs
    const handling = new Set<Promise<unknown>>()
    const errors: unknown[] = []
    const handle = async (reading: Reading<Value>, jitterMs: number): Promise<void> => {
      await world.sleep(jitterMs)
      await onReading(reading)
    }
    for (let number = 0; errors.length === 0; number++) {
      const atMs = startMs + number * this.#options.periodMs
      if (atMs >= world.durationMs) break
      await world.sleep(Math.max(0, atMs - world.nowMs))
      const jitterMs = this.#device.drawJitterMs(atMs)
      this.#periods.push({ atMs, hasFailed: jitterMs === undefined })
      if (jitterMs === undefined) continue
      const handled: Promise<unknown> = handle(
        { sensor: this.name, number, atMs, value: this.#options.read(atMs) },
        jitterMs,
      )
        .catch((error: unknown) => {
          if (!isCardumenError(error)) errors.push(error)
        })
        .finally(() => handling.delete(handled))
      handling.add(handled)
    }
    await Promise.all(handling)
    if (errors.length > 0) throw errors[0]
  }
}
