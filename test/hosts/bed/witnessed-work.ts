/** The durable functions of a campaign. Their witness is a file that the threads of all members append to. */
import { randomInt } from 'node:crypto'
import { appendFileSync, readFileSync, rmSync } from 'node:fs'
import { hostname } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { type Planned, step } from 'cardumen'
import { seededRandom } from '../../../src/base/random.ts'
import { perform, type Task, type Values } from '../../../src/scenarios/durable/durable-work.ts'
import { hostClock } from '../../../src/os/host-clock.ts'

export interface WitnessedTask extends Task {
  readonly file: string
}

/** A job or a message. */
export interface Item {
  readonly file: string
  readonly name: string
  readonly group: string
}

const random = seededRandom(randomInt(2 ** 32))
const own = `${hostname()}:${process.pid}`

export function work(task: WitnessedTask): Promise<Values> {
  return perform(task, {
    durableStep: () => step,
    work,
    clock: hostClock,
    random,
    witness: (moment, body) => witness(task.file, { ...body, moment }),
  })
}

export async function job(item: Item): Promise<void> {
  witness(item.file, { ...item, moment: 'began' })
  await delay(random.below(20))
  witness(item.file, { ...item, moment: 'ended' })
}

export function receipt(entry: string): string {
  return entry
}

export function tick({ plannedAtMs }: Planned): number {
  return plannedAtMs
}

export function witness(file: string, sighting: object): void {
  appendFileSync(file, `\n${JSON.stringify({ ...sighting, process: own })};`)
}

/** Reads the file and removes it. */
export function takeWitnessed<Sighting>(file: string): Sighting[] {
  // A line without its end is from a process that was killed while it wrote.
  const lines = readFileSync(file, 'utf8').match(/^.+(?=;$)/gm) ?? []
  rmSync(file)
  return lines.map((line) => JSON.parse(line) as Sighting)
}
