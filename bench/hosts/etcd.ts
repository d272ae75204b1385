/**
 * The etcd engine, with one etcd on loopback: puts beside a bare client that batches, and how soon a watch in another
 * process sees a put or a death. A round trip is the time until the same put is acknowledged.
 */
import { join } from 'node:path'
import { type Etcd, needsEtcd, startEtcd } from '../../test/engines/fixtures/etcd.ts'
import type { EngineArgument, EngineMethods } from '../engine/engine-process.ts'
import { measureNotices, noticeRows } from '../engine/notices.ts'
import { aboveFloor } from '../harness/figure.ts'
import { Remote } from '../harness/remote.ts'
import { interleave, pick, type Rounds } from '../harness/rounds.ts'
import { medianRatio } from '../harness/statistics.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'

const IN_FLIGHT = [64, 256]
const SHARE_OF_BARE_BOUND = { atLeast: 0.65, goal: 0.8 }
const ROUND_TRIPS_MAX = 1.5

const OURS = new URL('../cardumen/engine.ts', import.meta.url)
const BARE = new URL('./bare-etcd.ts', import.meta.url)

export async function measureEtcd(context: Context): Promise<SuiteResult> {
  if (needsEtcd.skip) return { rows: [], skipped: [`the etcd engine ${needsEtcd.skip}`], raw: undefined }
  await using etcd = await startEtcd({ flags: ['--max-txn-ops=512'] })
  const notices = await measureNotices(context, OURS, join(context.folder, 'notices'), etcd.access('notices').address)
  const roundTrips = medianRatio(notices.commitsMs, notices.acknowledgedMs)
  const rows: Row[] = [
    ...noticeRows('etcd', notices),
    { what: 'etcd: put to watch, in round trips', value: roundTrips, unit: 'x', bound: { atMost: ROUND_TRIPS_MAX } },
  ]
  const raw: Record<string, unknown> = { notices }
  for (const inFlight of IN_FLIGHT) {
    const rounds = await measurePuts(context, etcd, inFlight)
    const [ours, bare] = [pick(rounds, 'ours', Number), pick(rounds, 'bare', Number)]
    const what = `etcd: puts, ${inFlight} in flight`
    rows.push(aboveFloor(what, '/s', ours, { name: 'a bare client', values: bare, bound: SHARE_OF_BARE_BOUND }))
    raw[what] = { ours, bare }
  }
  return { rows, skipped: [], raw }
}

async function measurePuts(context: Context, etcd: Etcd, inFlight: number): Promise<Rounds<number>> {
  const { effort, progress } = context
  const start = (name: string, module: URL): Remote<EngineMethods> => {
    const { address } = etcd.access(name)
    const argument: EngineArgument = { module: module.href, folder: join(context.folder, name), address, writer: 0 }
    return new Remote(new URL('../engine/engine-process.ts', import.meta.url), argument)
  }
  const [ours, bare] = [start('ours', OURS), start('bare', BARE)]
  const puts = async (name: string, durationMs: number): Promise<number> =>
    (await (name === 'ours' ? ours : bare).request('puts', { inFlight, durationMs, startAtMs: 0 })).putsPerSecond
  try {
    await interleave(['bare', 'ours'], 1, progress, (name) => puts(name, effort.warmUpMs))
    return await interleave(['bare', 'ours'], effort.rounds, progress, (name) => puts(name, effort.throughputMs))
  } finally {
    await Promise.all([ours.close(), bare.close()])
  }
}
