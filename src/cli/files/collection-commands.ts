/** What `cardumen collect`, `undelete` and `usage` do and print. */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import { ChangeGuard } from '../../http/dav/change-guard.ts'
import {
  collect,
  type CollectedFile,
  type Distribution,
  type Fate,
  flatten,
  type FolderSize,
  freeSpace,
  setCapacity,
  setGraceMs,
  splitLinks,
  usageOf,
} from '../../files/storage/client.ts'
import { markedPath, unmarkedName } from '../../files/storage/inspect.ts'
import type { DeletedFile } from '../../files/storage/interface.ts'
import type { System } from '../../system/system.ts'
import { checkBoundSparesColleagues, checkGraceSparesColleagues } from '../shell/colleagues-history.ts'
import type { StandardOptions } from '../shell/command.ts'
import { timeText } from '../shell/printed-facts.ts'
import { joinExisting } from '../shell/joined.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print, styled } from '../shell/terminal.ts'
import { counted, duration, size } from '../../admin/units.ts'

export interface CollectCommandOptions extends StandardOptions {
  readonly dryRun?: boolean
  readonly setGrace?: number
  readonly setHistory?: number | 'default'
  readonly folder?: string
  readonly setCapacity?: number
  readonly asOriginal?: boolean
  readonly flatten?: boolean
  readonly splitLinks?: boolean
  readonly asCopy?: boolean
}

export interface UndeleteCommandOptions extends StandardOptions {
  readonly list?: boolean
  readonly id?: number
  readonly as?: string
  readonly overwrite?: boolean
  readonly withDiscarded?: boolean
}

const foldersShownMax = 20

const fateMeanings: Readonly<Record<Fate, string>> = {
  kept: 'named, new, or created without a path',
  reprieved: 'condemned earlier, but named again',
  condemned: 'nothing names them; their grace begins',
  waiting: 'in their time of grace',
  deleted: 'their grace is over',
}

export async function runCollection(options: CollectCommandOptions): Promise<void> {
  const { dryRun = false, setGrace, setHistory, folder, json = false } = options
  if ((setHistory === undefined) !== !folder)
    throw new CardumenError('option-invalid', 'Give --set-history and --folder together.', {
      hint: 'For example: cardumen collect --set-history 10GB --folder /runs',
    })
  await using system = await joinExisting(options)
  if (setHistory !== undefined && folder !== undefined) {
    if (setHistory !== Infinity) await checkBoundSparesColleagues(system, folder)
    await system.files.setHistory(folder, setHistory)
    const text = `The history of ${oneLine(folder)} ${setHistory === 'default' ? 'has the default bound' : `is ${limitText(setHistory)}`}.`
    return print(json ? JSON.stringify({ path: folder, historyBytesMax: setHistory }) : text)
  }
  if (options.setCapacity !== undefined) {
    await setCapacity(system.internals, options.setCapacity)
    const text = `Files in the database are ${limitText(options.setCapacity)}.`
    return print(json ? JSON.stringify({ capacityBytes: options.setCapacity }) : text)
  }
  if (setGrace !== undefined) {
    await checkGraceSparesColleagues(system, setGrace)
    await setGraceMs(system.internals.member.engine, setGrace)
    return print(json ? JSON.stringify({ graceMs: setGrace }) : `The time of grace is ${time(setGrace)}.`)
  }
  if (options.splitLinks === true) {
    const split = await splitLinks(system.internals, await system.internals.files.store())
    return print(json ? JSON.stringify({ split }) : `Replaced ${counted(split, 'hard link')} with copies.`)
  }
  if (options.flatten === true) {
    const flattened = await flatten(system.internals, await system.internals.files.store())
    return print(json ? JSON.stringify({ flattened }) : `Stored ${counted(flattened, 'file')} whole.`)
  }
  const { contents } = system.internals
  if (options.asOriginal === true) {
    await (await contents.shared)?.origins.adopt()
    await contents.upkeep()
    return print(
      json ? JSON.stringify({ isOriginal: true }) : 'This database now collects the objects of its original.',
    )
  }
  if (options.asCopy === true) {
    const { copied, lost } = await contents.detach()
    await contents.upkeep()
    const text = `Copied ${counted(copied, 'content')}. This database no longer needs the objects of its original.`
    print(json ? JSON.stringify({ copied, lost }) : text)
    if (lost === 0) return
    throw new CardumenError('content-missing', `${counted(lost, 'content')} could no longer be read from the bucket.`, {
      hint: '"cardumen verify" lists the files that are lost.',
    })
  }
  const onFile = (file: CollectedFile): void => {
    const { fate, sizeBytes, path, object } = file
    const text = `${fate.padEnd(10)}${size(sizeBytes).padStart(8)}  ${oneLine(path ?? `(object ${object})`)}`
    print(json ? JSON.stringify(file) : text)
  }
  const report = await collect(system.internals, { dryRun, onFile: dryRun ? onFile : undefined })
  if (!dryRun && report.deleted.files > 0) await freeSpace(system.internals)
  if (json) return print(JSON.stringify(report))
  const columns: readonly Column<Fate>[] = [
    { title: dryRun ? 'WOULD BE' : 'FATE', cell: (fate) => fate },
    { title: 'FILES', align: 'right', cell: (fate) => String(report[fate].files) },
    { title: 'SIZE', align: 'right', cell: (fate) => size(report[fate].bytes) },
    { title: 'WHY', cell: (fate) => fateMeanings[fate] },
  ]
  print(tableOf(columns, Object.keys(fateMeanings) as Fate[]))
  print(`The time of grace is ${time(report.graceMs)}.${dryRun ? ' No file was changed.' : ''}`)
}

const deletedColumns: readonly Column<DeletedFile>[] = [
  { title: 'ID', align: 'right', isWhole: true, cell: ({ version }) => String(version) },
  { title: 'WHEN', isWhole: true, cell: ({ removedMs }) => timeText(removedMs) },
  { title: 'HOW', cell: ({ how }) => how },
  { title: 'SIZE', align: 'right', cell: ({ sizeBytes }) => (sizeBytes === undefined ? 'folder' : size(sizeBytes)) },
  { title: 'PATH', isWhole: true, cell: ({ path }) => markedPath(path) },
]

export async function undelete(options: UndeleteCommandOptions, path: string | undefined): Promise<void> {
  const { id: version, as, overwrite, withDiscarded, json = false } = options
  if (path === undefined && (version ?? as ?? overwrite ?? withDiscarded) !== undefined)
    throw new CardumenError('option-invalid', 'Give the path of what to bring back.')
  await using system = await joinExisting(options)
  if (path !== undefined && options.list !== true) {
    const guard = new ChangeGuard(system, system.files, { hint: 'Bring it back under another name, with --as.' })
    const restored = await atListedPath(path, async (meant) => {
      if (overwrite === true) await guard.checkRestore(meant, as)
      return await system.files.undelete(meant, { version, as, overwrite, skipDiscarded: withDiscarded !== true })
    })
    if (json) return print(JSON.stringify(restored))
    print(`Brought back the ${restored.kind} ${oneLine(restored.path)}.`)
    if (restored.sizeBytes === 0 && version === undefined)
      note('It is empty. --list shows the earlier versions of a path, and --id chooses one.')
    if (restored.discarded !== undefined) printDiscarded(restored.discarded, withDiscarded !== true)
    return
  }
  const rows: DeletedFile[] = []
  for await (const deleted of system.files.deleted(path))
    if (json) print(JSON.stringify(deleted))
    else rows.push(deleted)
  if (rows.length > 0) print(tableOf(deletedColumns, rows))
  else if (!json) note('There is nothing to bring back.')
}

function printDiscarded(paths: readonly string[], areSkipped: boolean): void {
  print(`Discarded before the folder was removed, and ${areSkipped ? 'left out' : 'brought back too'}:`)
  printPaths(paths)
  if (areSkipped) note('"cardumen undelete PATH" brings one back.')
}

export async function purge(options: StandardOptions, path: string | undefined): Promise<void> {
  // An empty path is what a script gives if its variable is unset.
  if (!path) throw new CardumenError('option-invalid', 'Give the path to purge, or "/" for everything.')
  await using system = await joinExisting(options)
  const report = await atListedPath(path, (meant) => system.files.purge(meant))
  if (options.json === true) return print(JSON.stringify(report))
  const { versions, deleted, skipped } = report
  print(
    `Purged ${counted(versions, 'version')}, and deleted ${counted(deleted.files, 'file')} (${size(deleted.bytes)}).`,
  )
  if (skipped.length === 0) return
  print('These folders may have another name or owner, and must be purged by their own path:')
  printPaths(skipped)
}

/** The path may have been copied from the list, which escapes misleading characters. */
function atListedPath<Result>(path: string, work: (meant: string) => Promise<Result>): Promise<Result> {
  const real = path.split('/').map(unmarkedName).join('/')
  return work(path).catch((error: unknown) =>
    real !== path && isCardumenError(error, 'name-unknown') ? work(real) : Promise.reject(error),
  )
}

function printPaths(paths: readonly string[]): void {
  for (const path of paths) print(`  ${markedPath(path)}`)
}

const folderColumns: readonly Column<FolderSize>[] = [
  { title: 'PRESENT', align: 'right', cell: ({ presentBytes }) => size(presentBytes) },
  { title: 'HISTORY', align: 'right', cell: ({ historyBytes }) => size(historyBytes) },
  { title: 'BOUND', align: 'right', cell: ({ historyBytesMax: bytes }) => boundText(bytes) },
  { title: 'FOLDER', isWhole: true, cell: ({ path }) => markedPath(path) },
]

async function printFolders(system: System, path: string, isJson: boolean): Promise<void> {
  const { folders } = await (await system.internals.files.store()).historyOf(system.directory).sizes(path)
  if (isJson) return print(JSON.stringify({ folders }))
  if (folders.length === 0) return note('No file takes space there.')
  print(tableOf(folderColumns, folders.slice(0, foldersShownMax)))
  if (folders.length > foldersShownMax)
    note(`--json also lists ${counted(folders.length - foldersShownMax, 'smaller folder')}.`)
}

export async function printUsage(options: StandardOptions & { readonly folders?: string }): Promise<void> {
  await using system = await joinExisting(options)
  if (options.folders !== undefined) return await printFolders(system, options.folders, options.json === true)
  const usage = await usageOf(system.internals)
  if (options.json === true) return print(JSON.stringify(usage))
  const { reads, writes, sinceMs, contents, unnamed } = usage
  printDistribution('Sizes', 'the files that something names', usage.sizes, size)
  printDistribution('Ages', 'the same files, since they were created', usage.ages, time)
  printDistribution('Lifetimes', 'files removed or overwritten within the time of grace', usage.lifetimes, time)
  printDistribution('Sharing', 'how many rows and values name each file', usage.names, String)
  const ratio = writes === 0 ? '' : `: ${(reads / writes).toFixed(1)} to 1`
  printHeading('Reads to writes', `all members${sinceMs === undefined ? '' : `, since ${timeText(sinceMs)}`}`)
  print(`${counted(reads, 'read')}, ${counted(writes, 'write')}${ratio}\n`)
  printHeading('Space', 'the records of all files; without copies')
  print(`${size(contents.bytes)} in ${counted(contents.count, 'content')}, ${contents.shared} shared by several files`)
  print(`${size(unnamed.bytes)} in ${counted(unnamed.files, 'file')} that nothing names`)
}

function boundText(bytes: number | undefined): string {
  if (bytes === undefined) return '-'
  return bytes === Infinity ? 'unlimited' : size(bytes)
}

function limitText(bytes: number): string {
  return bytes === Infinity ? 'not limited in size' : `limited to ${size(bytes)}`
}

/** "7 d" instead of "7 d 0 h". */
function time(ms: number): string {
  return duration(ms).replace(/ 0 \w+$/, '')
}

function printHeading(title: string, source: string): void {
  print(`${styled('bold', title)} (${source})`)
}

function printDistribution(
  title: string,
  source: string,
  buckets: Distribution,
  text: (bound: number) => string,
): void {
  printHeading(title, source)
  const total = buckets.reduce((sum, { files }) => sum + files, 0)
  if (total === 0) return print('none\n')
  let sum = 0
  const rows = buckets.map((bucket, at) => {
    sum += bucket.files
    return { ...bucket, from: buckets[at - 1]?.below ?? 0, sum }
  })
  const percent = (files: number): string => `${Math.round((100 * files) / total)}%`
  const columns: readonly Column<(typeof rows)[number]>[] = [
    { title: 'RANGE', cell: ({ from, below }) => (below === Infinity ? `from ${text(from)}` : `under ${text(below)}`) },
    { title: 'FILES', align: 'right', cell: ({ files }) => String(files) },
    { title: 'SHARE', align: 'right', cell: ({ files }) => percent(files) },
    { title: 'UP TO HERE', align: 'right', cell: (row) => percent(row.sum) },
    { title: 'SIZE', align: 'right', cell: ({ bytes }) => size(bytes) },
  ]
  print(`${tableOf(columns, rows.slice(0, rows.findLastIndex(({ files }) => files > 0) + 1))}\n`)
}
