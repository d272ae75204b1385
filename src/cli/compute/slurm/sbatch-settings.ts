/**
 * Translates `#SBATCH` lines into the options of `exec`, and into the job that a host gets. An option of the command line
 * wins over the line that means the same.
 *
 * Slurm runs a script once, and reserves room for all of its tasks. On one host that is a program with their cores, and on
 * several hosts an MPI gang.
 */
import { arrayIndicesOf, type SlurmJob } from '../../../platform/slurm-job.ts'
import { executableMsMax } from '../../../compute/interface.ts'
import type { Amounts } from '../../../compute/pool/client.ts'
import { cannotObey, type Directives, megabytesOf, timeLimitMsOf } from './sbatch-lines.ts'

const warningSecondsDefault = 60
const signalsByNumber: Readonly<Record<string, string>> = { 1: 'HUP', 2: 'INT', 10: 'USR1', 12: 'USR2', 15: 'TERM' }

/** The options of `exec` that a line can set. */
export interface Settings {
  readonly count?: number
  readonly lines?: string
  readonly atOnce?: number
  readonly cores?: number
  readonly memory?: number
  readonly resource?: Amounts
  readonly gang?: readonly number[]
  readonly perHost?: number
  readonly mpi?: true
  readonly timeout?: number
  readonly on?: string
  readonly priority?: 'normal' | 'low' | 'lowest'
  readonly after?: readonly string[]
  readonly afterAny?: readonly string[]
  readonly folder?: string
  readonly input?: string
  readonly output?: string
  readonly env: Readonly<Record<string, string>>
}

interface Translation {
  readonly settings: Settings
  readonly job: Omit<SlurmJob, 'id' | 'name' | 'user' | 'givenNames' | 'itemCount'>
}

interface Surroundings {
  /** Whether the script calls `srun` or `mpiexec`, so that its tasks could run on other hosts. */
  readonly startsTasks: boolean
  /** The cores of each host. Only `--exclusive` and `--exclude` need them. */
  readonly hosts: ReadonlyMap<string, number>
}

type Read = <Value>(name: string, parse: (text: string) => Value | undefined, hint: string) => Value | undefined

/** @throws CardumenError `option-invalid`. */
export function translate(lines: Directives, typed: Settings, surroundings: Surroundings): Translation {
  const read: Read = (name, parse, hint) => {
    const text = lines.get(name)
    const value = text === undefined ? undefined : parse(text)
    if (text !== undefined && value === undefined) throw cannotObey(`--${name}=${text}`, hint)
    return value
  }
  const array =
    (typed.count ?? typed.lines) === undefined ? read('array', arrayOf, 'Write it like 0-15:4,20%2.') : undefined
  const isArray = (typed.count ?? typed.lines ?? array) !== undefined
  const { settings: room, ...shape } = roomOf(lines, read, typed, { ...surroundings, isArray })
  const timeout = typed.timeout ?? read('time', timeLimitMsOf, 'Write it like 30, 2:00:00 or 1-12.')
  const exported = exportOf(lines.get('export') ?? 'ALL')
  const settings = {
    ...room,
    count: array?.count,
    atOnce: array?.atOnce,
    // A host's timers reach only so far. A limit beyond that only guards against a runaway job.
    timeout: timeout !== undefined && timeout <= executableMsMax ? timeout : undefined,
    on: typed.on ?? hostOf(lines, read, surroundings),
    priority: lines.has('nice') && !/^(?:0|-\d+)$/.test(lines.get('nice') ?? '') ? 'low' : undefined,
    ...((typed.after ?? typed.afterAny) === undefined &&
      read('dependency', dependenciesOf, 'Only afterok:NAME, afterany:NAME and singleton are possible.')),
  }
  const files = typed.output === undefined && {
    output: lines.get('output') ?? (isArray ? 'slurm-%A_%a.out' : 'slurm-%j.out'),
    error: lines.get('error'),
    appends: read('open-mode', (text) => ({ a: true, t: false })[text.charAt(0)], 'Give append or truncate.'),
  }
  const given = Object.entries(settings).filter(([, value]) => value !== undefined)
  return {
    settings: { ...Object.fromEntries(given), ...typed, env: { ...exported.values, ...typed.env } },
    job: {
      exportedNames: exported.names,
      ...shape,
      ...files,
      array: array?.indices,
      input: typed.input === undefined ? lines.get('input') : undefined,
      folder: typed.folder === undefined ? lines.get('chdir') : undefined,
      warning: read('signal', warningOf, 'Only the script can get a signal. Write it like B:USR1@60.'),
      runsOnce: lines.has('no-requeue') || undefined,
    },
  }
}

function roomOf(
  lines: Directives,
  read: Read,
  typed: Settings,
  { startsTasks, hosts, isArray }: Surroundings & { readonly isArray: boolean },
): Pick<SlurmJob, 'tasks' | 'cpusPerTask' | 'isRankTask' | 'variables'> & { readonly settings: object } {
  const count = (name: string): number | undefined => read(name, countOf, 'Give a whole number.')
  const size = (name: string): number | undefined =>
    typed.memory === undefined ? read(name, megabytesOf, 'Give a size such as 500M or 2G.') : undefined
  const gpusOf = (name: string): number | undefined =>
    read(name, (text) => countOf(text.replace(/^.*:/, '')), 'Give a number of cards.')
  const [givenTasks, givenPerNode] = [count('ntasks'), count('ntasks-per-node')]
  const givenNodes = read('nodes', (text) => countOf(text.replace(/-\d+$/, '')), 'Give a whole number.')
  const typedRanks = typed.gang?.reduce((sum, each) => sum + each)
  const tasks = typedRanks ?? givenTasks ?? (givenNodes ?? 1) * (givenPerNode ?? 1)
  const resources = typed.resource ?? read('gres', resourcesOf, 'Write it like gpu:2, or give --resource.') ?? {}
  const [memory, memoryPerCpu] = [size('mem'), size('mem-per-cpu')]
  const gpusPerTask = typed.resource === undefined ? gpusOf('gpus-per-task') : undefined
  const isPerNode =
    (givenNodes ?? givenPerNode ?? memory) !== undefined ||
    ['gres', 'gpus', 'gpus-per-node', 'exclusive'].some((name) => lines.has(name))
  // Tasks that may run anywhere are a rank each. Otherwise a rank is a node.
  const isSpread = startsTasks && !isPerNode && !isArray && !lines.has('nodelist') && typed.on === undefined
  const nodes = Math.min(tasks, givenNodes ?? Math.ceil(tasks / (givenPerNode ?? tasks)))
  const ranks = typedRanks ?? (isSpread ? tasks : nodes)
  if (ranks > 1 && isArray)
    throw cannotObey(`--nodes=${nodes}`, 'An item of an array runs on one host. Ask for one node.')
  const perRank = Math.ceil(tasks / ranks)
  const gpus =
    resources['gpu'] ??
    (typed.resource === undefined
      ? (gpusOf('gpus-per-node') ?? Math.ceil((gpusOf('gpus') ?? (gpusPerTask ?? 0) * tasks) / ranks))
      : 0)
  const asked = count('cpus-per-task') ?? Math.ceil(((count('cpus-per-gpu') ?? 0) * gpus) / perRank)
  const cpusPerTask = Math.max(1, typed.cores === undefined ? asked : Math.floor(typed.cores / perRank))
  const cores = typed.cores ?? Math.max(perRank * cpusPerTask, ...(lines.has('exclusive') ? hosts.values() : []))
  // 0 means all the memory of a node.
  const limit = typed.memory ?? memory ?? ((memoryPerCpu ?? 0) * cores || (size('mem-per-gpu') ?? 0) * gpus)
  const variables = {
    SLURM_JOB_PARTITION: lines.get('partition') ?? 'cardumen',
    SLURM_JOB_ACCOUNT: lines.get('account') ?? 'cardumen',
    SLURM_JOB_QOS: lines.get('qos') ?? 'normal',
    SLURM_NTASKS_PER_NODE: givenPerNode,
    SLURM_MEM_PER_NODE: limit || undefined,
    SLURM_MEM_PER_CPU: Math.floor(limit / cores) || undefined,
    SLURM_GPUS: gpus * ranks || undefined,
    SLURM_GPUS_PER_NODE: gpus || undefined,
    SLURM_GPUS_PER_TASK: gpusPerTask,
  }
  return {
    tasks,
    cpusPerTask,
    isRankTask: (typedRanks !== undefined && typed.mpi !== true) || undefined,
    variables: Object.fromEntries(
      Object.entries(variables).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]])),
    ),
    settings: {
      cores,
      memory: limit || undefined,
      resource: gpus > 0 ? { ...resources, gpu: gpus } : Object.keys(resources).length > 0 ? resources : undefined,
      ...(ranks > 1 && typedRanks === undefined && { gang: [ranks], mpi: true, perHost: isSpread ? undefined : 1 }),
    },
  }
}

function countOf(text: string): number | undefined {
  return /^0*[1-9]\d{0,5}$/.test(text) ? Number(text) : undefined
}

function arrayOf(text: string): { indices: string; count: number; atOnce: number | undefined } | undefined {
  const [, indices = '', limit] = /^\[?([^%\]]+)\]?(?:%(\d+))?$/.exec(text) ?? []
  const count = arrayIndicesOf(indices)?.length
  return count === undefined ? undefined : { indices, count, atOnce: Number(limit) || undefined }
}

/** The type of a card, as in `gpu:v100:2`, is a name of the other cluster. */
function resourcesOf(text: string): Amounts | undefined {
  const amounts: Record<string, number> = {}
  for (const each of text.toLowerCase().split(',')) {
    const [, name, count = '1'] = /^([a-z]\w{0,31})(?::(?!\d+$)[\w.-]+)?(?::(\d{1,4}))?$/.exec(each) ?? []
    if (name === undefined) return undefined
    if (name !== 'none' && Number(count) > 0) amounts[name] = Number(count)
  }
  return amounts
}

function hostOf(lines: Directives, read: Read, { hosts }: Surroundings): string | undefined {
  const isOurs = (pattern: string): boolean => {
    const [start = '', range] = pattern.split('[')
    return [...hosts.keys()].some((host) => (range === undefined ? host === start : host.startsWith(start)))
  }
  const excluded = lines.get('exclude')
  if (excluded?.split(/,(?![^[]*\])/).some(isOurs) === true)
    throw cannotObey(`--exclude=${excluded}`, 'Choose a host with --on.')
  return read('nodelist', (text) => (/[,[]/.test(text) ? undefined : text), 'Choose one host with --on.')
}

/** `singleton` depends on the programs that exist, so `slurm-submission.ts` resolves it. */
function dependenciesOf(text: string): Pick<Settings, 'after' | 'afterAny'> | undefined {
  const [after, afterAny]: [string[], string[]] = [[], []]
  for (const each of text.split(',').filter((part) => part !== 'singleton')) {
    const [kind, ...names] = each.includes(':') ? each.split(':') : ['afterany', each]
    if (names.some((name) => /^$|[?+$]/.test(name)) || (kind !== 'afterok' && kind !== 'afterany')) return undefined
    ;(kind === 'afterok' ? after : afterAny).push(...names)
  }
  return { after, afterAny }
}

function exportOf(text: string): { names: string[] | undefined; values: Record<string, string> } {
  const parts = text.split(',')
  const values = Object.fromEntries(parts.flatMap((part) => (part.includes('=') ? [part.split(/=(.*)/s, 2)] : [])))
  const isAll = parts.some((part) => part.toUpperCase() === 'ALL')
  return { names: isAll ? undefined : parts.filter((part) => !part.includes('=')), values }
}

function warningOf(text: string): SlurmJob['warning'] {
  const [, given = '', seconds = warningSecondsDefault] =
    /^R?B:(?:SIG)?(\w+)(?:@(\d+))?$/.exec(text.toUpperCase()) ?? []
  const names = ['SIGUSR1', 'SIGUSR2', 'SIGTERM', 'SIGINT', 'SIGHUP'] as const
  const signal = names.find((each) => each === `SIG${signalsByNumber[given] ?? given}`)
  return signal && { signal, beforeMs: Number(seconds) * 1_000 }
}
