/** Restate's server, a workflow and its caller. They run in a network namespace of their own, so the ports are free. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import * as restate from '@restatedev/restate-sdk'
import { answer, childArgument } from '../harness/answer.ts'
import { stop } from '../harness/processes.ts'
import { contenderMethods } from './contender.ts'

const PORTS = { ingress: 8080, admin: 9070, workflow: 9080 }
const START_MS_MAX = 60_000

const { program, folder } = childArgument<{ program: string; folder: string }>()
// One partition shares its syncs best on a small machine.
const settings = ['--base-dir', folder, '--listen-mode', 'tcp', '--default-num-partitions', '1']
const server = spawn(program, settings, {
  stdio: 'ignore',
  env: { RESTATE_DISABLE_TELEMETRY: 'true', RUST_LOG: 'error' },
})
process.once('exit', () => server.kill('SIGKILL'))

const workflow = restate.workflow({
  name: 'twoSteps',
  handlers: {
    async run(context: restate.WorkflowContext, input: number) {
      const first = await context.run('first', () => input + 1)
      return await context.run('second', () => first + 1)
    },
  },
})
await restate.serve({ services: [workflow], port: PORTS.workflow })
await postWhenReady(PORTS.admin, '/deployments', { uri: `http://127.0.0.1:${PORTS.workflow}` })
await postWhenReady(PORTS.ingress, '/twoSteps/first/run', 0)

answer(
  contenderMethods((key, input) => post(PORTS.ingress, `/twoSteps/${key}/run`, input)),
  () => stop(server),
)

async function post(port: number, path: string, body: unknown): Promise<unknown> {
  const headers = { 'content-type': 'application/json' }
  const sent = request({ host: '127.0.0.1', port, path, method: 'POST', headers }).end(JSON.stringify(body))
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  const value = await json(response)
  if ((response.statusCode ?? 500) >= 300) throw new Error(`Restate answered ${JSON.stringify(value)}`)
  return value
}

async function postWhenReady(port: number, path: string, body: unknown): Promise<unknown> {
  for (; ; await delay(100)) {
    try {
      return await post(port, path, body)
    } catch (error) {
      if (performance.now() > START_MS_MAX) throw error
    }
  }
}
