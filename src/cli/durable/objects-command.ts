/** `cardumen work objects`: lists durable objects, shows one with its state, and skips a call that does not end. */
import { hidingOptions } from '../shell/hiding-options.ts'
import { usageError } from '../../admin/errors.ts'
import type { ObjectSummary } from '../../work/objects/inspect.ts'
import { argument, defineCommand, option, type OptionsOf, wholeNumber } from '../shell/command.ts'
import { printByPath, printFacts, timeText, valueText } from '../shell/printed-facts.ts'
import { joinExisting } from '../shell/joined.ts'
import { checkedPath } from '../../admin/path-text.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import type { Column } from '../shell/table.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'
import { duration, size } from '../../admin/units.ts'

type Options = OptionsOf<typeof inputs>

const tableRowsDefault = 100
const inputs = [
  argument('[path]', 'the path of one object'),
  option('--prefix <path>', 'only objects whose path begins like this'),
  option('--service <name>', 'only objects of this service'),
  option('--member <name>', 'only objects that are active on this member'),
  option('--stuck', 'only objects with a long call, a late or failed alarm, or a silent owner'),
  option(
    '-n, --limit <n>',
    `at most this many (default: ${tableRowsDefault} in a table, else all)`,
    wholeNumber(1, 1e9),
  ),
  option('--skip', "fail the object's running calls, without their changes"),
  option('--retry', 'run an alarm or a migration again that was set aside after crashes').conflicts(['skip']),
  ...hidingOptions,
  option('--json', 'print JSON, one line per object'),
]

export const objectsCommand = defineCommand({
  name: 'objects',
  summary: 'list and show durable objects, and skip a stuck call',
  description:
    'Lists the durable objects, or shows one with its state. It wakes none.\nTo call one, use "cardumen call"; to delete one, "cardumen rm --destroy".',
  inputs,
  examples: [
    ['cardumen work objects --stuck', 'the objects that need you'],
    ['cardumen work objects /accounts/ana', 'its state, owner, calls and alarms'],
    ['cardumen work objects /accounts/ana --skip', 'let the next call run'],
  ],
  async run(options, path: string | undefined) {
    const { prefix, service, member, stuck, limit, skip, retry, json = false } = options
    for (const each of [path, prefix]) checkedPath(each ?? '/')
    if (path === undefined && (skip ?? retry))
      throw usageError(`--${skip ? 'skip' : 'retry'} needs the path of an object.`)
    if (path !== undefined && (prefix ?? service ?? member ?? stuck ?? limit) !== undefined)
      throw usageError('Give either a path or the options of a list, not both.')
    await using system = await joinExisting(options)
    const { describeObject, listObjects, retryObject, skipCalls } = await import('../../work/objects/inspect.ts')
    if (path === undefined) {
      const pages = listObjects(
        system.internals,
        (row) => row.path.startsWith(prefix ?? '') && row.service === (service ?? row.service),
      )
      return await list(pages, options)
    }
    if (skip) {
      const skipped = await skipCalls(system.internals, path)
      if (json) return print(JSON.stringify({ path, skipped }))
      return note(skipped.length === 0 ? `No call of ${path} is running.` : `Skipped ${skipped.join(', ')} of ${path}.`)
    }
    if (retry) {
      const isRetried = await retryObject(system.internals, path)
      if (json) return print(JSON.stringify({ path, isRetried }))
      return note(isRetried ? `Retried ${path}.` : `Nothing of ${path} is set aside.`)
    }
    const object = await describeObject(system.internals, path)
    if (json) return print(JSON.stringify({ ...object, state: plain(object.state, false) }))
    printFacts([
      ['path', object.path],
      ['service', `${object.service}, version ${object.version}`],
      ['owner', object.owner ?? 'none; it is asleep'],
      ['state', valueText(object.state)],
      ['size', size(object.sizeBytes)],
      ['running', object.running?.map(({ operation, forMs }) => `${operation} for ${duration(forMs)}`).join(', ')],
      ['waiting', object.running && `${object.waiting} for their turn, ${object.guarded} for their guard`],
      ...Object.entries(object.alarms).map(
        ([operation, { atMs }]) => ['alarm', `${operation} at ${timeText(atMs)}`] as const,
      ),
      ['problem', object.problem],
    ])
  },
})

async function list(
  pages: AsyncIterable<readonly ObjectSummary[]>,
  { member, stuck, limit, json }: Options,
): Promise<void> {
  const rows: ObjectSummary[] = []
  let left = limit ?? (json ? Infinity : tableRowsDefault)
  for await (const page of pages) {
    const wanted = page.filter(({ owner, problem }) => owner === (member ?? owner) && (!stuck || problem !== undefined))
    if (json) for (const object of wanted.slice(0, left)) print(JSON.stringify(object))
    else rows.push(...wanted.slice(0, left))
    left -= wanted.length
    if (left < 0) break
    await outputDrained()
  }
  printByPath(columns, rows, { json, ifEmpty: 'There are no such objects.' })
  if (left < 0) note('These are only some of them: raise --limit, or use --prefix.')
}

const columns: readonly Column<ObjectSummary>[] = [
  { title: 'PATH', cell: ({ path }) => path },
  { title: 'SERVICE', cell: ({ service }) => service },
  { title: 'OWNER', cell: ({ owner }) => owner ?? '-' },
  { title: 'SIZE', align: 'right', cell: ({ sizeBytes }) => size(sizeBytes) },
  { title: 'WAITING', align: 'right', cell: ({ waiting = 0, guarded = 0 }) => String(waiting + guarded) },
  { title: 'PROBLEM', cell: ({ problem }) => problem ?? '' },
]
