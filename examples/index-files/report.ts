/**
 * Formats the output of the example. Results are plain sentences with their numbers in bold; if the output
 * is not a terminal, or NO_COLOR is set, there is neither bold nor colour. Nothing here computes a result.
 */
import { availableParallelism } from 'node:os'
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { styleText } from 'node:util'
import type { IndexingByMembers } from './indexing.ts'
import { isOnHost, type NamedProcess, placeOf } from './members.ts'
import type { SpeedUp } from './speed-up.ts'
import type { Listing } from './text-files.ts'
import type { WordIndex } from './word-index.ts'

const topTerms = 8
const hitsShown = 3
const digestShown = 16
/** The least speed-up to expect from a second core. */
const factorExpected = 1.4

export function describeMembers(members: readonly NamedProcess[], elapsedMs: number): string {
  const list = members.map((who) => `${strong(who.name)} ${whereIs(who)}`).join(', ')
  return `${members.length} members are up after ${seconds(elapsedMs)}: ${list}`
}

export function describeListing(listing: Listing): string {
  return `${number(listing.files.length)} files, ${megabytes(listing.bytes)} under ${listing.folder}`
}

export function describeKill({ name, host, pid }: NamedProcess): string {
  if (isOnHost) return bad(`switched off the host ${host}, with ${name} and its etcd, while it works`)
  return bad(`killed ${name} (pid ${pid}) with SIGKILL while it works`)
}

export function describeIndex({ index, elapsedMs }: IndexingByMembers, { skipped, bytes }: Listing): readonly string[] {
  const omitted = [
    [index.binary, 'binary or UTF-16'],
    [index.otherEncoding, 'not UTF-8 (save them as UTF-8, or try --encoding windows-1252)'],
    [skipped.tooLarge, 'too large'],
    [index.unreadable + skipped.unreadable, 'unreadable'],
    [skipped.links, 'links'],
    [skipped.special, 'special files'],
  ] as const
  const others = omitted.filter(([count]) => count > 0).map(([count, what]) => `${number(count)} ${what}`)
  return [
    `${strong(`${number(index.files)} text files`)} (${megabytes(index.bytes)} of ${megabytes(bytes)}) indexed in ${seconds(elapsedMs)}: ` +
      strong(`${number(index.words)} words, ${number(index.termCount)} distinct`),
    ...(others.length > 0 ? [`  skipped: ${others.join(', ')}`] : []),
  ]
}

export function describeShares({ batchesOf, died }: IndexingByMembers, members: readonly NamedProcess[]): string {
  const shares = [...members, ...died].map((who) => `${who.name} ${number(batchesOf.get(placeOf(who)) ?? 0)}`)
  return `batches per member: ${[...new Set(shares)].sort().join(', ')}`
}

export function describeDeaths({ died, interrupted, rerun }: IndexingByMembers): readonly string[] {
  if (died.length === 0) return ['died: none; there was too little work to kill a member half-way']
  const names = died.map(
    (who) => `${who.name} (${whereIs(who)}), killed by ${who.isOurs ? 'this program' : 'another process'}`,
  )
  return [
    `died: ${names.join('; ')}`,
    `  ${calls(interrupted)} interrupted, ${number(rerun)} run again by other members`,
  ]
}

export function describeComparison(digest: string, aloneMs: number): string {
  return good(
    `the same index as in a single process, which took ${seconds(aloneMs)} (SHA-256 ${digest.slice(0, digestShown)}…)`,
  )
}

export function describeTop(index: WordIndex): string {
  const terms = index.top(topTerms, ({ word, files }) => word.length > 2 && 10 * files >= index.files)
  const list = terms.map(({ word, count }) => `${strong(word)} ${number(count)}`)
  return `most frequent words of three or more letters: ${list.join(', ')}`
}

/** Default queries: words that are frequent but occur in few files. */
export function wordsWorthAsking(index: WordIndex): readonly string[] {
  return index
    .top(2, ({ word, files }) => word.length >= 7 && files > 1 && 10 * files < index.files)
    .map(({ word }) => word)
}

export function describeQuery(index: WordIndex, word: string, listing: Listing): readonly string[] {
  const hits = index.query(word)
  if (hits.length === 0) return [`"${word}" is in no file`]
  const list = hits
    .slice(0, hitsShown)
    .map(({ file, count }) => `${number(count).padStart(9)}  ${listing.files[file]?.path ?? ''}`)
  return [
    `${strong(`"${word}"`)} is in ${hits.length === 1 ? 'one file' : `${number(hits.length)} files`}, most often in`,
    ...list,
  ]
}

export function describeSpeedUp(measured: SpeedUp | undefined, members: number, deaths: number): readonly string[] {
  if (measured === undefined) return ['speed-up: not measured, there is too little work in this folder']
  const { factor, aloneMs, togetherMs, rounds } = measured
  const cores = availableParallelism()
  const how = [
    deaths === 0 ? 'none killed' : `${deaths} killed meanwhile`,
    'warm cache',
    rounds === 1 ? 'one round' : `median of ${rounds} rounds`,
  ]
  return [
    `speed-up: ${strong(factor.toFixed(2))} on ${cores === 1 ? 'one core' : `${cores} cores`}, efficiency ${strong((factor / cores).toFixed(2))} ` +
      `(alone ${seconds(aloneMs)}, ${members} members ${seconds(togetherMs)}; ${how.join(', ')})`,
    ...remarkOn(factor, cores),
  ]
}

export function describeCharge(key: string, member: string, receipt: number): string {
  return `${strong(key)}, a durable function: ${member} charged the card (receipt ${receipt}) and began to ship`
}

export function describeOrderKill(victim: NamedProcess): string {
  return `  killed ${victim.name} (${whereIs(victim)}) with SIGKILL in the middle of that step`
}

export function describeShipment(member: string, elapsedMs: number, receipt: number): string {
  return good(
    `  ${member} took over and shipped ${seconds(elapsedMs)} later, without charging again (receipt ${receipt})`,
  )
}

export function describeNextSteps(): readonly string[] {
  // In the package, this file is compiled into a folder below dist/.
  const root = import.meta.url.endsWith('.ts') ? '../..' : '../../..'
  const map = relative('.', fileURLToPath(new URL(`${root}/docs/explanation/amoeba-and-chorus`, import.meta.url)))
  return [
    strong('What to try next'),
    '  npx cardumen demo --console      watch this in a browser, and kill a member',
    '  npx cardumen new ../my-app       start a project with a durable workflow',
    '  npx cardumen up                  start a processor pool; "down" stops it',
    '  npx cardumen exec --on m2 date   run any program on one of its members',
    '  npx cardumen lab bully           hold an election between processes',
    'From threads to Amoeba and Chorus, with a command for each subject:',
    `  ${map}.md`,
    `  ${map}.es.md (en español)`,
  ]
}

function remarkOn(factor: number, cores: number): readonly string[] {
  if (factor > cores)
    return [
      '  more than there are cores: something else kept them busy, and several processes get a larger share of them than one',
    ]
  if (cores > 1 && factor < factorExpected)
    return [bad(`  less than ${factorExpected}: is this machine busy with something else?`)]
  return []
}

/** The number of a process on a test host is not shown: in the user's shell it would mean another process. */
function whereIs({ host, pid }: NamedProcess): string {
  return isOnHost ? `on ${host}` : `pid ${pid}`
}

function calls(count: number): string {
  return count === 1 ? '1 call' : `${number(count)} calls`
}

function number(value: number): string {
  return value.toLocaleString('en-US')
}

function megabytes(bytes: number): string {
  return `${(bytes / 1_000_000).toFixed(1)} MB`
}

export function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(2)} s`
}

function strong(text: string): string {
  return styleText('bold', text, { stream: process.stdout })
}

function good(text: string): string {
  return styleText('green', text, { stream: process.stdout })
}

export function bad(text: string): string {
  return styleText('red', text, { stream: process.stderr })
}
