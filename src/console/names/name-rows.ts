/** Rows of a directory for the page: one by its path, or a page of those that match a filter. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { folderOf, lastName } from '../../admin/path-text.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { fileNameOf, shownNameOf } from '../../files/storage/inspect.ts'
import type { Directory, Row } from '../../core/naming/directory/client.ts'

/** `label` is the name as its readers write it. */
export type ShownRow = Omit<Row, 'capabilities'> & { readonly label: string }

export const rowsShownMax = 100
/** Rows that one request compares with its filter. */
const rowsSearchedMax = 20_000

/** `next` is the `after` of the following page, if there is one. */
export async function pageOfRows(
  directory: Directory,
  { after, filter = '' }: { readonly after?: string | undefined; readonly filter?: string | undefined },
  signal: AbortSignal,
): Promise<{ readonly rows: readonly ShownRow[]; readonly next?: string | undefined }> {
  const wanted = filter.normalize().toLowerCase()
  const rows: ShownRow[] = []
  let searched = 0
  let last: string | undefined
  for await (const { capabilities: _, ...row } of directory.list('/', {
    signal,
    ...(after !== undefined && { after }),
  })) {
    const isMatch = [row.name, fileNameOf(row.name)].some((name) => name.normalize().toLowerCase().includes(wanted))
    if ((isMatch && rows.length === rowsShownMax) || searched++ === rowsSearchedMax) return { rows, next: last }
    if (isMatch) rows.push({ ...row, label: await shownNameOf(directory, '/', row.name) })
    last = row.name
  }
  return { rows }
}

/** Only a listing tells who entered a row. Of all names with a prefix, the prefix itself comes first. */
export async function rowAt(
  directory: Directory,
  path: string,
  signal: AbortSignal,
): Promise<{ readonly row: ShownRow; readonly capabilities: readonly Capability[] } | undefined> {
  const prefix = lastName(path)
  try {
    const rows = directory.list(folderOf(path), { prefix, columns: true, capabilities: true, signal })
    for await (const { capabilities = [], ...row } of rows) {
      if (row.name !== prefix) return undefined
      const folder = folderOf(path).split('/').map(fileNameOf).join('/')
      return { row: { ...row, label: await shownNameOf(directory, folder, prefix) }, capabilities }
    }
  } catch (error) {
    if (!isCardumenError(error, 'name-unknown') && !isCardumenError(error, 'not-a-directory')) throw error
  }
  return undefined
}
