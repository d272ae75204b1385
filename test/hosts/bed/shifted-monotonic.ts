/**
 * Preloaded into a process: shifts the monotonic clock of its main thread by the seconds in a file, and leaves the date alone.
 * That is what a suspend does, and libfaketime cannot do it.
 */
import { readFileSync } from 'node:fs'

const shiftSeconds = (): number => Number(readFileSync(process.env['MONOTONIC_SHIFT_FILE'] ?? '', 'latin1'))
const { hrtime } = process
const now = performance.now.bind(performance)

function shifted(): [number, number] {
  const [seconds, nanoseconds] = hrtime()
  return [seconds + shiftSeconds(), nanoseconds]
}

process.hrtime = Object.assign(shifted, { bigint: () => hrtime.bigint() + BigInt(shiftSeconds() * 1e9) })
performance.now = () => now() + shiftSeconds() * 1_000
