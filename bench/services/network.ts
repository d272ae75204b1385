/** `services/network`: HTTP and pg through the TCP server, against the same client on a direct socket and through a plain proxy. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { Agent, get } from 'node:http'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import pg from 'pg'
import { join, openNetwork } from '../../src/cardumen.ts'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'
import { skipped, startServer } from '../postgres/server.ts'

const script = fileURLToPath(new URL('./network-process.ts', import.meta.url))
const [ours, floor, proxy] = ['TCP server', 'direct socket', 'a proxy that only pipes']
const roundMs = 200

export async function measureNetwork(context: Context): Promise<SuiteResult> {
  await using stack = new AsyncDisposableStack()
  const start = async (...args: string[]): Promise<string> => {
    const child = spawn(process.execPath, [script, ...args], { stdio: ['pipe', 'pipe', 'inherit'] })
    const ended = once(child, 'exit')
    stack.defer(async () => void (child.kill(), await ended))
    return String((await Promise.race([once(child.stdout, 'data'), ended]))[0])
  }
  const database = stack.use(await startServer(context))
  const port = Number(await start())
  const db = database && { db: `127.0.0.1:${database.port}` }
  await start(context.folder, JSON.stringify({ web: `127.0.0.1:${port}`, ...db }))
  const network = await openNetwork(stack.use(await join({ home: context.folder })), '/network')
  const rows: Row[] = []
  const compare = async (what: string, inFlight: number, ask: (name: string) => Promise<unknown>): Promise<void> => {
    const measure = (name: string): Promise<number> => rateOf(inFlight, () => ask(name))
    await interleave([ours, floor, proxy], 2, context.progress, measure)
    const rounds = await interleave([ours, floor, proxy], context.effort.rounds, context.progress, measure)
    rows.push(
      figure(rounds, ours, {
        what,
        unit: '/s',
        value: (rate) => rate,
        floor: [floor, { atLeast: inFlight === 1 ? 0.15 : 0.35, goal: 0.5 }],
        peers: [proxy],
      }),
    )
  }

  const proxyPort = Number(await start('proxy', String(port)))
  const direct = new Agent({ keepAlive: true })
  const through = Object.assign(new Agent({ keepAlive: true }), { createConnection: () => network.connect('web') })
  stack.defer(() => [direct, through].forEach((agent) => agent.destroy()))
  const fetching = (path: string) => (name: string) =>
    new Promise((resolve, reject) => {
      const options = {
        host: '127.0.0.1',
        port: name === proxy ? proxyPort : port,
        path,
        agent: name === ours ? through : direct,
      }
      get(options, (response) => response.on('end', resolve).on('error', reject).resume()).on('error', reject)
    })
  await compare('HTTP requests of 1 KiB, one at a time', 1, fetching('/'))
  await compare('HTTP requests of 1 KiB, 16 connections', 16, fetching('/'))
  await compare('HTTP downloads of 16 MiB', 1, fetching('/large'))
  if (database === undefined) return { ...skipped, rows }

  const directPool = new pg.Pool({ connectionString: database.url })
  const throughPool = new pg.Pool({ connectionString: database.url, stream: () => network.socket('db') })
  const proxyUrl = new URL(database.url)
  proxyUrl.port = (await start('proxy', String(database.port))).trim()
  const proxyPool = new pg.Pool({ connectionString: proxyUrl.href })
  for (const pool of [directPool, throughPool, proxyPool]) stack.defer(() => pool.on('error', () => undefined).end())
  const query = (name: string) =>
    (name === ours ? throughPool : name === proxy ? proxyPool : directPool).query('select $1::int', [1])
  await compare('pg queries, one at a time', 1, query)
  await compare('pg queries, 10 connections', 10, query)
  return { rows, skipped: [], raw: {} }
}

async function rateOf(inFlight: number, ask: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  let count = 0
  const loop = async (): Promise<void> => {
    for (; performance.now() - startMs < roundMs; count++) await ask()
  }
  await Promise.all(Array.from({ length: inFlight }, loop))
  return (1_000 * count) / (performance.now() - startMs)
}
