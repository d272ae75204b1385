/** The system on which the features are measured: one member that both calls and works, its commands, and its database. */
import { mkdtempSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import pg from 'pg'
import { z } from 'zod'
import { stageForTests } from '../../scripts/test-staging.ts'
import { defineWork, emit, join, step, type System } from '../../src/cardumen.ts'
import type { Engine } from '../day/plans.ts'
import type { Context } from '../harness/suite.ts'
import { startServer } from '../postgres/server.ts'
import { runCommand } from '../scale/questions.ts'
import { fastest, numbers, type Sql } from './floors.ts'

export const HOUR_MS = 3_600_000
const SETTINGS = { search_path: 'public, cardumen_views' }

export const work = defineWork('features', {
  echo: (value?: unknown) => value,
  fail(): void {
    throw new Error('Failed on purpose.')
  },
  oneStep: () => step('only', () => 1),
  wait: () => step.receive('go', z.unknown()),
  async steps(size: number) {
    for (const at of numbers(size)) await step(`step ${at}`, () => at)
  },
  map: async (size: number) => void (await step.map('item', numbers(size), (at) => at, { concurrency: 100 })),
  async children(size: number, delayMs = 0): Promise<void> {
    const delayed = step.with(delayMs === 0 ? {} : { delayMs })
    await Promise.all(numbers(size).map((at) => delayed.call(`child ${at}`, work.echo, at)))
  },
  async receive(size: number) {
    for (let left = size; left > 0; left--) await step.receive('item', z.number())
  },
  emit: (size: number) => step('emit', () => numbers(size).forEach((at) => emit(at))),
})

/** Where a system is stored. `url` is empty for SQLite. */
export interface Store {
  readonly home: string
  readonly url: string
}

export interface Stage {
  readonly system: System
  readonly store: Store
  readonly folder: string
  /** The system's own database. On SQLite, it can only be read. */
  readonly sql: Sql
  /** For the tables of the floors. */
  readonly bare: Sql
  /** An empty one on the same engine. */
  newStore(this: void): Promise<Store>
  command(this: void, store: Store, ...words: string[]): Promise<string>
  /** What a command takes to start, join and find nothing. */
  commandStartMs(this: void): Promise<number>
}

export function joinStore({ home, url }: Store): Promise<System> {
  // Runs fail on purpose.
  const logger = { warn: () => undefined, error: () => undefined }
  return join({ home, logger, ...(url !== '' && { engine: url }) })
}

/** Undefined if the server is not installed. `stack` owns all of it. */
export async function startStage(
  stack: AsyncDisposableStack,
  context: Context,
  engine: Engine,
): Promise<Stage | undefined> {
  const folder = context.diskFolder
  const server = engine === 'SQLite' ? undefined : stack.use(await startServer(context, SETTINGS))
  if (engine !== 'SQLite' && server === undefined) return undefined
  let stores = 0
  const newStore = async (): Promise<Store> => {
    const database = `store${++stores}`
    await server?.sql(`create database ${database} owner app`)
    const url = server === undefined ? '' : new URL(`/${database}?sslmode=disable`, server.url).href
    return { home: mkdtempSync(joinPath(folder, 'm')), url }
  }
  const store = await newStore()
  const databases = server === undefined ? inSqlite(stack, store, folder) : await inPostgres(stack, store)
  const system = stack.use(await joinStore(store))
  await system.serve(work)
  let staging: Promise<string> | undefined
  const command: Stage['command'] = async (target, ...words) =>
    await runCommand({ store: target, packageFolder: await (staging ??= stageForTests([])) }, words)
  let starting: Promise<number> | undefined
  const measureStart = (): Promise<number> => fastest(() => command(store, 'work', 'runs', '--prefix=absent'))
  return { system, store, folder, ...databases, newStore, command, commandStartMs: () => (starting ??= measureStart()) }
}

function inSqlite(stack: AsyncDisposableStack, { home }: Store, folder: string): Pick<Stage, 'sql' | 'bare'> {
  const database = stack.use(new DatabaseSync(joinPath(folder, 'bare.db')))
  database.exec('pragma journal_mode = wal; pragma synchronous = full')
  return {
    bare: async (text) => database.prepare(text).all(),
    async sql(text) {
      using state = new DatabaseSync(joinPath(home, 'main', 'state.db'), { readOnly: true })
      return state.prepare(text).all()
    },
  }
}

async function inPostgres(stack: AsyncDisposableStack, { url }: Store): Promise<Pick<Stage, 'sql' | 'bare'>> {
  const client = stack.adopt(new pg.Client(url), (opened) => opened.end())
  await client.connect()
  const sql: Sql = async (text) => (await client.query<Record<string, unknown>>(text)).rows
  return { sql, bare: sql }
}
