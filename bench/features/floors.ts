/** The floors of the features: the same amount of data in a bare table, or through a bare HTTP server. */
import { createServer } from 'node:http'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'

export type Sql = (text: string) => Promise<readonly Record<string, unknown>[]>

export interface Floor {
  readonly name: string
  /** Resolves to milliseconds. */
  measure(sql: Sql, size: number): Promise<number>
}

const ROWS_PER_COMMIT = 256
const ROW = 'x'.repeat(200)
const CALLS_AT_ONCE = 16

export async function timed(action: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now()
  await action()
  return performance.now() - beganMs
}

/** For what can be repeated, and whose time varies by more than the part that is of interest. */
export async function fastest(action: () => Promise<unknown>): Promise<number> {
  return Math.min(await timed(action), await timed(action), await timed(action))
}

export function numbers(size: number): number[] {
  return Array.from({ length: size }, (_, at) => at)
}

/** What the features pass as one large value. */
export function records(size: number): { id: number; name: string }[] {
  return numbers(size).map((id) => ({ id, name: `item ${id}` }))
}

export async function inParallel(size: number, call: (at: number) => Promise<unknown>): Promise<void> {
  const left = numbers(size).values()
  await Promise.all(
    numbers(CALLS_AT_ONCE).map(async () => {
      for (const at of left) await call(at)
    }),
  )
}

export async function post(url: string, value: unknown): Promise<unknown> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(value) })
  if (!response.ok) throw new Error(await response.text())
  return await response.json()
}

async function emptyTable(sql: Sql): Promise<void> {
  await sql('drop table if exists bare')
  await sql('create table bare (key text primary key, value text)')
}

async function insert(sql: Sql, size: number, rowsPerCommit: number): Promise<void> {
  for (const some of Map.groupBy(numbers(size), (at) => Math.floor(at / rowsPerCommit)).values())
    await sql(`insert into bare values ${some.map((at) => `('${at}', '${ROW}')`).join()}`)
}

function writing(name: string, rowsPerCommit: number): Floor {
  return {
    name,
    async measure(sql, size) {
      await emptyTable(sql)
      return await timed(() => insert(sql, size, rowsPerCommit))
    },
  }
}

function echoing(name: string, call: (url: string, size: number) => Promise<unknown>): Floor {
  return {
    name,
    async measure(_, size) {
      await using server = createServer((request, response) => {
        void json(request).then((value) => response.end(JSON.stringify(value)))
      })
      await once(server.listen(0, '127.0.0.1'), 'listening')
      return await timed(() => call(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`, size))
    },
  }
}

export const writes = writing('rows written', ROWS_PER_COMMIT)
export const sharedCommits = writing(`${CALLS_AT_ONCE} rows a commit`, CALLS_AT_ONCE)
export const commits = writing('a commit each', 1)

export const reads: Floor = {
  name: 'rows read',
  async measure(sql, size) {
    await emptyTable(sql)
    await insert(sql, size, ROWS_PER_COMMIT)
    return await timed(() => sql('select * from bare order by key'))
  },
}

export const oneValue: Floor = {
  name: 'JSON in a row',
  async measure(sql, size) {
    await emptyTable(sql)
    const value = records(size)
    return await timed(async () => {
      await sql(`insert into bare values ('0', '${JSON.stringify(value)}')`)
      for (const row of await sql('select value from bare')) JSON.parse(row['value'] as string)
    })
  },
}

export const echoes = echoing('HTTP echo', (url, size) => inParallel(size, (at) => post(url, at)))
export const oneEcho = echoing('HTTP echo', (url, size) => post(url, records(size)))
