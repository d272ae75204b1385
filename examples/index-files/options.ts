/**
 * Parses the command line of the example.
 */
import { statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

export interface Options {
  /** An absolute path. */
  readonly folder: string
  readonly queries: readonly string[]
  readonly members: number
  /** How many hosts to make on this machine; undefined: none. */
  readonly hosts: number | undefined
  /** Keeps the state in PostgreSQL instead of SQLite. */
  readonly hasPostgres: boolean
  /** The encoding of files in a legacy code page. */
  readonly encoding: string | undefined
  /** How often to measure the speed-up; undefined: depending on the amount of work. */
  readonly rounds: number | undefined
  /** Skips measuring the speed-up. */
  readonly isQuick: boolean
  /** Keeps the members busy beside a console. */
  readonly hasConsole: boolean
  readonly isHelpWanted: boolean
}

/** The dependencies of this checkout: thousands of files that every user of the example has. */
const defaultFolder = join(dirname(fileURLToPath(import.meta.url)), '..', '..', 'node_modules')
const membersMax = 64
/** With fewer, etcd has no majority when one host is off. */
const hostsMin = 3
const hostsMax = 7
const roundsMax = 99

export const help = `Indexes every text file under a folder on several members, kills one of them half-way, and
compares the index with that of a single process. Then starts an order as a durable function and
kills the member that runs it; another one finishes it.

usage: npm start -- [folder] [options]
  folder           default: node_modules of this checkout
  --query WORD     which files have the word most often; may be given several times
  --members N      members to bring up, 2 to ${membersMax}; default 4
  --hosts N        instead, make ${hostsMin} to ${hostsMax} hosts on this machine, each with a member and an etcd,
                   and switch one off; needs Linux, etcd and iproute2; implies --quick
  --postgres       keep the state in PostgreSQL: on a temporary server, or if DATABASE_URL
                   is set, there in a schema that is removed at the end
  --encoding NAME  of files that are not UTF-8, such as windows-1252;
                   without it they are skipped
  --rounds N       measure the speed-up N times, for a steadier figure
  --quick          do not measure the speed-up
  --console        instead, keep the members busy until Ctrl-C, and open the console,
                   in which you can kill them
  --help           this text

Links, binary files, files over 16 MiB and the folders .git and .cache are skipped. Kill members
yourself while it runs, with kill -9 and the process ids that it prints: as long as one is
left, the index is the same.

exit code: 0 index and order are right; 1 one is wrong, or something failed; 2 wrong arguments;
           3 all members were killed; 130 interrupted

examples: npm start
          npm start -- ~/notes --query fish --query shoal
          npm start -- --console
          npm start -- --postgres
          npm start -- --hosts 3
`

/** The arguments are not valid. The message is written for the user. */
export class WrongArguments extends Error {
  override readonly name = 'WrongArguments'
}

/** @throws WrongArguments */
export function readOptions(list: readonly string[]): Options {
  const { values, positionals } = parse(list)
  if (positionals.length > 1) throw new WrongArguments(`one folder at a time, not ${positionals.join(' and ')}`)
  const folder = resolve(positionals[0] ?? defaultFolder)
  const isHelpWanted = values.help === true
  if (!isHelpWanted && statSync(folder, { throwIfNoEntry: false })?.isDirectory() !== true) {
    throw new WrongArguments(`there is no folder ${folder}`)
  }
  if (values.hosts !== undefined && values.members !== undefined) {
    throw new WrongArguments('use either --members or --hosts; each host runs one member')
  }
  const members = wholeNumber('--members', values.members ?? '4', 2, membersMax)
  const hosts = values.hosts === undefined ? undefined : wholeNumber('--hosts', values.hosts, hostsMin, hostsMax)
  const rounds = values.rounds === undefined ? undefined : wholeNumber('--rounds', values.rounds, 1, roundsMax)
  const isQuick = values.quick === true
  if (rounds !== undefined && (isQuick || hosts !== undefined)) {
    throw new WrongArguments('leave out --rounds; --quick and --hosts do not measure the speed-up')
  }
  const hasConsole = values.console === true
  if (hasConsole && (hosts ?? rounds) !== undefined) {
    throw new WrongArguments('use --console without --hosts and --rounds')
  }
  const hasPostgres = values.postgres === true
  if (hasPostgres && hosts !== undefined)
    throw new WrongArguments('use either --postgres or --hosts, whose hosts run etcd')
  const { encoding } = values
  if (encoding !== undefined && !isEncoding(encoding)) {
    throw new WrongArguments(`--encoding is ${encoding}; use a name such as windows-1252`)
  }
  return {
    folder,
    queries: values.query ?? [],
    members,
    hosts,
    hasPostgres,
    encoding,
    rounds,
    isQuick,
    hasConsole,
    isHelpWanted,
  }
}

function wholeNumber(option: string, text: string, least: number, most: number): number {
  const number = Number(text)
  if (Number.isInteger(number) && number >= least && number <= most) return number
  throw new WrongArguments(`${option} is ${text}; use a whole number from ${least} to ${most}`)
}

function isEncoding(name: string): boolean {
  try {
    return new TextDecoder(name).encoding !== ''
  } catch {
    return false
  }
}

function parse(list: readonly string[]) {
  try {
    return parseArgs({
      args: [...list],
      allowPositionals: true,
      options: {
        query: { type: 'string', multiple: true },
        members: { type: 'string' },
        hosts: { type: 'string' },
        postgres: { type: 'boolean' },
        encoding: { type: 'string' },
        rounds: { type: 'string' },
        quick: { type: 'boolean' },
        console: { type: 'boolean' },
        help: { type: 'boolean', short: 'h' },
      },
    })
  } catch (cause) {
    throw new WrongArguments(cause instanceof Error ? cause.message : String(cause), { cause })
  }
}
