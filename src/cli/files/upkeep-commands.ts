/** `cardumen collect`, `undelete`, `usage`, `verify` and `copies`. `collection-commands.ts` and `copies-commands.ts` do the work. */
import { InvalidArgumentError } from 'commander'
import { patternHelp } from '../../admin/path-text.ts'
import { parseSize } from '../../admin/units.ts'
import { announceSystem } from '../shell/chosen-system.ts'
import { argument, defineCommand, jsonOption, millisecondsWithUnit, option, wholeNumber } from '../shell/command.ts'

const otherCollectActions = ['dryRun', 'setGrace', 'asOriginal', 'asCopy', 'flatten']

export const collectCommand = defineCommand({
  name: 'collect',
  summary: 'give back the space of files that nothing names',
  description:
    'Runs a pass of collection now; daemons run one every hour. A file that nothing in the system names is condemned, and a later pass deletes it after the time of grace.',
  inputs: [
    option('--dry-run', 'list what the pass would do, and change no file'),
    option(
      '--set-grace <time>',
      'set the time of grace (at first 7d), and run no pass',
      millisecondsWithUnit,
    ).conflicts('dryRun'),
    option(
      '--set-history <size>',
      'bound the history of --folder: 10GB, "unlimited" or "default"',
      historyBound,
    ).conflicts(otherCollectActions),
    option('--folder <path>', 'the folder for --set-history'),
    option('--set-capacity <size>', 'the most that files may take in PostgreSQL, or "unlimited"', sizeBytes).conflicts([
      ...otherCollectActions,
      'setHistory',
    ]),
    option('--as-original', 'this database has replaced its original: collect the objects of that one too').conflicts([
      'dryRun',
      'setGrace',
      'asCopy',
    ]),
    option('--as-copy', 'this database is a copy: store what it has inherited in objects of its own').conflicts([
      'dryRun',
      'setGrace',
    ]),
    option('--flatten', 'store partly changed files whole').conflicts(['dryRun', 'setGrace', 'asOriginal', 'asCopy']),
    option('--split-links', 'make each hard link a file of its own').conflicts([
      ...otherCollectActions,
      'setHistory',
      'setCapacity',
    ]),
    jsonOption,
  ],
  examples: [
    ['cardumen collect --dry-run', 'what nothing names'],
    ['cardumen collect --set-grace 30d', 'keep deleted files for a month'],
    ['cardumen collect --set-history 10GB --folder /runs', 'keep only the newest versions'],
  ],
  async run(options) {
    await announceSystem(options)
    await (await import('./collection-commands.ts')).runCollection(options)
  },
})

export const undeleteCommand = defineCommand({
  name: 'undelete',
  summary: 'bring back a removed or overwritten file, or a folder',
  description:
    'Brings back what PATH last led to, with the masks that it had, during the time of grace.\nWithout a path, lists everything that can be brought back.',
  inputs: [
    argument('[path]', 'where it was'),
    option('-l, --list', 'only list what has gone from this path and below it').conflicts(['id', 'as', 'overwrite']),
    option('--id <n>', 'an earlier version, as the list shows it', wholeNumber(1, Number.MAX_SAFE_INTEGER)),
    option('--as <name>', 'under another name in the same folder'),
    option('--overwrite', 'replace the file that has the name now'),
    option('--with-discarded', 'also bring back what had been removed before its folder was').conflicts('list'),
    option('--skip-discarded', 'leave that out, which is the default').conflicts('withDiscarded').hideHelp(),
    option('--purge', 'delete for good what has gone from this path and below it, and free its space').conflicts([
      'list',
      'id',
      'as',
      'overwrite',
      'withDiscarded',
    ]),
    jsonOption,
  ],
  examples: [
    ['cardumen undelete', 'list'],
    ['cardumen undelete /photos', 'a folder, as it was when it was removed'],
    ['cardumen undelete /notes.txt --as notes.old.txt', 'the version before the present one'],
    ['cardumen undelete --purge /runs', 'free the space of its old versions'],
  ],
  async run(options, path: string | undefined) {
    const { purge, undelete } = await import('./collection-commands.ts')
    if (!('purge' in options)) return await undelete(options, path)
    await announceSystem(options)
    await purge(options, path)
  },
})

export const usageCommand = defineCommand({
  name: 'usage',
  summary: 'show sizes, lifetimes, reads, writes and sharing of files',
  description: 'Scans the system and shows how its files are used. Each table says what it is counted from.',
  inputs: [option('--folders <path>', 'show the largest folders there instead, with their history'), jsonOption],
  examples: [
    ['cardumen usage', 'all tables'],
    ['cardumen usage --folders /', 'what takes the space'],
  ],
  async run(options) {
    await (await import('./collection-commands.ts')).printUsage(options)
  },
})

const exitCodes = '0 if every file has its copies, 1 if one is lost or short of copies'
const unitBytes: Readonly<Record<string, number>> = { kb: 1e3, mb: 1e6, gb: 1e9 }

export const verifyCommand = defineCommand({
  name: 'verify',
  summary: 'check every copy of files, and repair them',
  description:
    'Compares every copy of the files at PATH with its SHA-256, replaces damaged and missing copies, and names the files that are lost or short of copies.',
  inputs: [
    argument('[path]', 'a file, a folder or a pattern', '/'),
    option('--dry-run', 'check, but repair nothing'),
    jsonOption,
  ],
  notes: [patternHelp],
  examples: [
    ['cardumen verify', 'all files'],
    ['cardumen verify /photos --dry-run', 'only look'],
  ],
  exitCodes,
  async run(options, path: string) {
    return await (await import('./copies-commands.ts')).verify(options, path)
  },
})

export const copiesCommand = defineCommand({
  name: 'copies',
  summary: 'show or change the number of copies of files',
  description:
    'Lists the hosts, or the shared store, that have the files at PATH. With a number, gives every file there that many copies, and waits for them.\nWithout a path, shows the bandwidth that repairs may use.',
  inputs: [
    argument('[path]', 'a file, a folder or a pattern'),
    argument('[number]', 'how many hosts should have each file'),
    option('--set-bandwidth <rate>', 'what repairs may send in a second, such as 10MB, or "unlimited"', bytesPerSecond),
    jsonOption,
  ],
  notes: [patternHelp],
  examples: [
    ['cardumen copies /photos', 'where the copies are'],
    ['cardumen copies /photos 3', 'three copies of each file'],
    ['cardumen copies --set-bandwidth 10MB', 'for a slow link between sites'],
  ],
  exitCodes,
  async run(options, path: string | undefined, count: string | undefined) {
    return await (await import('./copies-commands.ts')).showOrSetCopies(options, path, count)
  },
})

function historyBound(text: string): number | 'default' {
  return text === 'default' ? text : sizeBytes(text)
}

function sizeBytes(text: string): number {
  const bytes = text === 'unlimited' ? Number.POSITIVE_INFINITY : parseSize(text)
  if (bytes === undefined) throw new InvalidArgumentError('Give a size, such as 500MB, 10GB or 1TiB, or "unlimited".')
  return bytes
}

function bytesPerSecond(text: string): number {
  if (text === 'unlimited') return Number.POSITIVE_INFINITY
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?) ?([kmg]b)(?:\/s)?$/.exec(text.toLowerCase()) ?? []
  const bytes = unitBytes[unit]
  if (bytes === undefined)
    throw new InvalidArgumentError('Give bytes a second, such as 500kB, 10MB or 1GB, or "unlimited".')
  return Math.round(Number(number) * bytes)
}
