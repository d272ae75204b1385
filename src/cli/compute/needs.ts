/** The options with which a program states its needs, or becomes a gang. */
import { InvalidArgumentError } from 'commander'
import { usageError } from '../../admin/errors.ts'
import type { GangRequest, Program } from '../../compute/detached/interface.ts'
import { amountMax, amountsOf, resources } from '../shell/amounts.ts'
import { option, type OptionsOf, wholeNumber } from '../shell/command.ts'
import { note } from '../shell/terminal.ts'

const ranksMax = 256

export const needsOptions = [
  option('--cores <n>', 'wait for this many free cores and for --memory, and reserve them', wholeNumber(1, amountMax)),
  option('--resource <name=n>', 'reserve these too, such as gpu=1; may be repeated', resources(1)),
  option(
    '--gang <ranks>',
    'with --detach: start this many together; {} is the rank; 1,3 takes two commands with ":" between them',
    rankCounts,
  ).conflicts(['count', 'lines']),
  option('--per-host <ranks>', 'with --gang: the most ranks on one host', wholeNumber(1, ranksMax)),
  option('--time-slices', 'with --gang: share cores with other such gangs, in turns'),
  option('--mpi', "with --gang: run the command once, and let MPICH's mpiexec in it use all ranks"),
]

type NeedsOptions = OptionsOf<typeof needsOptions> & {
  readonly detach?: true
  readonly memory?: number
  readonly atOnce?: number
  readonly count?: number
  readonly lines?: string
}

/** Undefined for a program that starts at once: `--memory` alone is only a limit. @throws CardumenError `option-invalid`. */
export function needsOf(options: NeedsOptions): Program['needs'] {
  if ((options.cores ?? options.resource ?? options.gang) === undefined) {
    if (options.detach) noteUnreserved(options)
    return undefined
  }
  if (!options.detach && options.gang !== undefined) throw usageError('The ranks of --gang need --detach.')
  if (!options.detach && (options.count ?? options.lines) !== undefined)
    throw usageError('With -n or --lines, --cores and --resource need --detach.')
  return { cores: 1, ...amountsOf(options) }
}

/** @param line - the executable and its arguments. @throws CardumenError `option-invalid`. */
export function gangOf(
  { gang, perHost, timeSlices, mpi }: NeedsOptions,
  line: readonly string[],
): GangRequest | undefined {
  if (gang === undefined) {
    if ((perHost ?? timeSlices) !== undefined) throw usageError('--per-host and --time-slices need --gang.')
    if (mpi) throw usageError('--mpi needs --gang.')
    return undefined
  }
  if (mpi && gang.length > 1)
    throw usageError('--mpi takes one number in --gang.', 'Give several commands to mpiexec, with ":" between them.')
  const commands: string[][] = [[]]
  for (const word of line)
    if (word === ':' && gang.length > 1) commands.push([])
    else commands.at(-1)?.push(word)
  const parts = gang.map((ranks, index) => {
    const [file, ...args] = commands[index] ?? []
    if (file !== undefined && commands.length === gang.length) return { ranks, file, args }
    throw usageError(`--gang ${gang.join()} needs ${gang.length} commands, with ":" between them.`)
  })
  return { parts, perHost, isSliced: timeSlices, isMpi: mpi }
}

function noteUnreserved({ memory, atOnce }: NeedsOptions): void {
  if (atOnce !== undefined)
    note('--at-once alone reserves nothing, so the items also start on busy hosts. Add --cores 1 to wait for room.')
  if (memory !== undefined)
    note('--memory alone is a limit, and reserves nothing. Add --cores 1 to wait for that memory.')
}

function rankCounts(text: string): readonly number[] {
  const counts = text.split(',').map(wholeNumber(1, ranksMax))
  if (counts.reduce((sum, count) => sum + count) <= ranksMax) return counts
  throw new InvalidArgumentError(`A gang has at most ${ranksMax} ranks.`)
}
