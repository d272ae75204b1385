/** Finds out what a bare text is: a key, a path, a member, a function, a tag, the beginning of one, or part of a key or an error. */
import { hiddenFields } from '../../admin/hiding.ts'
import { lastName } from '../../admin/path-text.ts'
import { redacted } from '../../base/safe-text.ts'
import { pageOfRuns } from '../../work/runs/read/inspect.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'
import type { ConsoleContext } from '../console-operation.ts'
import { failedWith, failureGroupsOf } from './failure-groups.ts'
import { findFiles } from './file-search.ts'
import { rowsPerPage, type Scanned } from './list-bounds.ts'
import type { FoundRuns } from './newest-runs.ts'
import type { ResourceFinder } from './resources.ts'
import type { RunFinder } from './run-finder.ts'
import { keyOfText } from '../../work/model/run-keys.ts'

const kindsWithoutPage = ['group', 'segment', 'space', 'event', 'signalling semaphore'] as const
type KindWithPage = Exclude<Resource['kind'], (typeof kindsWithoutPage)[number]>

/** A run's key or tag is shorter, and the engine refuses a prefix that is much longer. */
const keyCharactersMax = 256
const runsWaitMsMax = 1_000
const errorsMax = 10

export interface Found {
  readonly kind: 'run' | 'member' | 'file' | 'function' | 'tag' | 'error' | KindWithPage
  /** For an error, the pattern of its group. */
  readonly id: string
  /** The number of runs with this function, tag or error, among the newest runs. */
  readonly count?: number
}

/** What a search can leave out. `unread` runs are still being searched, so a later answer has them. */
const omissions = ['unread', 'older', 'names', 'files', 'matches'] as const

export interface SearchResult extends Scanned<Found> {
  readonly skipped?: readonly (typeof omissions)[number][]
}

export interface Finders {
  readonly resources: ResourceFinder
  readonly runs: RunFinder
}

/** Exact matches hide prefix matches. Links to runs lead here too, so an exact key returns without a wider search. */
export async function search(
  context: ConsoleContext,
  { resources, runs }: Finders,
  text: string,
  signal: AbortSignal,
): Promise<SearchResult> {
  const { system } = context
  const { engine } = system.internals.member
  const mayBeKey = text.length <= keyCharactersMax && text.isWellFormed()
  const [resource, listing] = await Promise.all([
    resources.at(text),
    mayBeKey ? pageOfRuns(engine, { prefix: text }) : undefined,
  ])
  if (resource !== undefined && hasPage(resource.kind))
    return { rows: [{ kind: resource.kind, id: text }], isCut: false }
  const keys = (listing ?? []).map(({ key }) => key)
  if (keys.includes(text)) return { rows: [{ kind: 'run', id: text }], isCut: false }
  const derived = text && keyOfText(text)
  if (derived !== text && (await engine.runs.read([derived])).length > 0)
    return { rows: [{ kind: 'run', id: derived }], isCut: false }
  const [named, files, newest, tagged] = await Promise.all([
    resources.all(),
    findFiles(context, text, signal),
    runs.newest.find({}, runsWaitMsMax),
    mayBeKey ? pageOfRuns(engine, { tag: text }) : undefined,
  ])
  const summaries = newest.runs.map(({ summary }) => summary)
  const tags = counted(
    'tag',
    summaries.flatMap((run) => run.tags ?? []),
  )
  if (tagged?.length && !tags.some(({ id }) => id === text)) tags.push({ kind: 'tag', id: text })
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
  const groups = failureGroupsOf(summaries.filter((run) => run.replacedBy === undefined && failedWith(run, text)))
  const errors = groups
    .slice(0, errorsMax)
    .map(({ pattern, count }) => ({ kind: 'error', id: pattern, count }) as const)
  const hasOlder = newest.progress !== undefined || newest.older.length > 0
  const isPartial = whole.length === 0
  // A query for the text also finds older matches.
  const needsScan = isPartial && hasOlder && mayBeKey && text !== ''
  const withText = needsScan ? await runs.newest.find({ text, hidden: hiddenFields() }, runsWaitMsMax) : newest
  const containing = runsContaining(withText, text).filter(({ id }) => !keys.includes(id))
  const rows = isPartial ? [...errors, ...found, ...containing] : [...whole, ...errors]
  const isOmitted = {
    unread: isPartial && (newest.progress ?? withText.progress) !== undefined,
    older: isPartial && newest.older.length > 0,
    names: isPartial && named.isCut,
    files: isPartial && files.isCut,
    matches: rows.length > rowsPerPage || groups.length > errorsMax || (needsScan && withText.older.length > 0),
  }
  const skipped = omissions.filter((each) => isOmitted[each])
  return { rows: rows.slice(0, rowsPerPage), isCut: skipped.length > 0, skipped }
}

/** The shortest keys come first, so a run comes before its children. */
function runsContaining({ runs }: FoundRuns, text: string): Found[] {
  const wanted = text.toLowerCase()
  return runs
    .map(({ summary }) => summary.key)
    .filter((key) => redacted(key).toLowerCase().includes(wanted))
    .sort((left, right) => left.length - right.length)
    .map((id) => ({ kind: 'run', id }))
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
