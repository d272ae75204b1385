/** Suite `day`: a working day of a queue. Jobs of several kinds arrive in HTTP requests, while the workers are running. */
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { earlierReleases, type Release } from '../../scripts/releases.ts'
import { stageForTests } from '../../scripts/test-staging.ts'
import { install, packRelease } from '../../test/previous-release/checkout.ts'
import { canObserve } from '../harness/processes.ts'
import { interleave } from '../harness/rounds.ts'
import { type Context, inParts, type Suite, type SuiteResult } from '../harness/suite.ts'
import type { ContenderName } from './contender-process.ts'
import type { Variant } from './contender.ts'
import { Deployment, type Sample } from './deployment.ts'
import { asPlain, drawJobs } from './job.ts'
import { ENGINES, type Load, type Option, OPTIONS, type Plan, PLANS } from './plans.ts'
import { previousOf, rowsOf, sampleName } from './rows.ts'
import { startStore } from './store.ts'

/** The words of `--only`. */
const CONTENDER_WORDS: Readonly<Record<ContenderName, string>> = {
  PostgreSQL: 'postgres',
  SQLite: 'sqlite',
  'Graphile Worker': 'graphile',
  'Graphile Worker with batching': 'graphile-batching',
  'bare tables': 'floor',
  BullMQ: 'bullmq',
  DBOS: 'dbos',
}
/** With this word, the previous release also takes part, on each chosen engine. */
const PREVIOUS_WORD = 'previous'
const LOAD_WORDS = [...new Set(Object.values(PLANS).flatMap(({ rows }) => rows.map(({ load }) => load.name)))]
/** A load has its planned number of jobs when samples have this length. */
const USUAL_SAMPLE_MS = 1_000

interface Entrant {
  readonly name: ContenderName
  readonly label: string
  /** The folder of Cardumen's package. */
  readonly installed: string
  readonly option?: Option
}

export const daySuite: Suite = inParts(
  'day',
  'a working day of a queue, on PostgreSQL and SQLite, beside Graphile Worker, BullMQ and DBOS',
  Object.fromEntries(Object.entries(PLANS).map(([name, plan]) => [name, (context: Context) => measure(context, plan)])),
)

async function measure(context: Context, plan: Plan): Promise<SuiteResult> {
  if (!canObserve)
    return { rows: [], skipped: ['a working day: CPU time and memory are read on Linux only'], raw: null }
  const { effort, progress, folder, diskFolder } = context
  const { loads, contenders } = select(plan, effort.only ?? [])
  if (loads.length === 0 || !ENGINES.some((engine) => contenders.includes(engine)))
    return { rows: [], skipped: [], raw: null }
  const rows = plan.rows.filter(({ load }) => loads.includes(load))
  const entrants = await entrantsOf(contenders, [...new Set(rows.flatMap(({ option }) => option ?? []))], context)
  const scale = effort.throughputMs / USUAL_SAMPLE_MS

  await using stack = new AsyncDisposableStack()
  const skipped: string[] = []
  const samplers = new Map<string, () => Promise<Sample>>()
  for (const { name, label, installed, option } of entrants) {
    progress.say(`warming up ${label}`)
    const store = await startStore(stack, context, name, plan.variant)
    if (typeof store === 'string') {
      skipped.push(`${label}: ${store}`)
      continue
    }
    const home = join(mkdtempSync(join(name === 'SQLite' ? diskFolder : folder, 'c')), 'state')
    const library = pathToFileURL(join(installed, 'dist/cardumen.js')).href
    const setup = { ...plan.variant, url: store.url, home, library, ...(option && OPTIONS[option]) }
    const deployment = await Deployment.start(stack, name, store, setup)
    const warmUp = samplerOf(label, deployment, { ...plan.warmUp, name: 'warm-up' }, scale, plan.variant)
    await warmUp()
    for (const load of option === undefined
      ? loads
      : rows.filter((row) => row.option === option).map((row) => row.load))
      if (load.hasSteps || name !== 'DBOS')
        samplers.set(sampleName(load, label), samplerOf(label, deployment, load, scale, plan.variant))
  }

  const names = loads.flatMap((load) => entrants.map(({ label }) => sampleName(load, label)))
  const available = names.filter((name) => samplers.has(name))
  const rounds = await interleave(available, effort.rounds, progress, (name) =>
    (samplers.get(name) as () => Promise<Sample>)(),
  )
  return { rows: rowsOf(plan, rounds), skipped, raw: Object.fromEntries(rounds) }
}

async function entrantsOf(
  contenders: ContenderName[],
  options: readonly Option[],
  { effort, folder, progress }: Context,
): Promise<Entrant[]> {
  const staged = await stageForTests([])
  const engines = ENGINES.filter((engine) => contenders.includes(engine))
  const current: Entrant[] = contenders.map((name) => ({ name, label: name, installed: staged }))
  for (const option of options)
    current.push(...engines.map((name) => ({ name, label: name + option, installed: staged, option })))
  if (effort.only?.includes(PREVIOUS_WORD) !== true) return current
  progress.say('installing the previous release')
  const project = mkdtempSync(join(folder, 'previous'))
  writeFileSync(join(project, 'package.json'), '{}')
  await install(project, await packRelease(earlierReleases()[0] as Release))
  const installed = join(project, 'node_modules/cardumen')
  return [...current, ...engines.map((name) => ({ name, label: previousOf(name), installed }))]
}

/** The load and the round make the seed, so all contenders get the same jobs. */
function samplerOf(
  name: string,
  deployment: Deployment,
  load: Load,
  scale: number,
  { groups }: Variant,
): () => Promise<Sample> {
  let round = 0
  return async () => {
    round++
    const seed = `${load.name}-${load.hasSteps ? 'workflow' : 'job'}-${round}`
    const drawn = drawJobs(seed, Math.ceil(load.jobs * scale), load.durationsMs, load.hasSteps, groups)
    const jobs = load.isPlain === true ? drawn.map((job) => asPlain(job, groups !== undefined)) : drawn
    try {
      return await deployment.sample(jobs, load.arrival)
    } catch (cause) {
      throw new Error(`The sample "${sampleName(load, name)}" has failed.`, { cause })
    }
  }
}

/** Applies `--only`. If it names no load, all loads run; the same goes for engines, and for contenders. */
function select(plan: Plan, words: readonly string[]): { loads: Load[]; contenders: ContenderName[] } {
  const contenderWords = Object.values(CONTENDER_WORDS)
  const engineWords = ENGINES.map((engine) => CONTENDER_WORDS[engine])
  const known = [...LOAD_WORDS, ...contenderWords, PREVIOUS_WORD]
  const unknown = words.find((word) => !known.includes(word))
  if (unknown !== undefined) throw new TypeError(`--only takes ${known.join(', ')}, not "${unknown}"`)
  const isChosen = (word: string, among: readonly string[]): boolean =>
    words.includes(word) || !among.some((each) => words.includes(each))
  const needed = plan.rows.flatMap(({ load, floor }) => (typeof floor?.of === 'object' ? [load, floor.of] : [load]))
  const loads = [...new Set(needed)]
  return {
    loads: loads.filter(({ name }) => isChosen(name, LOAD_WORDS)),
    contenders: plan.contenders.filter((name) => {
      const word = CONTENDER_WORDS[name]
      return isChosen(word, engineWords.includes(word) ? engineWords : contenderWords)
    }),
  }
}
