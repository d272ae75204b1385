/** Reads what a system has stored, from outside, and finds the planted texts in it in any encoding. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, globSync, readFileSync, rmSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import process from 'node:process'
import { DatabaseSync } from 'node:sqlite'
import { promisify } from 'node:util'
import { EtcdClient } from '../../src/engines/etcd/etcd-client.ts'
import { range, rangeAnswer } from '../../src/engines/etcd/kv-messages.ts'
import { rootAccessOf } from '../../src/core/node/hosts/root-access.ts'
import type { Seaweed } from '../core/contents/fixtures/seaweed.ts'
import type { TestPostgres } from '../support/postgres.ts'
import { textPattern } from './fixtures/planted-text.ts'

export type Store = 'backup' | 'state folder' | 'pg_dump' | 'etcd' | 'bucket'

export interface StoredBytes {
  readonly store: Store
  /** Its table, key or file. */
  readonly part: string
  readonly bytes: Buffer
  /** It may still have what was rewritten: a log of changes, the unused parts of pages, or the history of etcd. */
  readonly isHistory?: boolean
}

const run = promisify(execFile)
const unbounded = { encoding: 'buffer', maxBuffer: Infinity } as const
const hexRuns = /[\da-f]{32,}/gi
/** PostgreSQL breaks its Base64 into lines. */
const base64Runs = /[\w+/-]{20,}(?:\n[\w+/-]+)*/g

/** Finds texts in UTF-8, in hex, in Base64 at any alignment, and in one of those encodings within another. */
export function textsIn(bytes: Buffer, encodingsMax = 2): Set<string> {
  const text = bytes.toString('latin1')
  const found = new Set(text.match(textPattern))
  if (encodingsMax === 0) return found
  const decoded = [
    ...(text.match(hexRuns) ?? []).flatMap((digits) => [0, 1].map((at) => Buffer.from(digits.slice(at), 'hex'))),
    ...(text.match(base64Runs) ?? [])
      .filter((digits) => /[^\da-f]/.test(digits.slice(1)))
      .flatMap((digits) => [0, 1, 2, 3].map((at) => Buffer.from(digits.slice(at), 'base64'))),
  ]
  return decoded.length === 0 ? found : found.union(textsIn(Buffer.concat(decoded), encodingsMax - 1))
}

/** The first two parts of an engine's key say which service it belongs to. */
function familyOf(key: string): string {
  return key.split('/', 2).join('/')
}

/** By rows, since a page's end may divide a text. */
function* sqliteRows(store: Store, path: string): Generator<StoredBytes> {
  using database = new DatabaseSync(path, { readOnly: true, readBigInts: true, timeout: 60_000 })
  for (const { name } of database.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").all())
    for (const row of database.prepare(`SELECT * FROM "${String(name)}"`).all()) {
      const fields = Object.values(row).map((field) => Buffer.from(field instanceof Uint8Array ? field : `${field} `))
      const part = name === 'kv' ? `the key ${familyOf(String(row['key']))}` : `the table ${String(name)}`
      yield { store, part, bytes: Buffer.concat(fields), isHistory: store !== 'backup' && name === 'changes' }
    }
}

/** A backup is a new file, so none of its bytes count as history. */
export function backupBytes(path: string): StoredBytes[] {
  return [...sqliteRows('backup', path), { store: 'backup', part: 'its bytes', bytes: readFileSync(path) }]
}

export async function folderBytes(folder: string): Promise<StoredBytes[]> {
  const store = 'state folder'
  const found: StoredBytes[] = []
  for (const entry of globSync('**', { cwd: folder, withFileTypes: true }).filter((each) => each.isFile())) {
    const path = join(entry.parentPath, entry.name)
    const part = relative(folder, path).replace(/\/contents\/.*/, '/contents')
    if (entry.name === 'state.db') found.push(...sqliteRows(store, path))
    // Closing a file would drop the locks that this process has on it.
    const read = part.endsWith('/contents')
      ? readFile(path)
      : run('cat', [path], unbounded).then(({ stdout }) => stdout)
    const bytes = await read.catch((error: unknown) => (existsSync(path) ? assert.fail(error as Error) : undefined))
    if (bytes !== undefined) found.push({ store, part, bytes, isHistory: entry.name.startsWith('state.db') })
  }
  return found
}

/** The whole database, with the application's schemas. `pg_dump` undoes the compression of large fields. */
export async function postgresBytes(server: TestPostgres, url: string): Promise<StoredBytes[]> {
  const path = join(server.folder, 'dump.sql')
  await server.run('pg_dump', '--data-only', '--no-sync', '--file', path, url)
  const tables = readFileSync(path, 'latin1').split('\nCOPY ')
  rmSync(path)
  return tables.flatMap((text) => {
    const table = text.slice(0, text.indexOf(' '))
    const piece = (part: string, rows: string): StoredBytes => ({
      store: 'pg_dump',
      part,
      bytes: Buffer.from(rows, 'latin1'),
      isHistory: table.endsWith('.log'),
    })
    if (!table.endsWith('.kv')) return [piece(`the table ${table}`, text)]
    const keyOf = (row: string): string => Buffer.from(/\\x([\da-f]*)/.exec(row)?.[1] ?? '', 'hex').toString()
    return text.split('\n').map((row) => piece(`the key ${familyOf(keyOf(row))}`, row))
  })
}

/** @param stateFolder - that of the host which has enrolled the system, and so has root's password. */
export async function etcdBytes(stateFolder: string, endpoint: string, snapshotPath: string): Promise<StoredBytes[]> {
  const access = rootAccessOf(stateFolder, {})
  using client = new EtcdClient(access)
  const { found, more } = rangeAnswer(await client.call('KV/Range', range('\0', { end: '\0' }), { timeoutMs: 60_000 }))
  assert.ok(!more, 'etcd has not sent all keys.')
  const env = { PATH: process.env['PATH'], ETCDCTL_API: '3', ETCDCTL_USER: `root:${access.password}` }
  await run('etcdctl', [`--endpoints=${endpoint}`, 'snapshot', 'save', snapshotPath], { env })
  return [
    ...found.map(({ key, value }) => ({
      store: 'etcd' as const,
      part: `the key ${familyOf(key.replace(/^.*?\/data\//, ''))}`,
      bytes: Buffer.concat([Buffer.from(key), value]),
    })),
    { store: 'etcd', part: 'a snapshot', bytes: readFileSync(snapshotPath), isHistory: true },
  ]
}

export async function bucketBytes(server: Seaweed, prefix: string): Promise<StoredBytes[]> {
  return await Array.fromAsync(await server.objects(prefix), async (name) => ({
    store: 'bucket' as const,
    part: 'an object',
    bytes: await server.request('GET', `shop/${prefix}/${name}`),
  }))
}
