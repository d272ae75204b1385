/**
 * `cardumen demo`: runs the example that a checkout runs with `npm start`, for users of the installed package.
 *
 * The example is written like a user's program, so it is run as a program of its own and not imported as a part of ours.
 */
import { realpathSync } from 'node:fs'
import { findPackageJSON } from 'node:module'
import { basename, dirname, join } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { argument, defineCommand, option, repeated, wholeNumber } from '../shell/command.ts'

const program = import.meta.url.endsWith('.ts')
  ? '../../../examples/index-files/main.ts'
  : '../../examples/index-files/main.js'

export const demoCommand = defineCommand({
  name: 'demo',
  summary: 'index your files on several members, and kill one',
  description:
    'Indexes every text file under a folder on members that it starts, kills one of them half-way, and compares the index with that of a single process. Then it kills the member that runs an order, and another one finishes it. It leaves nothing behind.',
  inputs: [
    argument('[folder]', 'files to index (default: the installed packages)'),
    option('--query <word>', 'show the files that contain the word most often; may be repeated', repeated),
    option('--members <number>', 'members to start (default: 4)', wholeNumber(2, 64)),
    option(
      '--hosts <number>',
      'instead, make hosts on this machine and switch one off; needs Linux and etcd',
      wholeNumber(3, 7),
    ),
    option(
      '--postgres',
      'keep the state in PostgreSQL: on a temporary server, or in a temporary schema of DATABASE_URL',
    ),
    option('--encoding <name>', 'encoding of files that are not UTF-8, such as windows-1252'),
    option('--quick', 'do not measure the speed-up'),
    option(
      '--console',
      'instead, keep the members busy until Ctrl-C, and open the console, in which you can kill them',
    ),
  ],
  examples: [
    ['cardumen demo', 'takes about ten seconds'],
    ['cardumen demo --console', 'watch it in a browser, and kill a member yourself'],
    ['cardumen demo ~/notes --query fish', 'index your files, and find "fish"'],
  ],
  async run({ query = [], members, hosts, encoding, ...flags }, folder?: string) {
    const words = query.flatMap((word) => ['--query', word])
    const list = [folder ?? installedPackages(), ...words]
    process.argv = [process.argv0, fileURLToPath(new URL(program, import.meta.url)), ...list]
    for (const [name, value] of Object.entries({ members, hosts, encoding }))
      if (value !== undefined) process.argv.push(`--${name}`, String(value))
    for (const name of ['quick', 'console', 'postgres'] as const)
      if (flags[name] === true) process.argv.push(`--${name}`)
    await import(new URL(program, import.meta.url).href)
    return Number(process.exitCode ?? 0)
  },
})

/** The `node_modules` folder that contains this package, or the one of a checkout. */
function installedPackages(): string {
  // On Windows, Node returns this path with the prefix for long paths.
  const root = dirname(realpathSync.native(findPackageJSON(import.meta.url) ?? process.cwd()))
  return basename(dirname(root)) === 'node_modules' ? dirname(root) : join(root, 'node_modules')
}
