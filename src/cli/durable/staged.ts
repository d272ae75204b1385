/** `cardumen work staged`: lists the writes that were committed with a program's transaction, and refused afterwards. */
import { chunksOf } from '../../base/chunks.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import { type Engine, operationsPerTransactionMax } from '../../platform/engine.ts'
import type { System } from '../../system/system.ts'
import {
  refusedPrefix,
  type RefusedWrite,
  refusedWrites,
  stagedAtMsOf,
  stagedPages,
  writeOf,
} from '../../core/store/staged-rows.ts'
import { argument, defineCommand, option } from '../shell/command.ts'
import { usageError } from '../../admin/errors.ts'
import { exitCode } from '../shell/exit-code.ts'
import { joinExisting } from '../shell/joined.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'

type Listed = RefusedWrite & { readonly id: string }

export const stagedCommand = defineCommand({
  name: 'staged',
  summary: 'list writes that were refused after their commit',
  description:
    'Lists the starts and messages that a program committed with its own transaction or in SQL, or a client published, and that were refused afterwards.\nThey are kept for 30 days. With --json, each has its whole call. From SQL, that is the field value. From TypeScript, value has the arguments or the message, and call the rest.',
  inputs: [
    argument('[id]', 'with --remove: the id of one write'),
    option('--remove', 'take the write off the list'),
    option('--all', 'with --remove: take all refused writes off the list'),
    option('--waiting', 'list the writes that have yet to take effect instead').conflicts('remove'),
    option('--json', 'print JSON, one line per write'),
  ],
  examples: [
    ['cardumen work staged', 'what was refused, and why'],
    ['cardumen work staged --json', 'the same with the values, to send them again'],
  ],
  exitCodes: '0 done, 1 there is no such write, 2 wrong usage, 3 there is no system.',
  async run({ remove, all, waiting, json, ...options }, id: string | undefined) {
    if (Number(id !== undefined) + Number(all === true) !== Number(remove === true))
      throw usageError('Give --remove together with either an id or --all.')
    await using system = await joinExisting(options)
    const { engine } = system.internals.member
    if (waiting === true) return await listWaiting(engine, json === true)
    if (all === true) return await removeAll(engine, json === true)
    if (id !== undefined) {
      const removed = (await engine.delete(refusedPrefix + id)) !== undefined
      if (json === true) print(JSON.stringify({ id, removed }))
      else note(removed ? 'Removed.' : 'There is no such write.')
      return removed ? exitCode.ok : exitCode.failed
    }
    await (json === true ? printCalls(system) : listRefused(engine))
    const count = (await engine.staging?.count()) ?? 0
    if (count > 0) note(`Committed and waiting for a member: ${count}.`)
    return exitCode.ok
  },
})

async function listRefused(engine: Engine): Promise<void> {
  const refused = await Array.fromAsync(refusedWrites(engine), ({ kept: _, bytes: __, ...facts }) => facts)
  if (refused.length === 0) note('No staged write was refused.')
  else print(tableOf(columns, refused))
}

async function printCalls({ internals: { member, contents } }: System): Promise<void> {
  const { readRefusedCall } = await import('../../system/refused-calls.ts')
  for await (const refused of refusedWrites(member.engine)) {
    const { kept: _, bytes: __, ...facts } = refused
    print(JSON.stringify(plain({ ...facts, ...(await readRefusedCall(member.engine, contents, refused)) }, false)))
    await outputDrained()
  }
}

async function listWaiting({ staging }: Engine, isJson: boolean): Promise<number> {
  const writes: Pick<Listed, 'id' | 'atMs' | 'subject'>[] = []
  for await (const rows of stagedPages(staging))
    writes.push(...rows.map((row) => ({ id: row.id, atMs: stagedAtMsOf(row), subject: writeOf(row).subject })))
  if (isJson) for (const write of writes) print(JSON.stringify(write))
  else if (writes.length === 0) note('No staged write is waiting.')
  else print(tableOf(columnsOf('CALLED'), writes))
  return exitCode.ok
}

async function removeAll(engine: Engine, isJson: boolean): Promise<number> {
  let count = 0
  for await (const { entries } of pagesOf(engine, refusedPrefix))
    for (const some of chunksOf(entries, operationsPerTransactionMax)) {
      await engine.transact({ then: some.map(({ key }) => ({ kind: 'delete', key })) })
      count += some.length
      if (isJson)
        for (const { key } of some) print(JSON.stringify({ id: key.slice(refusedPrefix.length), removed: true }))
    }
  if (!isJson) note(`Removed: ${count}.`)
  return exitCode.ok
}

function columnsOf(timeTitle: string): Column<Pick<Listed, 'id' | 'atMs' | 'subject'>>[] {
  return [
    { title: 'ID', isWhole: true, cell: ({ id }) => id },
    { title: timeTitle, cell: ({ atMs }) => new Date(atMs).toISOString() },
    { title: 'WRITE', cell: ({ subject }) => subject },
  ]
}

const columns: readonly Column<Listed>[] = [
  ...columnsOf('REFUSED'),
  { title: 'REASON', isProse: true, cell: ({ code, message }) => `[${code}] ${message}` },
]
