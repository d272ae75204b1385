/** `cardumen work journals`: saves the journals of runs as files, for `checkJournals` of `cardumen/testing`. */
import { hash } from 'node:crypto'
import { join } from 'node:path'
import { usageError } from '../../admin/errors.ts'
import { oneLine } from '../../base/safe-text.ts'
import { argument, defineCommand, option, wholeNumber } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'
import { note, print } from '../shell/terminal.ts'

const nameCharactersMax = 80

export const journalsCommand = defineCommand({
  name: 'journals',
  summary: 'save the journals of runs for a test',
  description:
    'Saves the journals of live runs as files, in one folder for each module or work. checkJournals of cardumen/testing replays them.\nThe files hold the arguments and the results of the steps.',
  inputs: [
    argument('<folder>', 'where to save them'),
    argument('[keys...]', 'only these runs, live or ended'),
    option('-n, --limit <n>', 'without keys: at most this many of each function', wholeNumber(1, 1e9)).default(20),
    option('--json', 'print JSON, one line per file'),
  ],
  examples: [
    ['cardumen work journals test/journals', 'some live runs of each function'],
    ['cardumen work journals test/journals order-42', 'this run'],
  ],
  async run({ limit, json, ...options }, folder: string, keys: string[]) {
    if (folder === '') throw usageError('The name of the folder is empty.')
    const { findRun, liveRuns, savedRunOf } = await import('../../work/runs/read/inspect.ts')
    const { writeJournalFile } = await import('../../work/testing/journal-file.ts')
    await using system = await joinExisting(options)
    const { member, contents } = system.internals
    const runs =
      keys.length === 0 ? liveRuns(member.engine) : await Promise.all(keys.map((key) => findRun(member.engine, key)))
    const counts = new Map<string, number>()
    for await (const run of runs) {
      if (typeof run === 'string') continue
      const subject = `${run.row.module} ${(run.row.continuation ?? run.row).functionName}`
      const count = counts.get(subject) ?? 0
      if (keys.length === 0 && (count >= limit || run.row.pin !== undefined)) continue
      const saved = await savedRunOf(member.engine, contents, run)
      if (saved === undefined || saved.journal.length === 0) {
        if (keys.length > 0) note(`${oneLine(run.key)} has no records.`)
        continue
      }
      counts.set(subject, count + 1)
      const file = join(folder, fileNameOf(saved.module.replace(/^\.\/|^work:/, '')), `${fileNameOf(saved.key)}.json`)
      await writeJournalFile(file, saved)
      print(json === true ? JSON.stringify({ key: saved.key, file }) : oneLine(file))
    }
    if (counts.size === 0 && keys.length === 0) note('No live run has records.')
  },
})

/** Different texts get different names, also on a disk that ignores case. */
function fileNameOf(text: string): string {
  const name = text
    .toLowerCase()
    .replaceAll(/^\.|\.$|[^a-z0-9._-]/g, '-')
    .slice(0, nameCharactersMax)
  return name === text ? name : `${name}-${hash('sha1', text).slice(0, 8)}`
}
