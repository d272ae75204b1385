/**
 * The main example: four members index the words of all text files under a folder, and one of them is killed half-way.
 *
 * This process then builds the index alone, to check that it is identical and to measure how much faster the members
 * are. Last, an order survives the death of the member that runs it.
 *
 * Results go to stdout and progress to stderr; `--help` lists the options.
 */
import { availableParallelism } from 'node:os'
import { isCardumenError } from 'cardumen'
import { BedError } from './hosts/program.ts'
import {
  indexAlone,
  indexByMembers,
  type Indexing,
  type IndexingByMembers,
  NoMemberLeft,
  wasGivenUp,
} from './indexing.ts'
import { isOnHost, LocalMembers, type Members, MembersOnHosts } from './members.ts'
import { help, type Options, readOptions, WrongArguments } from './options.ts'
import { orderWithADeath } from './ordering.ts'
import { PostgresError } from './postgres/installation.ts'
import { temporaryDatabase } from './postgres/temporary-database.ts'
import { ProgressBar } from './progress-bar.ts'
import {
  bad,
  describeComparison,
  describeDeaths,
  describeIndex,
  describeKill,
  describeListing,
  describeMembers,
  describeNextSteps,
  describeQuery,
  describeShares,
  describeSpeedUp,
  describeTop,
  seconds,
  wordsWorthAsking,
} from './report.ts'
import { measureSpeedUp, roundsFor, runsFor } from './speed-up.ts'
import { type Batch, batchesOf, changedFiles, type Listing, listFiles } from './text-files.ts'
import type { WordIndex } from './word-index.ts'

const exitCode = { right: 0, failed: 1, wrongArguments: 2, noMemberLeft: 3, interrupted: 130 } as const
type ExitCode = (typeof exitCode)[keyof typeof exitCode]

/** A death has changed a result. */
class Different extends Error {
  override readonly name = 'Different'
}

const interruption = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => interruption.abort())
process.exitCode = await main(process.argv.slice(2), interruption.signal)

async function main(list: readonly string[], signal: AbortSignal): Promise<number> {
  try {
    const options = readOptions(list)
    if (options.isHelpWanted) print(help.trimEnd())
    else if (options.hosts === undefined || isOnHost) await run(options, signal)
    else {
      const { runOverHosts } = await import('./over-hosts.ts')
      return await runOverHosts(options.hosts, [import.meta.url, ...list], signal)
    }
    return exitCode.right
  } catch (error) {
    if (wasGivenUp(error, signal)) return fail('interrupted; nothing is left behind', exitCode.interrupted)
    if (error instanceof WrongArguments) return fail(`${error.message} (see --help)`, exitCode.wrongArguments)
    if (error instanceof NoMemberLeft) return fail(error.message, exitCode.noMemberLeft)
    if (error instanceof Different || error instanceof BedError || error instanceof PostgresError)
      return fail(error.message, exitCode.failed)
    if (!isCardumenError(error)) throw error
    return fail([error.message, error.hint, `(${error.code})`].filter(Boolean).join(' '), exitCode.failed)
  }
}

async function run(options: Options, signal: AbortSignal): Promise<void> {
  const startedMs = performance.now()
  const listing = listFiles(options.folder)
  print(describeListing(listing))
  if (listing.files.length === 0) return print('There is no file to index.')
  const batches = batchesOf(listing, options.encoding)

  await using database = options.hasPostgres ? await temporaryDatabase(signal) : undefined
  // This variable is all that differs. Without --postgres, the example must not join a system that the user has set there.
  process.env['CARDUMEN_ENGINE'] = database?.url ?? ''
  if (database !== undefined) print(`the engine is PostgreSQL: ${database.description}`)

  await using members = isOnHost ? await MembersOnHosts.join() : await LocalMembers.start(options.members)
  signal.throwIfAborted()
  print(describeMembers(members.living(), performance.now() - startedMs))

  if (options.hasConsole && members instanceof LocalMembers) {
    const { runWatched } = await import('./watched.ts')
    let digest: string | undefined
    const isSame = (index: WordIndex): boolean => {
      digest ??= index.digest()
      // The user may go on working in the folder.
      if (index.digest() !== digest && changedFiles(listing).length > 0) return false
      refuseDifference({ listing, digest }, index)
      return true
    }
    return await runWatched(members, batches, isSame, signal)
  }

  const made = await indexWithADeath(members, batches, signal)
  print(
    ...describeIndex(made, listing),
    describeShares(made, members.living()),
    ...describeDeaths(made),
    describeTop(made.index),
  )
  const words = options.queries.length > 0 ? options.queries : wordsWorthAsking(made.index)
  for (const word of words) print(...describeQuery(made.index, word, listing))

  const proof = { listing, batches, digest: made.index.digest(), signal }
  const aloneMs = await compareWithOneProcess(proof)
  print(describeComparison(proof.digest, aloneMs))

  if (!options.isQuick && members instanceof LocalMembers)
    print(...(await measure(members, proof, aloneMs, options.rounds)))

  if (members instanceof LocalMembers && members.living().length < 2) await members.replenish()
  if (!(await orderWithADeath(members, signal))) throw new Different('The order was charged twice.')
  print(`total time: ${seconds(performance.now() - startedMs)}`, '', ...describeNextSteps())
}

interface Proof {
  readonly listing: Listing
  readonly batches: readonly Batch[]
  /** The result that every other run must match. */
  readonly digest: string
  readonly signal: AbortSignal
}

async function indexWithADeath(
  members: Members,
  batches: readonly Batch[],
  signal: AbortSignal,
): Promise<IndexingByMembers> {
  using bar = new ProgressBar(`indexing on ${members.living().length} members`)
  return await indexByMembers(members, batches, {
    signal,
    onProgress: ({ done, total = batches.length }) => bar.show(done, total),
    onKill: (victim) => bar.say(describeKill(victim)),
  })
}

/** Resolves to the milliseconds that one process takes. */
async function compareWithOneProcess(proof: Proof): Promise<number> {
  using bar = new ProgressBar('indexing in a single process')
  const { index, elapsedMs } = await indexAlone(proof.batches, {
    signal: proof.signal,
    onProgress: ({ done, total = 1 }) => bar.show(done, total),
  })
  refuseDifference(proof, index)
  return elapsedMs
}

async function measure(
  members: LocalMembers,
  proof: Proof,
  aloneMs: number,
  rounds = roundsFor(aloneMs),
): Promise<readonly string[]> {
  const { batches, signal } = proof
  const needsMore = rounds > 0 && members.living().length < availableParallelism()
  if (needsMore) await members.replenish()
  const steps = batches.length * (runsFor(rounds) + (needsMore ? 1 : 0))
  using bar = new ProgressBar('measuring the speed-up')
  let done = 0
  let deaths = 0
  const options = { signal, onProgress: () => bar.show(++done, steps) }
  const checked = ({ index, elapsedMs }: Indexing): number => {
    refuseDifference(proof, index)
    return elapsedMs
  }
  // A restarted member has compiled nothing yet.
  if (needsMore) await indexByMembers(members, batches, options)
  const measured = await measureSpeedUp(rounds, aloneMs, {
    alone: async () => checked(await indexAlone(batches, options)),
    together: async () => {
      const made = await indexByMembers(members, batches, options)
      deaths += made.died.length
      return checked(made)
    },
  })
  return describeSpeedUp(measured, members.living().length, deaths)
}

/** @throws Different */
function refuseDifference({ listing, digest: expected }: Pick<Proof, 'listing' | 'digest'>, index: WordIndex): void {
  const actual = index.digest()
  if (actual === expected) return
  const [changed] = changedFiles(listing)
  const why = changed === undefined ? '' : ` Files changed during the run, such as ${changed}; try again.`
  throw new Different(`The indexes differ: ${expected} by the members, ${actual} now.${why}`)
}

function print(...lines: readonly string[]): void {
  for (const line of lines) console.log(line)
}

function fail(message: string, code: ExitCode): ExitCode {
  console.error(bad(message))
  return code
}
