/** `cardumen work damaged`: lists the rows of runs, queues, schedules and objects that cannot be read, and removes damaged ones. */
import { usageError } from '../../admin/errors.ts'
import { oneLine } from '../../base/safe-text.ts'
import type { UnreadableRow } from '../../work/runs/read/inspect.ts'
import { argument, defineCommand, option } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { joinExisting } from '../shell/joined.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print } from '../shell/terminal.ts'

export const damagedCommand = defineCommand({
  name: 'damaged',
  summary: 'list and remove rows that cannot be read',
  description:
    'Reads all rows of runs, queues, schedules and objects, and lists those that cannot be read.\nRemoving the row of a run removes the whole run. A queue whose limits are removed has none, and an object begins with its first state.\nA row that a newer version wrote is listed, but never removed.',
  inputs: [
    argument('[row]', 'with --remove: the key of one row'),
    option('--remove', 'remove the row for good'),
    option('--json', 'print JSON, one line per row'),
  ],
  examples: [
    ['cardumen work damaged', 'what cannot be read'],
    ['cardumen work damaged durable/run/order-42 --remove', 'give that run up'],
  ],
  exitCodes: '0 done, 1 the row does not exist or is not damaged, 2 wrong usage, 3 there is no system.',
  async run({ remove, json, ...options }, row: string | undefined) {
    if ((row === undefined) === (remove === true)) throw usageError('Give both a row and --remove, or neither.')
    const { removeDamagedRow, unreadableRows } = await import('../../work/runs/read/inspect.ts')
    await using system = await joinExisting(options)
    if (row === undefined) return list(await Array.fromAsync(unreadableRows(system.internals.member)), json === true)
    const removed = await removeDamagedRow(system.internals, row)
    if (json === true) print(JSON.stringify({ row, removed }))
    else if (removed) print(`${oneLine(row)}: removed`)
    else note(`${oneLine(row)}: not removed, since there is no such damaged row`)
    return removed ? exitCode.ok : exitCode.failed
  },
})

function list(rows: readonly UnreadableRow[], isJson: boolean): void {
  if (isJson) for (const row of rows) print(JSON.stringify(row))
  else if (rows.length === 0) note('All rows can be read.')
  else print(tableOf(columns, rows))
}

const columns: readonly Column<UnreadableRow>[] = [
  { title: 'ROW', isWhole: true, cell: ({ row }) => row },
  { title: 'HOLDS', cell: ({ holds }) => holds },
  {
    title: 'PROBLEM',
    isProse: true,
    cell: ({ code }) => (code === 'state-newer' ? 'a newer version wrote it' : 'damaged'),
  },
]
