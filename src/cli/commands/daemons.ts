/** `cardumen up` and `cardumen down`: show the progress and the results of `src/node/daemons/`, which does the work. */
import {
  type CommandDefinition,
  jsonOption,
  option,
  type StandardOptions,
  timeOption,
  wholeNumber,
} from '../command.ts'
import { byName } from '../joined.ts'
import { ProgressBar } from '../progress-bar.ts'
import { note, print, styled } from '../terminal.ts'
import { counted } from '../units.ts'

interface UpOptions extends StandardOptions {
  readonly members?: number
  readonly threads?: number
}

const membersMax = 256
const threadsMax = 1_024

export const upCommand: CommandDefinition = {
  name: 'up',
  summary: 'start members on this machine',
  description:
    'Starts members named m1, m2, … that run jobs and programs, and returns when all of them answer.\nMembers that are already running are not changed.',
  inputs: [
    option(
      '-m, --members <n>',
      'number of members (default: one per core, at least 2, at most 8)',
      wholeNumber(1, membersMax),
    ),
    option(
      '-t, --threads <n>',
      'worker threads of each member (default: the cores divided among them)',
      wholeNumber(1, threadsMax),
    ),
    jsonOption,
  ],
  examples: [
    ['cardumen up', 'one member per core'],
    ['cardumen up --members 4', 'm1 to m4'],
    ['cardumen up --members 4 --json | jq .[].pid', 'their process ids'],
  ],
  async run(options: UpOptions) {
    const { membersDefault, up } = await import('../../node/daemons/up.ts')
    const members = options.members ?? membersDefault()
    using bar = new ProgressBar('starting', members)
    const daemons = await up({ ...options, members, onProgress: (ready) => bar.advanceTo(ready) })
    bar.clear()
    const sorted = daemons.toSorted(byName)
    if (options.json === true) print(JSON.stringify(sorted))
    else tell(sorted)
  },
}

function tell(daemons: readonly { readonly name: string; readonly pid: number; readonly isNew: boolean }[]): void {
  for (const { name, pid, isNew } of daemons)
    print(`${styled('green', name)}  pid ${pid}${isNew ? '' : styled('dim', '  already running')}`)
  const fresh = daemons.filter((daemon) => daemon.isNew).length
  print(fresh === 0 ? 'All members were already running.' : `${counted(fresh, 'member')} started.`)
}

interface DownOptions extends StandardOptions {
  readonly timeout: number
}

export const downCommand: CommandDefinition = {
  name: 'down',
  summary: 'stop the members that "up" started',
  description:
    'Asks each member that "up" started to leave. It accepts no more work, and may finish what it runs until --timeout.\nSends SIGTERM to a member that does not leave, and then SIGKILL.\nPrograms that joined on their own are not affected. It is not an error if nothing is running.',
  inputs: [
    timeOption('--timeout <time>', 'how long running work may take to finish; 0 interrupts it', 10_000),
    jsonOption,
  ],
  examples: [
    ['cardumen down', 'stop all of them'],
    ['cardumen kill m2 --member', 'stop only one'],
  ],
  async run(options: DownOptions) {
    const { down } = await import('../../node/daemons/down.ts')
    const told = new Map<string, string>()
    const onProgress = (name: string, operations: readonly string[]): void => {
      const names = [...new Set(operations)].filter((operation) => !operation.startsWith('member.'))
      const text = names.length === 0 ? '' : `${name} is still running ${names.join(', ')}.`
      if (text !== '' && told.get(name) !== text) note(text)
      told.set(name, text)
    }
    const ended = (await down({ ...options, timeoutMs: options.timeout, onProgress })).toSorted(byName)
    if (options.json === true) return print(JSON.stringify(ended))
    for (const { name, pid, how } of ended)
      print(`${name}  pid ${pid}  ${how === 'asked' ? 'left' : styled('yellow', `ended by ${how}`)}`)
    if (ended.length === 0) note('Nothing was running.')
    else print(`${counted(ended.length, 'member')} stopped.`)
  },
}
