/** Reads the `#SBATCH` lines of a script, and the values in them, as sbatch does. */
import { usageError } from '../../../admin/errors.ts'

/** By the long name of the option. A later line replaces an earlier one. A flag has the value ''. */
export type Directives = ReadonlyMap<string, string>

/** `sbatch-settings.ts` obeys these. */
const obeyed =
  'array chdir cpus-per-gpu cpus-per-task dependency error exclude export gpus gpus-per-node gpus-per-task gres input job-name mem mem-per-cpu mem-per-gpu nodelist nodes ntasks ntasks-per-node open-mode output signal time'
const obeyedFlags = 'exclusive nice no-requeue requeue parsable quiet verbose'
/** These describe another cluster, its accounts or its mail, or only tune the speed. No result depends on them. */
const meaningless =
  'account acctg-freq clusters comment constraint core-spec cores-per-socket cpu-freq distribution gpu-bind gpu-freq gres-flags hint kill-on-invalid-dep mail-type mail-user mem-bind mincpus network ntasks-per-core ntasks-per-socket partition prefer priority profile qos reservation sockets-per-node switches threads-per-core time-min tmp wait-all-nodes wckey'
const meaninglessFlags =
  'contiguous get-user-env no-kill overcommit oversubscribe propagate share spread-job use-min-nodes'
/** They are listed so that their abbreviations are not taken for another option. */
const refused = 'begin deadline hold licenses ntasks-per-gpu test-only wait wrap'

export const meaninglessOptions: readonly string[] = `${meaningless} ${meaninglessFlags}`.split(' ')
const flags = new Set(`${obeyedFlags} ${meaninglessFlags}`.split(' '))
const accepted = new Set([...`${obeyed} ${obeyedFlags}`.split(' '), ...meaninglessOptions])
const otherNames: Readonly<Record<string, string>> = {
  '-A': 'account',
  '-a': 'array',
  '-C': 'constraint',
  '-c': 'cpus-per-task',
  '-D': 'chdir',
  '-d': 'dependency',
  '-e': 'error',
  '-G': 'gpus',
  '-i': 'input',
  '-J': 'job-name',
  '-k': 'no-kill',
  '-M': 'clusters',
  '-m': 'distribution',
  '-N': 'nodes',
  '-n': 'ntasks',
  '-O': 'overcommit',
  '-o': 'output',
  '-p': 'partition',
  '-Q': 'quiet',
  '-q': 'qos',
  '-s': 'oversubscribe',
  '-t': 'time',
  '-v': 'verbose',
  '-w': 'nodelist',
  '-x': 'exclude',
  '--tasks': 'ntasks',
  '--tasks-per-node': 'ntasks-per-node',
  '--workdir': 'chdir',
}

/** The options that sbatch also reads from a variable with the option's name, such as SBATCH_JOB_NAME. */
const fromVariables =
  'account constraint cpus-per-gpu error exclusive export gpus gpus-per-node gpus-per-task gres input job-name mem-per-cpu mem-per-gpu no-requeue open-mode output partition qos requeue reservation signal wait'
const optionsByVariable: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    fromVariables.split(' ').map((name) => [`SBATCH_${name.toUpperCase().replaceAll('-', '_')}`, name]),
  ),
  SBATCH_ARRAY_INX: 'array',
  SBATCH_MEM_PER_NODE: 'mem',
  SBATCH_TIMELIMIT: 'time',
}

/** They follow the script's words, since Slurm lets them win. */
export function variableWords(variables: NodeJS.ProcessEnv): string[] {
  return Object.entries(optionsByVariable).flatMap(([variable, option]) =>
    variables[variable] ? [`--${option}=${variables[variable]}`] : [],
  )
}

/** The words of the lines before the first command. Slurm takes later ones for comments. */
export function directiveWords(script: string): string[] {
  const lines = script.split('\n')
  const firstCommand = lines.findIndex((line) => /^\s*[^\s#]/.test(line))
  return lines
    .slice(0, firstCommand === -1 ? undefined : firstCommand)
    .filter((line) => /^#SBATCH[\s-]/.test(line))
    .flatMap((line) => {
      const words = line.slice('#SBATCH'.length).match(/#.*|(?:"[^"]*"|'[^']*'|[^\s#])+/g) ?? []
      return words.filter((word) => !word.startsWith('#')).map((word) => word.replaceAll(/(["'])(.*?)\1/g, '$2'))
    })
}

/** @throws CardumenError `option-invalid`. */
export function directivesOf(words: readonly string[]): Directives {
  const directives = new Map<string, string>()
  const rest = [...words]
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const [, long, longValue, short, shortValue] = /^(?:(--[\w-]+)(?:=(.*))?|(-[a-zA-Z])(.+)?)$/.exec(word) ?? []
    const name = nameOf(long ?? short ?? '')
    if (name === undefined) throw cannotObey(word, 'Nothing here corresponds to it. Remove it from the script.')
    const value = longValue ?? shortValue ?? (flags.has(name) ? '' : rest.shift())
    if (value === undefined) throw cannotObey(word, 'Give it a value.')
    directives.set(name, value)
  }
  return directives
}

/** A long option may be abbreviated, as long as no other begins like it. */
function nameOf(option: string): string | undefined {
  const given = option.slice(2)
  if (!option.startsWith('--') || option in otherNames) return otherNames[option]
  if (accepted.has(given)) return given
  const [only, other] = [...accepted, ...refused.split(' ')].filter((name) => name.startsWith(given))
  return only !== undefined && other === undefined && accepted.has(only) ? only : undefined
}

export function cannotObey(directive: string, hint: string): Error {
  return usageError(`"#SBATCH ${directive}" cannot be obeyed. Nothing was submitted.`, hint)
}

/** Reads M, M:S, H:M:S, D-H, D-H:M and D-H:M:S. Infinity is no limit, and undefined is not a time. */
export function timeLimitMsOf(text: string): number | undefined {
  const [, days, clock] = /^(?:(\d+)-)?(\d+(?::\d+){0,2})$/.exec(text) ?? []
  if (clock === undefined) return /^(?:infinite|unlimited|-1)$/i.test(text) ? Infinity : undefined
  const parts = clock.split(':').map(Number)
  const [hours = 0, minutes = 0, seconds = 0] = days === undefined && parts.length < 3 ? [0, ...parts] : parts
  return (((Number(days ?? 0) * 24 + hours) * 60 + minutes) * 60 + seconds) * 1_000 || Infinity
}

/** A number alone means megabytes. */
export function megabytesOf(text: string): number | undefined {
  const [, digits, unit = 'M'] = /^(\d+)(?:([KMGT])(?:I?B)?)?$/.exec(text.toUpperCase()) ?? []
  return digits === undefined ? undefined : Math.ceil(Number(digits) * 1_024 ** ('KMGT'.indexOf(unit) - 1))
}
