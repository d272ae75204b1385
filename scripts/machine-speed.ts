/**
 * Measures how fast this machine is now, so that stored times do not depend on who has recorded them.
 *
 * The reference workload is a process that starts Node, and then allocates, parses, sorts and hashes, as tests do. It uses none of our code, and
 * must never change: every stored time is scaled by it.
 */
import { execFile } from 'node:child_process'
import process from 'node:process'
import { promisify } from 'node:util'

const workload = `
  const { createHash } = require('node:crypto')
  for (let round = 0; round < 8; round++) {
    const rows = Array.from({ length: 10000 }, (_, index) => ({ key: 'run/' + ((index * 7919) % 10007), steps: [index, round] }))
    const parsed = JSON.parse(JSON.stringify(rows)).sort((left, right) => (left.key < right.key ? -1 : 1))
    const byKey = new Map(parsed.map((row) => [row.key.replace(/\\d+/, '<$&>'), row]))
    createHash('sha256').update([...byKey.keys()].join()).digest()
  }
  const { user, system } = process.cpuUsage()
  console.log(String((user + system) / 1000))`

/** The CPU time of the workload on the machine whose seconds are stored. The slowest that runs the gate takes twice as long. */
const referenceCpuMs = 250
/** A virtual machine changes its speed with the load of its neighbours, so a long run measures it again and again. */
const intervalMs = 20_000
const firstSamples = 3
const recentSamples = 9
const workloadMsMax = 60_000

export class MachineSpeed implements Disposable {
  readonly #cpuMs: number[] = []
  readonly #first = Promise.all(Array.from({ length: firstSamples }, () => this.#measure()))
  readonly #timer = setInterval(() => void this.#measure(), intervalMs).unref()

  /** Resolves to 2 on a machine that is twice as fast as the reference, and to undefined if the workload cannot run. */
  async recent(): Promise<number | undefined> {
    await this.#first
    return speedOf(this.#cpuMs.slice(-recentSamples))
  }

  async #measure(): Promise<void> {
    const options = { env: { ...process.env, NODE_OPTIONS: undefined }, timeout: workloadMsMax }
    const ended = await promisify(execFile)(process.execPath, ['--eval', workload], options).catch(() => undefined)
    if (ended !== undefined) this.#cpuMs.push(Number(ended.stdout))
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer)
  }
}

export function speedOf(workloadCpuMs: readonly number[]): number | undefined {
  const median = workloadCpuMs.toSorted((left, right) => left - right)[workloadCpuMs.length >> 1]
  return median === undefined ? undefined : referenceCpuMs / median
}
