/** Restate's server. It runs with its workflows and callers in a network namespace of their own, so the ports are free. */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { type Methods, Remote } from '../harness/remote.ts'

export const PORTS = { ingress: 8080, admin: 9070, workflow: 9080 }
const START_MS_MAX = 60_000
/** Restate's server tries an outside connection when it starts. */
const LOOPBACK_ONLY = ['unshare', '-rn', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'] as const

/** Installs the server, and starts the script in a new namespace. Returns the reason if that is not possible here. */
export function startRestateProcess<M extends Methods>(script: URL, argument: object): Remote<M> | string {
  if (spawnSync(LOOPBACK_ONLY[0], [...LOOPBACK_ONLY.slice(1), 'true']).status !== 0)
    return 'it needs a network namespace (Linux, with unshare and ip)'
  execFileSync(process.execPath, [
    join(import.meta.dirname, '../../scripts/install.ts'),
    'bench/durable/restate-server',
  ])
  return new Remote<M>(script, argument, { under: LOOPBACK_ONLY, environment: { RESTATE_LOGGING: 'ERROR' } })
}

/** Call this in that script. The server gets the workflows that are served at `PORTS.workflow`. */
export async function startRestateServer(folder: string): Promise<ChildProcess> {
  const packages = join(import.meta.dirname, 'restate-server/node_modules/@restatedev')
  const program = join(packages, `restate-server-linux-${process.arch}/bin/restate-server`)
  // One partition shares its syncs best on a small machine.
  const settings = ['--base-dir', folder, '--listen-mode', 'tcp', '--default-num-partitions', '1']
  const server = spawn(program, settings, {
    stdio: 'ignore',
    env: { RESTATE_DISABLE_TELEMETRY: 'true', RUST_LOG: 'error' },
  })
  process.once('exit', () => server.kill('SIGKILL'))
  await postWhenReady(PORTS.admin, '/deployments', { uri: `http://127.0.0.1:${PORTS.workflow}` })
  return server
}

export async function post(port: number, path: string, body: unknown): Promise<unknown> {
  const headers = { 'content-type': 'application/json' }
  const sent = request({ host: '127.0.0.1', port, path, method: 'POST', headers }).end(JSON.stringify(body))
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  const value = await json(response)
  if ((response.statusCode ?? 500) >= 300) throw new Error(`Restate answered ${JSON.stringify(value)}`)
  return value
}

export async function postWhenReady(port: number, path: string, body: unknown): Promise<unknown> {
  for (; ; await delay(100)) {
    try {
      return await post(port, path, body)
    } catch (error) {
      if (performance.now() > START_MS_MAX) throw error
    }
  }
}
