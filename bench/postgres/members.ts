/**
 * The same runs on one, four and eight members, with the commits and round trips of a managed database.
 *
 * `commit_delay` slows each flush, which then serves all commits that wait for it. A small machine runs out of cores at
 * the shorter delay, so the longer one shows what the design allows.
 */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { PostgresProxy } from '../../test/support/postgres-proxy.ts'
import { figure } from '../harness/figure.ts'
import { Remote } from '../harness/remote.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'
import { skipped, startServer } from './server.ts'
import type { SteppingMethods } from './stepping-process.ts'

const RUNS = 64
const MEMBERS = 8
const FLUSH_MS = 5
const LONG_FLUSH_MS = 50
const ROUND_TRIP_MS = 1
const ROUNDS_MAX = 3
const FLUSHES_MIN = 40

export async function measureMembers(context: Context): Promise<SuiteResult> {
  const { effort, progress, folder } = context
  await using server = await startServer(context, { commit_siblings: 0 })
  if (server === undefined) return skipped
  using proxy = await PostgresProxy.start(server.port)
  proxy.delayMs = ROUND_TRIP_MS
  await using stack = new AsyncDisposableStack()
  const engine = `${server.newSystem(proxy.port)}&sslmode=disable`
  const script = new URL('./stepping-process.ts', import.meta.url)
  const members = Array.from({ length: MEMBERS }, () =>
    stack.use(new Remote<SteppingMethods>(script, { home: mkdtempSync(join(folder, 'm')), engine })),
  )
  progress.say('warming up')
  await stepsPerSecond(members, 2 * effort.warmUpMs)
  const rows: Row[] = []
  const raw: Record<number, unknown> = {}
  for (const flushMs of [FLUSH_MS, LONG_FLUSH_MS]) {
    await server.sql(`alter system set commit_delay = ${1_000 * flushMs}`)
    await server.sql('select pg_reload_conf()')
    const names = ['1 member', '4 members', '8 members']
    const rounds = await interleave(names, Math.min(effort.rounds, ROUNDS_MAX), progress, (name) =>
      stepsPerSecond(members.slice(0, Number.parseInt(name)), Math.max(effort.throughputMs, FLUSHES_MIN * flushMs)),
    )
    raw[flushMs] = Object.fromEntries(rounds)
    rows.push(
      figure(rounds, '8 members', {
        what: `steps of ${RUNS} runs on 8 members, flushes of ${flushMs} ms`,
        unit: '/s',
        value: (perSecond) => perSecond,
        peers: [['1 member', { atLeast: 0.65, goal: 1 }], '4 members'],
      }),
      figure(rounds, '8 members', {
        what: `time of such a step, in flushes of ${flushMs} ms`,
        unit: '',
        value: (perSecond) => (1_000 * RUNS) / perSecond / flushMs,
        bound: flushMs === LONG_FLUSH_MS ? { atMost: 2.5 } : undefined,
      }),
    )
  }
  return { rows, skipped: [], raw }
}

async function stepsPerSecond(members: readonly Remote<SteppingMethods>[], durationMs: number): Promise<number> {
  await Promise.all(members.map((member) => member.request('begin', RUNS / members.length)))
  await delay(durationMs / 4)
  const rates = await Promise.all(
    members.map(async (member) => {
      const before = await member.request('count', null)
      await delay(durationMs)
      const after = await member.request('count', null)
      return (1_000 * (after.steps - before.steps)) / (after.atMs - before.atMs)
    }),
  )
  await Promise.all(members.map((member) => member.request('end', null)))
  return rates.reduce((sum, rate) => sum + rate, 0)
}
