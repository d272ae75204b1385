/** Sends each job to a web server in an HTTP request of its own. */
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import type { Job } from './job.ts'

const CLIENTS = 32
const PACE_MS = 10
const TIMEOUT_MS = 60_000

/** Its timeout closes an idle connection before the server does. */
const agent = new Agent({ keepAlive: true, timeout: 2_000 })

/** Each client sends its next job as soon as the previous one is accepted. */
export async function postAtFullSpeed(port: number, jobs: readonly Job[]): Promise<void> {
  const unsent = jobs.values()
  const runClient = async (): Promise<void> => {
    for (const job of unsent) await post(port, job)
  }
  await Promise.all(Array.from({ length: CLIENTS }, runClient))
}

/** A slow answer does not delay the next request, so a stall counts against every job that it affects. */
export async function postSteadily(port: number, jobs: readonly Job[]): Promise<void> {
  await Promise.all(jobs.map((job, index) => delay(index * PACE_MS).then(() => post(port, job))))
}

async function post(port: number, job: Job): Promise<void> {
  const sent = request({ host: '127.0.0.1', port, method: 'POST', agent, timeout: TIMEOUT_MS })
  sent.once('timeout', () => sent.destroy(new Error(`The job ${job.payload.key} was not accepted in time.`)))
  const [response] = (await once(sent.end(JSON.stringify(job)), 'response')) as [IncomingMessage]
  const body = await text(response)
  if (response.statusCode !== 202) throw new Error(`The job ${job.payload.key} was refused: ${body}`)
}
