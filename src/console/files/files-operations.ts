/**
 * The operations of the view Files. `transfers.ts` has upload and download, which are not JSON.
 *
 * Each target is a path from the console's directory, so the operations have only the rights of that directory's
 * capability.
 */
import { type CopiesState, copiesStateOf, countHosts, type Location, weakestOf } from '../../admin/file-copies.ts'
import { byName } from '../../admin/shown-members.ts'
import { checkedPath, folderOf, lastName } from '../../admin/path-text.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import { ChangeGuard } from '../../http/dav/change-guard.ts'
import { objectOf, optional, text, truth, wholeNumber } from '../../kernel/schemas.ts'
import { isDigest } from '../../platform/content-files.ts'
import { repair, type RepairOptions } from '../../files/storage/client.ts'
import { markedPath, rowNameOf, shownNameOf } from '../../files/storage/inspect.ts'
import { copiesMax, type DeletedFile, type Files, type Stat } from '../../files/storage/interface.ts'
import type { System } from '../../system/system.ts'
import { change, type ConsoleContext, query } from '../console-operation.ts'

export interface ShownFile extends Pick<Stat, 'name' | 'kind' | 'modifiedMs'> {
  /** The name with escapes for what would mislead. */
  readonly label: string
  readonly sizeBytes?: number
  readonly digest?: string | undefined
  /** Undefined unless this system stores it. */
  readonly copies?: number | undefined
  /** Why its server could not be asked. */
  readonly unreachable?: string | undefined
}

export interface Copies {
  readonly state: CopiesState
  readonly wanted: number
  readonly wantedMax: number
  readonly hosts: readonly { readonly name: string; readonly site: string | undefined }[]
  /** The shared store that has the file instead of the hosts. */
  readonly store: string | undefined
  readonly failures: readonly { readonly host: string; readonly message: string }[]
  /** Copies that were found damaged, and those that were made or replaced. */
  readonly damaged: number
  readonly made: number
}

export interface DeletedPage {
  readonly rows: readonly (DeletedFile & { readonly label: string })[]
  readonly hasMore: boolean
  /** The search ran out of time. */
  readonly isCut: boolean
}

export const filesPerPage = 100
/** The search reads every folder below its path. */
const deletedSearchMsMax = 5_000

const path = text(20_000)
const name = optional(text(1_024))

export function filesOperations({ system, capability }: ConsoleContext) {
  const files = system.files.at(capability)
  const directory = system.openDirectory(capability)
  const shown = async (folder: string, stat: Stat): Promise<ShownFile> => ({
    name: stat.name,
    label: await shownNameOf(directory, folder, attempt(() => rowNameOf(stat.name)) ?? stat.name),
    kind: stat.kind,
    modifiedMs: stat.modifiedMs,
    unreachable: stat.unreachable?.message,
    ...(stat.kind === 'file' && { sizeBytes: stat.sizeBytes }),
    ...(stat.kind === 'file' && isDigest(stat.digest) && { digest: stat.digest, copies: stat.copies }),
  })
  return {
    /** Null if there is no such name. */
    file: query(objectOf({ path }), async (input) => {
      const target = checkedPath(input.path)
      const stat = await files.stat(target).catch(unlessAbsent)
      return stat === undefined ? null : await shown(folderOf(target), stat)
    }),

    /** `next` is the `after` of the following page. Null if there is no such folder. */
    folder: query(objectOf({ path, after: name }), async ({ after, ...input }, signal) => {
      const folder = checkedPath(input.path)
      const stats: Stat[] = []
      try {
        for await (const stat of files.withoutHashing().list(folder, { stat: true, after, signal })) {
          stats.push(stat)
          if (stats.length > filesPerPage) break
        }
      } catch (error) {
        return unlessAbsent(error) ?? null
      }
      const rows = await Promise.all(stats.slice(0, filesPerPage).map((stat) => shown(folder, stat)))
      return { rows, next: stats.length > filesPerPage ? rows.at(-1)?.name : undefined }
    }),

    fileCopies: query(objectOf({ path }), (input, signal) =>
      surveyCopies(system, files, input.path, { dryRun: true, signal }),
    ),

    setFileCopies: change(objectOf({ path, copies: wholeNumber(copiesMax) }), async (input, signal) => {
      await files.setCopies(checkedPath(input.path), input.copies)
      return await surveyCopies(system, files, input.path, { signal })
    }),

    verifyFile: change(objectOf({ path }), (input, signal) =>
      surveyCopies(system, files, input.path, { checkedShare: 1, signal }),
    ),

    deletedFiles: query(objectOf({ path, skip: optional(wholeNumber()) }), (input, signal) =>
      deletedPage(files, checkedPath(input.path), input.skip ?? 0, signal),
    ),

    undelete: change(
      objectOf({ path, version: wholeNumber(), as: name, overwrite: optional(truth()) }),
      async ({ path: given, ...options }) => {
        const removed = checkedPath(given)
        if (options.overwrite === true) await new ChangeGuard(system, files).checkRestore(removed, options.as)
        return markedPath((await files.undelete(removed, options)).path)
      },
    ),
  }
}

function unlessAbsent(error: unknown): undefined {
  if (isCardumenError(error, 'name-unknown') || isCardumenError(error, 'not-a-directory')) return undefined
  throw error
}

/** Asks the hosts for their copies, and unless it is a dry run, makes those that are missing. */
async function surveyCopies(system: System, files: Files, given: string, options: RepairOptions): Promise<Copies> {
  const stat = await files.withoutHashing().stat(checkedPath(given))
  if (stat.kind !== 'file' || stat.digest === undefined)
    throw new CardumenError('wrong-kind', `${markedPath(lastName(given))} is not a file that this system stores.`)
  const { copies: wanted } = stat
  const contents = await (await system.internals.files.store()).contentsOf(stat)
  const locations: Location<Copies['hosts'][number]>[] = []
  const report = await repair(system.internals, [contents.map((content) => ({ ...content, copies: wanted }))], {
    ...options,
    onContent: (_, holders) => locations.push({ hosts: holders.map(({ host, site }) => ({ name: host, site })) }),
    onShared: (_, store) => locations.push({ hosts: [], store }),
  })
  const { hosts, store } = weakestOf(locations)
  return {
    state: store === undefined ? copiesStateOf(hosts.length, wanted, await countHosts(system)) : 'ok',
    wanted,
    wantedMax: copiesMax,
    hosts: hosts.toSorted(byName),
    store,
    failures: [...report.failures].map(([host, { message }]) => ({ host, message })),
    damaged: report.damaged,
    made: report.added + report.replaced,
  }
}

async function deletedPage(files: Files, below: string, skip: number, signal: AbortSignal): Promise<DeletedPage> {
  const rows: (DeletedFile & { label: string })[] = []
  const timeLimit = AbortSignal.timeout(deletedSearchMsMax)
  let seen = 0
  try {
    for await (const deleted of files.deleted(below, { signal: AbortSignal.any([signal, timeLimit]) })) {
      if (rows.length === filesPerPage) return { rows, hasMore: true, isCut: false }
      seen++
      if (seen > skip) rows.push({ ...deleted, label: markedPath(deleted.path) })
    }
  } catch (error) {
    if (timeLimit.aborted) return { rows, hasMore: false, isCut: true }
    unlessAbsent(error)
  }
  return { rows, hasMore: false, isCut: false }
}
