/** The durable function of a campaign. Its witness is a file that the threads of all members append to. */
import { randomInt } from 'node:crypto'
import { appendFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { step } from 'cardumen'
import { seededRandom } from '../../../src/base/random.ts'
import { perform, type Task, type Values } from '../../../src/simulator/scenarios/durable-work.ts'
import { hostClock } from '../../../src/workers/clock.ts'

export interface WitnessedTask extends Task {
  readonly file: string
}

const random = seededRandom(randomInt(2 ** 32))
const own = `${hostname()}:${process.pid}`

export function work(task: WitnessedTask): Promise<Values> {
  return perform(task, {
    step,
    work,
    clock: hostClock,
    random,
    witness: (moment, body) => appendFileSync(task.file, `\n${JSON.stringify({ ...body, moment, process: own })};`),
  })
}
