/** The commands for files: `put`, `get`, `cp`, `cat`, `stat`, `du` and `export`. Their work loads when one runs. */
import { InvalidArgumentError } from 'commander'
import { usageError } from '../../admin/errors.ts'
import { copiesDefault, copiesMax } from '../../files/storage/interface.ts'
import { argument, defineCommand, option, wholeNumber } from '../shell/command.ts'
import { forceOption } from '../shell/forcing.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinExisting, joinOrCreate } from '../shell/joined.ts'
import { checkedPath, patternHelp, splitTarget } from '../../admin/path-text.ts'
import { note } from '../shell/terminal.ts'

const recursiveOption = option('-r, --recursive', 'include folders with all that they contain')
const jsonLinesOption = option('--json', 'print JSON, one line per file')
const copiesOption = option(
  '--copies <n>',
  `number of hosts that keep each file (default for a new one: ${copiesDefault}); no effect in a shared store`,
  wholeNumber(1, copiesMax),
)
const targetHelp = `
If the target ends with "/", or there are several sources, it is a folder in which
each source keeps its name. Otherwise it is the new name of the source; a single
file also goes into a folder that exists. Files at the target are replaced,
unless they are write-protected.`
const exitCodes = '0 all files are at the target, 1 some are not, 2 wrong usage, 3 there is no system.'

export const putCommand = defineCommand({
  name: 'put',
  summary: 'store files of this machine in the system',
  description:
    'Stores files and folders, and creates the folders above them. Repeating the command skips what is there already, and continues a file that was interrupted.',
  inputs: [
    argument('<file>', 'a file or folder of this machine, or "-" for stdin'),
    argument('<path...>', 'the target in the system; more files may come before it'),
    recursiveOption,
    option('-L, --follow', 'follow symbolic links inside folders'),
    option('--links', 'store symbolic links inside folders as links').conflicts('follow'),
    forceOption,
    copiesOption,
    jsonLinesOption,
  ],
  notes: [targetHelp],
  examples: [
    ['cardumen put report.pdf /docs/', 'as /docs/report.pdf'],
    ['cardumen put -r photos /backup/photos', 'a folder'],
    ['pg_dump shop | cardumen put - /shop.sql', 'the output of a program'],
  ],
  exitCodes,
  async run(options, first: string, others: readonly string[]) {
    const { sources, target } = splitTarget(first, others)
    checkedPath(target)
    const { put } = await import('./transfer-plans.ts')
    await using system = await joinOrCreate(options)
    return await put(system, sources, target, options)
  },
})

export const getCommand = defineCommand({
  name: 'get',
  summary: 'copy files of the system to this machine',
  description:
    'Writes files and folders to this machine, with their modification times. Repeating the command skips what is there already, and continues a file that was interrupted.',
  inputs: [
    argument('<path>', 'a file or folder of the system, or a pattern'),
    argument(
      '[file...]',
      'the target on this machine (default: "."), or "-" for stdout; more paths may come before it',
    ),
    recursiveOption,
    forceOption,
    jsonLinesOption,
  ],
  notes: [targetHelp, patternHelp],
  examples: [
    ['cardumen get /docs/report.pdf', 'into the current folder'],
    ['cardumen get -r /backup/photos photos', 'a folder'],
    ["cardumen get '/logs/**/*.gz' logs/", 'all that match'],
  ],
  exitCodes,
  async run(options, first: string, others: readonly string[]) {
    const { sources, target } = splitTarget(first, others.length > 0 ? others : ['.'])
    for (const source of sources) checkedPath(source)
    if (target === '') throw usageError('The target is empty.', 'Use "." for the current folder.')
    if (target === '-' && (options.json === true || options.recursive === true))
      throw usageError('The target "-" cannot be combined with --json or --recursive.')
    await using system = await joinExisting(options)
    if (target === '-') return await (await import('./print-files.ts')).printFiles(system, sources, {})
    return await (await import('./transfer-plans.ts')).get(system, sources, target, options)
  },
})

export const cpCommand = defineCommand({
  name: 'cp',
  summary: 'copy files within the system',
  description: 'Copies files and folders within the system. A copy shares its bytes with the original.',
  inputs: [
    argument('<from>', 'a file or folder, or a pattern'),
    argument('<to...>', 'the target; more sources may come before it'),
    recursiveOption,
    forceOption,
    copiesOption,
    jsonLinesOption,
  ],
  notes: [targetHelp, patternHelp],
  examples: [
    ['cardumen cp /docs/plan.md /docs/plan-2.md', 'a file'],
    ['cardumen cp -r /site /snapshots/monday', 'a folder'],
  ],
  exitCodes,
  async run(options, first: string, others: readonly string[]) {
    const { sources, target } = splitTarget(first, others)
    for (const path of [...sources, target]) checkedPath(path)
    const { cp } = await import('./transfer-plans.ts')
    await using system = await joinExisting(options)
    return await cp(system, sources, target, options)
  },
})

export const catCommand = defineCommand({
  name: 'cat',
  summary: 'print the contents of files',
  description: 'Writes the bytes of files to stdout, one file after another.',
  inputs: [
    argument('<path...>', 'files, or patterns'),
    option('--offset <bytes>', 'where to start in each file; from its end if negative', offsetOf),
    option('--length <bytes>', 'the most to print of each file', wholeNumber(0, Number.MAX_SAFE_INTEGER)),
  ],
  notes: [patternHelp],
  examples: [
    ['cardumen cat /shop.sql | psql shop', 'a whole file'],
    ['cardumen cat /logs/today --offset -500', 'its last 500 bytes'],
  ],
  async run(options, paths: readonly string[]) {
    for (const path of paths) checkedPath(path)
    const { printFiles } = await import('./print-files.ts')
    await using system = await joinExisting(options)
    return await printFiles(system, paths, options)
  },
})

export const statCommand = defineCommand({
  name: 'stat',
  summary: 'show the size, time and SHA-256 of files',
  description: 'Shows the kind of each name, and for a file its size, modification time, SHA-256 and number of copies.',
  inputs: [argument('<path...>', 'names, or patterns'), jsonLinesOption],
  notes: [patternHelp],
  examples: [
    ['cardumen stat /docs/report.pdf', 'one file'],
    ["cardumen stat '/docs/*' --json", 'for a script'],
  ],
  async run(options, paths: readonly string[]) {
    for (const path of paths) checkedPath(path)
    const { printStats } = await import('./print-files.ts')
    await using system = await joinExisting(options)
    return await printStats(system, paths, options.json === true)
  },
})

export const duCommand = defineCommand({
  name: 'du',
  summary: 'add up the sizes of the files in folders',
  description:
    'Adds up the sizes of the files below each path. A file counts once for each of its names, however many copies it has.',
  inputs: [
    argument('[path...]', 'folders, files or patterns (default: /)'),
    option('-d, --depth <n>', 'levels of folders that get a line of their own', wholeNumber(0, 64)).default(1),
    option('--json', 'print JSON, one line per folder'),
  ],
  notes: [patternHelp],
  examples: [
    ['cardumen du', 'the root and each folder in it'],
    ['cardumen du /backup --depth 0', 'only the total'],
  ],
  async run(options, paths: readonly string[]) {
    for (const path of paths) checkedPath(path)
    const { printSums } = await import('./print-files.ts')
    await using system = await joinExisting(options)
    return await printSums(system, paths.length > 0 ? paths : ['/'], options.depth, options.json === true)
  },
})

function offsetOf(text: string): number {
  if (/^-?\d{1,15}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a whole number of bytes.')
}

export const exportCommand = defineCommand({
  name: 'export',
  summary: 'show a folder of this host to the system',
  description:
    'Lets all members list and read a folder of this host as it is now, until the command is interrupted. Nothing is copied, and nothing can be changed. Symbolic links that lead outside the folder are left out.\nAfterwards the name stays, so that mirrors keep their copies; "cardumen rm" removes it.',
  inputs: [
    argument('<folder>', 'a folder of this host'),
    argument('<path>', 'its new name in the directory'),
    option('--keep-name', 'leave the name when the command ends, which is the default').hideHelp(),
  ],
  examples: [
    ['cardumen export ./photos /photos', 'until Ctrl-C'],
    ['cardumen export /var/log /hosts/web1/log', 'missing directories are created'],
  ],
  async run(options, folder: string, given: string) {
    const path = checkedPath(given)
    using interruption = new Interruption()
    const { exportFolder } = await import('../../files/node/export/export-folder.ts')
    await using system = await joinOrCreate(options)
    await using _exported = await exportFolder(system, folder, path)
    note(`${folder} is exported at ${path}, read-only. Ctrl-C ends it.`)
    return await interruption.untilStopped(system)
  },
})
