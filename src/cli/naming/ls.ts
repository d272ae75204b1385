/**
 * `cardumen ls`: lists the names in a directory; with `-l`, also their details and the description of each object.
 *
 * Names are printed as they arrive, one per line, so that a large directory takes no memory and the reader may stop early.
 * The long form is printed in pages, since a table must know its widest cell.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { visible } from '../../base/safe-text.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { fileNameOf, rowPathOf, shownNameOf, shownPathOf } from '../../files/storage/inspect.ts'
import type { Files } from '../../files/storage/interface.ts'
import type { Row } from '../../core/naming/directory/client.ts'
import type { System } from '../../system/system.ts'
import { argument, defineCommand, option } from '../shell/command.ts'
import { timeText } from '../shell/printed-facts.ts'
import { Failures } from '../shell/print-failure.ts'
import { fileOf, matchesOf } from '../shell/typed-paths.ts'
import { joinExisting } from '../shell/joined.ts'
import { checkedPath, folderOf, lastName, pathWithin, patternHelp } from '../../admin/path-text.ts'
import { masksText, plusJoined } from '../../admin/rights-text.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { outputDrained, print } from '../shell/terminal.ts'
import { size } from '../../admin/units.ts'

export const lsCommand = defineCommand({
  name: 'ls',
  summary: 'list the names in a directory',
  description: 'Lists the names in a directory; by default in the root. Names of directories end with "/".',
  inputs: [
    argument('[path]', 'a directory, a single name, or a pattern', '/'),
    option('-l, --long', 'also print rights, masks, the size of each file and the description of other objects'),
    option('--json', 'print JSON, one line per name'),
  ],
  notes: [patternHelp],
  examples: [
    ['cardumen ls', 'the root'],
    ['cardumen ls -l /services', 'with rights, masks and objects'],
    ["cardumen ls -l '/docs/*.pdf'", 'the paths that match, with sizes'],
    ['cardumen ls /services --json | jq -r .name', 'for a script'],
  ],
  async run(options, given: string) {
    checkedPath(given)
    await using system = await joinExisting(options)
    const failures = new Failures()
    const { paths, isPattern } = await matchesOf(system, given, failures)
    const [path = '/'] = paths
    const isLong = options.long === true
    // Only JSON shows the SHA-256.
    const detail = { isLong, files: options.json === true ? system.files : system.files.withoutHashing() }
    let hasHeading = true
    for await (const rows of isPattern
      ? matchPagesOf(system, paths, detail)
      : rowPagesOf(system, rowPathOf(path), detail)) {
      if (options.json === true)
        for (const row of rows) print(JSON.stringify({ ...row, name: row.name.split('/').map(fileNameOf).join('/') }))
      else {
        const shown = await Promise.all(rows.map(async (row) => ({ ...row, name: await shownOf(system, path, row) })))
        if (!isLong) for (const row of shown) print(nameOf(row))
        else if (rows.length > 0) print(tableOf(columns, shown, { hasHeading }))
      }
      hasHeading = false
      await outputDrained()
    }
    return failures.exitCode
  },
})

/** The cells before the name never contain spaces, so that scripts can split the lines. */
const columns: readonly Column<ListedRow>[] = [
  { title: 'RIGHTS', cell: ({ rights }) => rights },
  { title: 'MASKS', cell: ({ masks }) => masks?.replace(/,fourth=$/, '') ?? '-' },
  { title: 'SET', align: 'right', cell: ({ count }) => String(count) },
  { title: 'ENTERED', isWhole: true, cell: ({ enteredAt }) => enteredAt?.slice(0, 19) ?? '-' },
  { title: 'BY', cell: ({ enteredBy }) => enteredBy ?? '-' },
  { title: 'NAME', cell: nameOf },
  { title: 'OBJECT', cell: ({ object }) => visible(object ?? '-') },
]

/** @param listed - the path that was listed. The name of a match is a whole path. */
function shownOf({ directory }: System, listed: string, { name }: ListedRow): Promise<string> {
  if (name.startsWith('/')) return shownPathOf(directory, name.split('/').map(fileNameOf).join('/'))
  return shownNameOf(directory, listed, name)
}

interface Detail {
  readonly isLong: boolean
  readonly files: Files
}

function nameOf({ name, isDirectory }: ListedRow): string {
  return isDirectory ? `${name}/` : name
}

interface ListedRow {
  readonly name: string
  readonly isDirectory: boolean
  /** The rights that a look-up grants, joined by "+". */
  readonly rights: string
  /** Number of capabilities in the row. */
  readonly count: number
  readonly version: number
  readonly enteredAt?: string
  /** The member that entered the row. */
  readonly enteredBy?: string
  /** In the format of `chmod`. */
  readonly masks?: string
  /** The object's description, or the error code in parentheses. */
  readonly object?: string
  /** Only for files, like the next two. */
  readonly sizeBytes?: number
  readonly modifiedMs?: number
  readonly digest?: string | undefined
}

const rowsPerPage = 512
/** Many objects are asked at once, with a short deadline, so that hanging servers delay the list only a little. */
const askedAtOnceMax = 32
const infoTimeoutMs = 1_000

/** For a path that is not a directory, yields one page with one row. @throws CardumenError of the directory. */
async function* rowPagesOf(system: System, path: string, detail: Detail): AsyncGenerator<readonly ListedRow[]> {
  let page: Row[] = []
  let isDirectory = false
  try {
    for await (const row of system.directory.list(path, { columns: detail.isLong, capabilities: detail.isLong })) {
      isDirectory = true
      page.push(row)
      if (page.length < rowsPerPage) continue
      yield await listed(system, page, detail)
      page = []
    }
  } catch (error) {
    if (!isCardumenError(error, 'not-a-directory') || isDirectory) throw error
    yield [await onlyRow(system, path, detail)]
    return
  }
  yield await listed(system, page, detail)
}

/** Each row has its whole path as its name. */
async function* matchPagesOf(
  system: System,
  paths: readonly string[],
  detail: Detail,
): AsyncGenerator<readonly ListedRow[]> {
  const rows: Row[] = []
  for (const [folder, matches] of Map.groupBy(paths.map(rowPathOf), folderOf)) {
    const names = new Set(matches.map(lastName))
    for await (const row of system.directory.list(folder, { columns: detail.isLong, capabilities: detail.isLong }))
      if (names.has(row.name)) rows.push({ ...row, name: pathWithin(folder, row.name) })
  }
  for (let at = 0; at < rows.length; at += rowsPerPage)
    yield await listed(system, rows.slice(at, at + rowsPerPage), detail)
}

async function listed(system: System, rows: readonly Row[], detail: Detail): Promise<readonly ListedRow[]> {
  if (!detail.isLong) return rows.map(rowOf)
  const long: ListedRow[] = []
  for (let at = 0; at < rows.length; at += askedAtOnceMax) {
    const some = rows.slice(at, at + askedAtOnceMax)
    const asked = some.map(async (row) => ({
      ...rowOf(row),
      ...(await objectOf(system, detail, row.capabilities?.[0])),
    }))
    long.push(...(await Promise.all(asked)))
  }
  return long
}

function rowOf(row: Row): ListedRow {
  return {
    name: row.name,
    isDirectory: row.isDirectory,
    rights: plusJoined(row.rights),
    count: row.count,
    version: row.version,
    enteredAt: new Date(row.enteredMs).toISOString(),
    enteredBy: row.enteredBy,
    ...(row.masks !== undefined && { masks: masksText(row.masks) }),
  }
}

async function onlyRow(system: System, path: string, detail: Detail): Promise<ListedRow> {
  const { capability, capabilities, version } = await system.directory.lookup(path)
  return {
    name: lastName(path),
    isDirectory: false,
    rights: plusJoined(capability.rights),
    count: capabilities.length,
    version,
    ...(detail.isLong && {
      masks: masksText(await system.directory.getMasks(path)),
      ...(await objectOf(system, detail, capability)),
    }),
  }
}

/** The size comes first, so that it remains if the cell is shortened. */
async function objectOf(
  system: System,
  { files }: Detail,
  capability: Capability | undefined,
): Promise<Partial<ListedRow>> {
  const file = await fileOf(files, capability)
  if (file === undefined) return { object: await lineOf(system, capability) }
  const { sizeBytes, modifiedMs, digest } = file
  return { object: `${size(sizeBytes)}, ${timeText(modifiedMs)}`, sizeBytes, modifiedMs, digest }
}

async function lineOf(system: System, capability: Capability | undefined): Promise<string> {
  if (capability === undefined) return '(access-refused)'
  try {
    return await system.standard(capability).info(undefined, { timeoutMs: infoTimeoutMs })
  } catch (error) {
    if (isCardumenError(error)) return `(${error.code})`
    throw error
  }
}
