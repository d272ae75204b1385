/** Finds out what a bare text is: a key, a path, a member, a function, a tag, the beginning of one, or part of an error. */
import { lastName } from '../../admin/path-text.ts'
import { keyOfRun, pageOfRuns } from '../../services/durable/runs/read/inspect.ts'
import type { Resource } from '../../services/naming/resources/interface.ts'
import type { ConsoleContext } from '../operation.ts'
import { failedWith, failureGroupsOf } from './failure-groups.ts'
import { findFiles } from './file-search.ts'
import { rowsPerPage, type Scanned } from './listing.ts'
import type { ResourceFinder } from './resources.ts'
import type { RunFinder } from './runs.ts'
import { keyOfText } from '../../platform/run-keys.ts'

const kindsWithoutPage = ['group', 'segment', 'space', 'event', 'signalling semaphore'] as const
type KindWithPage = Exclude<Resource['kind'], (typeof kindsWithoutPage)[number]>

/** A run's key or tag is shorter, and the engine refuses a prefix that is much longer. */
const keyCharactersMax = 256
const indexWaitMsMax = 1_000
const errorsMax = 10

export interface Found {
  readonly kind: 'run' | 'member' | 'file' | 'function' | 'tag' | 'error' | KindWithPage
  /** For an error, the pattern of its group. */
  readonly id: string
  /** The runs of a function, a tag or an error, as far as the console keeps them. */
  readonly count?: number
}

export interface Finders {
  readonly resources: ResourceFinder
  readonly runs: RunFinder
}

/** Whole matches hide those that only begin with the text. Links lead here, so a run's key costs no wider search. */
export async function search(
  context: ConsoleContext,
  { resources, runs }: Finders,
  text: string,
  signal: AbortSignal,
): Promise<Scanned<Found>> {
  const { system } = context
  const { engine } = system.internals.member
  const mayBeKey = text.length <= keyCharactersMax && text.isWellFormed()
  const [resource, listing] = await Promise.all([
    resources.at(text),
    mayBeKey ? pageOfRuns(engine, { prefix: text }) : undefined,
  ])
  if (resource !== undefined && hasPage(resource.kind))
    return { rows: [{ kind: resource.kind, id: text }], isCut: false }
  const keys = (listing?.entries ?? []).map(keyOfRun)
  if (keys.includes(text)) return { rows: [{ kind: 'run', id: text }], isCut: false }
  const derived = text && keyOfText(text)
  if (derived !== text && (await pageOfRuns(engine, { prefix: derived })).entries.map(keyOfRun).includes(derived))
    return { rows: [{ kind: 'run', id: derived }], isCut: false }
  const [named, files, index, tagged] = await Promise.all([
    resources.all(),
    findFiles(context, text, signal),
    runs.index(indexWaitMsMax),
    mayBeKey ? pageOfRuns(engine, { tag: text }) : undefined,
  ])
  const summaries = index.all().map(({ summary }) => summary)
  const tags = counted(
    'tag',
    summaries.flatMap((run) => run.tags ?? []),
  )
  if (tagged?.entries.length && !tags.some(({ id }) => id === text)) tags.push({ kind: 'tag', id: text })
  const begun: Found[] = [
    ...system.members().map(({ id }) => ({ kind: 'member', id }) as const),
    ...counted(
      'function',
      summaries.map((run) => run.functionName),
    ),
    ...named.rows.flatMap(({ kind, path }) => (hasPage(kind) ? { kind, id: path } : [])),
    ...tags,
    ...keys.map((id) => ({ kind: 'run', id }) as const),
  ].filter((each) => namesOf(each).some((name) => name.startsWith(text)))
  const found = [...begun, ...files.rows.map((id) => ({ kind: 'file', id }) as const)]
  const whole = found.filter((each) => namesOf(each).includes(text))
  const groups = failureGroupsOf(summaries.filter((run) => failedWith(run, text)))
  const errors = groups
    .slice(0, errorsMax)
    .map(({ pattern, count }) => ({ kind: 'error', id: pattern, count }) as const)
  const rows = whole.length > 0 ? [...whole, ...errors] : [...errors, ...found]
  const isIndexCut = index.progress !== undefined || index.cutStates.length > 0
  const isSourceCut = named.isCut || files.isCut || isIndexCut || listing?.last !== undefined
  return {
    rows: rows.slice(0, rowsPerPage),
    isCut: rows.length > rowsPerPage || groups.length > errorsMax || (whole.length === 0 && isSourceCut),
  }
}

function counted(kind: 'function' | 'tag', names: readonly string[]): Found[] {
  return Array.from(Map.groupBy(names, String), ([id, { length }]) => ({ kind, id, count: length }))
}

function namesOf({ kind, id }: Found): readonly string[] {
  return kind === 'run' || kind === 'tag' ? [id] : [id, lastName(id)]
}

function hasPage(kind: Resource['kind']): kind is KindWithPage {
  return kindsWithoutPage.every((each) => each !== kind)
}
