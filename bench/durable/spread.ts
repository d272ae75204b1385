/** What one load asks of the engine when 8 members share it, against 2. One member starts all runs. */
import { join } from 'node:path'
import { PostgresProxy } from '../../test/support/postgres-proxy.ts'
import type { Remote } from '../harness/remote.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'
import { startContainers, startServer } from '../postgres/server.ts'
import type { Load, MemberMethods } from './member-process.ts'
import { startMembers } from './members.ts'

type Members = readonly Remote<MemberMethods>[]

interface Started {
  readonly members: Members
  count(): Promise<number>
}

const loads: Readonly<Record<string, Load>> = {
  'a backlog of null jobs': { kind: 'backlog', runs: 10_000, inFlight: 500 },
  'awaited null jobs, 8 in flight': { kind: 'jobs', runs: 1_000, inFlight: 8 },
  'awaited null jobs, 64 in flight': { kind: 'jobs', runs: 3_000, inFlight: 64 },
  'two-step functions, 64 in flight': { kind: 'functions', runs: 3_000, inFlight: 64 },
  'their floor: three puts for each run, from all members alike': { kind: 'puts', runs: 3_000, inFlight: 64 },
}

export async function measureSpread(context: Context): Promise<SuiteResult> {
  await using server = await startServer(context)
  const engines: Record<string, (stack: AsyncDisposableStack, size: number) => Promise<Started>> = {
    'writing transactions on SQLite': async (stack, size) => {
      const members = await startMembers(stack, join(context.diskFolder, `spread-${size}`), size)
      const writes = (): Promise<number[]> => Promise.all(members.map((member) => member.request('writes', null)))
      return { members, count: async () => (await writes()).reduce((sum, each) => sum + each, 0) }
    },
  }
  if (server !== undefined)
    engines['statements on PostgreSQL'] = async (stack, size) => {
      const proxy = stack.use(await PostgresProxy.start(server.port))
      const members = await startContainers(stack, context, server.newSystem(proxy.port), size, false)
      return { members, count: () => Promise.resolve(proxy.statements) }
    }
  const rows: Row[] = []
  const raw: Record<string, unknown> = {}
  for (const [counted, start] of Object.entries(engines)) {
    const counts: number[][] = []
    for (const size of [2, 8]) {
      context.progress.say(`${counted}, ${size} members`)
      await using stack = new AsyncDisposableStack()
      counts.push(await countsOf(await start(stack, size)))
    }
    for (const [index, [load, { kind }]] of Object.entries(loads).entries()) {
      const [few = NaN, many = NaN] = counts.map((each) => each[index])
      // Each member sends its own statements, so steps that are spread over more members share fewer of them.
      const atMost = counted.startsWith('statements') && load.startsWith('two-step') ? 5 : 1.8
      rows.push({
        what: `${counted}, 8 members against 2: ${load}`,
        value: many / few,
        unit: 'x',
        ...(kind !== 'puts' && { bound: { atMost, goal: 1.5 } }),
      })
      raw[`${counted}: ${load}`] = { few, many }
    }
  }
  return { rows, skipped: server === undefined ? ['PostgreSQL is not installed'] : [], raw }
}

async function countsOf(started: Started): Promise<number[]> {
  const { members } = started
  await Promise.all(members.map((member) => member.request('runOne', null)))
  await Promise.all(members.map((member) => member.request('loadModule', null)))
  const counts: number[] = []
  for (const load of Object.values(loads)) {
    const starters = load.kind === 'puts' ? members : members.slice(0, 1)
    const start = (runs: number): Promise<unknown> => {
      const share = { ...load, runs: runs / starters.length, inFlight: load.inFlight / starters.length }
      return Promise.all(starters.map((member) => member.request('load', share)))
    }
    await start(load.runs / 10)
    const before = await started.count()
    await start(load.runs)
    counts.push((await started.count()) - before)
  }
  return counts
}
