/**
 * What a host needs to run a program that was written for Slurm: its variables, its output files, and `srun`.
 *
 * `SlurmJob` is stored with detached programs: fields may be added, never renamed.
 */

export interface SlurmJob {
  /** It has nine digits, since scripts use it as a seed. An item of an array adds its number. */
  readonly id: number
  readonly name: string
  readonly user: string
  readonly tasks: number
  readonly cpusPerTask: number
  /** The index of each item, as `--array` gives them. Unset if an item's index is its number. */
  readonly array?: string | undefined
  readonly itemCount?: number | undefined
  /** Every rank of its gang runs the script, and is a task. Otherwise the script runs once, and starts its tasks. */
  readonly isRankTask?: boolean | undefined
  /** The same for all items and hosts, such as SLURM_JOB_ACCOUNT. */
  readonly variables: Readonly<Record<string, string>>
  /** The variables to which the submitter has given values of its own. */
  readonly givenNames: readonly string[]
  /** Set if `--export` passes on only these variables of the submitter. */
  readonly exportedNames?: readonly string[] | undefined
  /** Patterns of paths, as the program sees them. Errors go to `output` unless `error` is set. */
  readonly output?: string | undefined
  readonly error?: string | undefined
  readonly input?: string | undefined
  readonly appends?: boolean | undefined
  /** The folder of `--chdir`, and the argument that names the script relative to the first folder. */
  readonly folder?: string | undefined
  readonly script?: string | undefined
  /** A signal that announces the time limit. */
  readonly warning?:
    | { readonly signal: 'SIGUSR1' | 'SIGUSR2' | 'SIGTERM' | 'SIGINT' | 'SIGHUP'; readonly beforeMs: number }
    | undefined
  /** It fails instead of starting again after the loss of its host. */
  readonly runsOnce?: boolean | undefined
}

/** Tells one process of a job from the others. */
export interface JobPosition {
  /** The number of its item, from 1. */
  readonly item: number | undefined
  /** Set if the submitter has given SLURM_ARRAY_TASK_ID a value of its own. */
  readonly givenIndex?: number | undefined
  readonly rank: number
  readonly host: string
  readonly node: number
}

/** Has the process id of the script, in all processes of a job. */
export const jobPidVariable = 'CARDUMEN_JOB_PID'
const arrayIndexMax = 4_000_000
/** What Slurm gives for `%a` outside of an array. */
const noArrayIndex = 4_294_967_294
export const filePatternMark: RegExp = /%(\d{0,2})([AaJjNnstuxb%])/g

/** The indices of `0-15:4,20`, in ascending order. Undefined if the text is not such a list. */
export function arrayIndicesOf(text: string): number[] | undefined {
  const indices = new Set<number>()
  for (const range of text.split(',')) {
    const [, first, last = first, step = '1'] = /^(\d+)(?:-(\d+)(?::([1-9]\d*))?)?$/.exec(range) ?? []
    if (first === undefined || Number(last) < Number(first) || Number(last) > arrayIndexMax) return undefined
    for (let index = Number(first); index <= Number(last); index += Number(step)) indices.add(index)
  }
  return [...indices].sort((left, right) => left - right)
}

const knownIndices = new WeakMap<SlurmJob, readonly number[]>()

export function indicesOf(job: SlurmJob): readonly number[] {
  const { array = `1-${job.itemCount ?? 1}` } = job
  const indices = knownIndices.get(job) ?? arrayIndicesOf(array) ?? []
  knownIndices.set(job, indices)
  return indices
}

/** How many tasks a rank of an MPI gang has room for. The first ranks take the remainder. */
export function tasksOfRank({ tasks }: SlurmJob, rank: number, ranks: number): number {
  return Math.floor(tasks / ranks) + (rank < tasks % ranks ? 1 : 0)
}

/** Replaces `%j`, `%4a` and the like, as sbatch does. */
export function filledPattern(pattern: string, job: SlurmJob, position: JobPosition): string {
  const { item, givenIndex, rank, host, node } = position
  return pattern.replaceAll(filePatternMark, (_, width: string, letter: string) => {
    const index = (): number => givenIndex ?? (item === undefined ? noArrayIndex : (indicesOf(job)[item - 1] ?? item))
    const id = job.id + (item ?? 0)
    const texts: Readonly<Record<string, string>> = { '%': '%', N: host, s: 'batch', u: job.user, x: job.name }
    const numbers: Readonly<Record<string, number>> = { A: job.id, J: id, j: id, n: node, t: rank }
    const number = (): number => numbers[letter] ?? (letter === 'a' ? index() : index() % 10)
    return texts[letter] ?? String(number()).padStart(Math.min(10, Number(width)), '0')
  })
}
