/** What one workflow at a time costs beside two idle workers, and what it cost in the previous release. */
import { mkdtempSync } from 'node:fs'
import { earlierReleases, type Release } from '../../../scripts/releases.ts'
import { isCommit } from '../../../scripts/test-imports.ts'
import { root } from '../../../scripts/tools.ts'
import { PostgresProxy } from '../../../test/support/postgres-proxy.ts'
import { extractSources } from '../../../test/support/releases.ts'
import { figure } from '../../harness/figure.ts'
import { Remote } from '../../harness/remote.ts'
import { interleave, type Rounds } from '../../harness/rounds.ts'
import type { Bound, Context, Row, SuiteResult } from '../../harness/suite.ts'
import { skipped, startServer } from '../server.ts'
import type { CallerMethods } from './caller-process.ts'
import type { Setup } from './contender.ts'

const FULL = { warmUp: 500, runs: 200 }
const QUICK = { warmUp: 50, runs: 50 }
const FAR_MS = 1
const { version: EARLIER, commit: earlierCommit } = earlierReleases()[0] as Release

interface Cost {
  readonly requests: number
  readonly ms: number
}

type Sampler = (runs: number) => Promise<Cost>

export async function measureLoneWorkflows(context: Context): Promise<SuiteResult> {
  const { effort, progress, folder } = context
  const { warmUp, runs } = effort.isQuick ? QUICK : FULL
  await using stack = new AsyncDisposableStack()
  const server = stack.use(await startServer(context))
  if (server === undefined) return skipped
  const proxies: PostgresProxy[] = []
  const startSystem = async (tree: string): Promise<(method: keyof CallerMethods) => Sampler> => {
    const proxy = stack.use(await PostgresProxy.start(server.port))
    proxies.push(proxy)
    const url = `${server.newSystem(proxy.port)}&sslmode=disable`
    const setup: Setup = { name: 'Cardumen', folder: mkdtempSync(`${folder}/m`), url, tree, workers: 2 }
    const caller = stack.use(new Remote<CallerMethods>(new URL('./caller-process.ts', import.meta.url), setup))
    return (method) => async (count) => {
      const before = proxy.statements
      const ms = await caller.request(method, count)
      return { requests: (proxy.statements - before) / count, ms }
    }
  }
  const ours = await startSystem(root)
  const samplers: Record<string, Sampler> = { plain: ours('threeSteps'), declared: ours('declaredSteps') }
  const hasEarlier = isCommit(earlierCommit)
  if (hasEarlier) samplers[EARLIER] = (await startSystem(extractSources(earlierCommit, folder)))('threeSteps')

  const measure = (): Promise<Rounds<Cost>> =>
    interleave(Object.keys(samplers), effort.rounds, progress, (name) => (samplers[name] as Sampler)(runs))
  progress.say('warming up')
  for (const sample of Object.values(samplers)) await sample(warmUp)
  const near = await measure()
  for (const proxy of proxies) proxy.delayMs = FAR_MS
  const far = await measure()
  return {
    rows: [...rowsOf(near, ''), ...rowsOf(far, `, with the database ${FAR_MS} ms away`)],
    skipped: hasEarlier ? [] : [`${EARLIER}: it needs a whole clone`],
    raw: { near: Object.fromEntries(near), far: Object.fromEntries(far) },
  }
}

function rowsOf(rounds: Rounds<Cost>, where: string): Row[] {
  const whatOf = (name: string): string => `three ${name} steps and the result${where}`
  const requests = (name: string, bound: Bound): Row =>
    figure(rounds, name, {
      what: `${whatOf(name)}: requests`,
      unit: '',
      value: (cost) => cost.requests,
      bound,
      peers: [EARLIER],
    })
  const time = (name: string, bound: Bound): Row =>
    figure(rounds, name, {
      what: `${whatOf(name)}: median time`,
      unit: 'ms',
      value: (cost) => cost.ms,
      peers: [[EARLIER, bound]],
    })
  return [
    requests('plain', { atMost: 9.6 }),
    requests('declared', { atMost: 8.6, goal: 8.4 }),
    time('plain', { atMost: 1.1 }),
    time('declared', { atMost: 1.1 }),
  ]
}
