/** The `SLURM_` variables of a program, which follow from its job and from what the pool has given it. */
import { hostname } from 'node:os'
import { submitFolderVariable } from '../../../../platform/processes.ts'
import { indicesOf, type JobPosition, type SlurmJob, tasksOfRank } from '../../../../platform/slurm-job.ts'

type Variables = Readonly<Record<string, string>>

/** `env` has the variables of its item and its rank. */
export function placeOf(job: SlurmJob, env: Variables, args: readonly string[] = []): JobPosition {
  const rank = Number(env['CARDUMEN_RANK'] ?? 0)
  const hosts = hostsOf(env)
  const host = hosts[rank] ?? hostname()
  const item = job.itemCount === undefined ? undefined : Number(env['CARDUMEN_ITEM'] ?? 1)
  return { item, givenIndex: givenIndexOf(job, env, args), rank, host, node: [...new Set(hosts)].indexOf(host) }
}

/** From `env SLURM_ARRAY_TASK_ID=7 ./job.sh`, or from `-e`. By its position, an item would overwrite the files of another index. */
function givenIndexOf({ givenNames }: SlurmJob, env: Variables, args: readonly string[]): number | undefined {
  const name = 'SLURM_ARRAY_TASK_ID'
  const assigned = args.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1)
  const text = assigned ?? (givenNames.includes(name) ? env[name] : undefined)
  return /^\d{1,10}$/.test(text ?? '') ? Number(text) : undefined
}

/** The host of each rank. */
function hostsOf(env: Variables): string[] {
  return env['CARDUMEN_GANG_HOSTS']?.split(',') ?? [hostname()]
}

export function jobVariables(job: SlurmJob, env: Variables, scratchPath: string): Variables {
  const { item, rank, host, node } = placeOf(job, env)
  const hosts = hostsOf(env)
  const nodes = [...new Set(hosts)]
  const tasksOn = (name: string): number =>
    hosts.reduce((sum, each, at) => sum + (each === name ? tasksOfRank(job, at, hosts.length) : 0), 0)
  const id = job.id + (item ?? 0)
  const cards = env['CUDA_VISIBLE_DEVICES'] ?? ''
  const values = {
    SLURM_JOB_ID: id,
    SLURM_JOBID: id,
    SLURM_JOB_NAME: job.name,
    SLURM_JOB_USER: job.user,
    SLURM_CLUSTER_NAME: 'cardumen',
    SLURM_SUBMIT_DIR: env[submitFolderVariable] ?? '.',
    SLURM_TMPDIR: scratchPath,
    SLURM_NTASKS: job.tasks,
    SLURM_NPROCS: job.tasks,
    SLURM_CPUS_PER_TASK: job.cpusPerTask,
    SLURM_CPUS_ON_NODE: tasksOn(host) * job.cpusPerTask,
    SLURM_JOB_CPUS_PER_NODE: nodes.map((name) => tasksOn(name) * job.cpusPerTask).join(),
    SLURM_TASKS_PER_NODE: nodes.map(tasksOn).join(),
    SLURM_NNODES: nodes.length,
    SLURM_JOB_NUM_NODES: nodes.length,
    SLURM_NODELIST: nodes.join(),
    SLURM_JOB_NODELIST: nodes.join(),
    SLURMD_NODENAME: host,
    SLURM_NODEID: node,
    SLURM_PROCID: rank,
    SLURM_LOCALID: hosts.slice(0, rank).filter((each) => each === host).length,
    ...(cards !== '' && { SLURM_JOB_GPUS: cards, SLURM_STEP_GPUS: cards, SLURM_GPUS_ON_NODE: cards.split(',').length }),
    ...(item !== undefined && arrayVariables(job, item)),
    ...job.variables,
  }
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, String(value)]))
}

function arrayVariables(job: SlurmJob, item: number): Readonly<Record<string, number>> {
  const indices = indicesOf(job)
  const [first = 1, second = first + 1] = indices
  return {
    SLURM_ARRAY_JOB_ID: job.id,
    SLURM_ARRAY_TASK_ID: indices[item - 1] ?? item,
    SLURM_ARRAY_TASK_COUNT: indices.length,
    SLURM_ARRAY_TASK_MIN: first,
    SLURM_ARRAY_TASK_MAX: indices.at(-1) ?? first,
    SLURM_ARRAY_TASK_STEP: second - first,
  }
}
