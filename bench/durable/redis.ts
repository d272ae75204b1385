/** A Redis server that syncs every write before it answers, on a Unix socket and on loopback. */
import { spawn, spawnSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { freePort } from '../calls/free-port.ts'
import { stop, untilOutput } from '../harness/processes.ts'
import type { Context } from '../harness/suite.ts'
import type { Server } from './postgres.ts'

interface RedisServer extends Server {
  readonly port: number
  readonly pid: number | undefined
}

export const redisMissing = 'Redis is not installed (apt-get install redis-server)'

/** Undefined if it is not installed. `url` is the path of the socket. */
export async function startRedis({ folder, diskFolder }: Context): Promise<RedisServer | undefined> {
  if (spawnSync('redis-server', ['--version']).status !== 0) return undefined
  const url = join(folder, 'redis.sock')
  const dir = mkdtempSync(join(diskFolder, 'redis-'))
  const port = await freePort()
  const settings = {
    bind: '127.0.0.1',
    port: String(port),
    unixsocket: url,
    dir,
    save: '',
    appendonly: 'yes',
    appendfsync: 'always',
  }
  const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])
  const child = spawn('redis-server', flags, { stdio: ['ignore', 'pipe', 'inherit'] })
  await untilOutput(child.stdout, 'to accept connections')
  return { url, port, pid: child.pid, [Symbol.asyncDispose]: () => stop(child) }
}
