/**
 * Starts an executable that was written for Slurm. A short script in front of it enters its folder and opens its files,
 * since only the program itself sees its mount.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { outsideRequests } from '../../../../os/async-scope.ts'
import { shellWord } from '../../../../os/command-word.ts'
import type { ChildProcess, ExecutableTerms, ProcessEvents, ProcessSpec } from '../../../../platform/processes.ts'
import { filledPattern, jobPidVariable, type JobPosition, type SlurmJob } from '../../../../platform/slurm-job.ts'
import { scratchFolder } from '../../working-folders/scratch-folder.ts'
import { filterPipeSuffix } from '../../programs/pipe-filters.ts'
import { startExecutable } from '../../programs/start-executable.ts'
import { jobTools } from './job-tools.ts'
import { jobVariables, placeOf } from './job-variables.ts'

/** @throws CardumenError `process-failed` */
export async function startJob(
  spec: ProcessSpec,
  terms: ExecutableTerms,
  job: SlurmJob,
  events: ProcessEvents,
): Promise<ChildProcess> {
  const scratch = scratchFolder()
  let timer: NodeJS.Timeout | undefined
  try {
    for (const name of ['bin', 'tmp']) mkdirSync(join(scratch.path, name))
    for (const [name, script] of Object.entries(jobTools))
      writeFileSync(join(scratch.path, 'bin', name), script, { mode: 0o700 })
    const own = Object.entries(jobVariables(job, spec.env, join(scratch.path, 'tmp')))
    const env = {
      ...mpiVariables(job, scratch.path),
      ...toolFunctions(scratch.path),
      ...spec.env,
      ...Object.fromEntries(own.filter(([name]) => !job.givenNames.includes(name))),
      ...(job.isRankTask === true && { CARDUMEN_RANK_IS_TASK: '1' }),
    }
    const args = spec.args.map((each) => (each === job.script ? resolve(spec.workingFolder ?? '.', each) : each))
    const launcher = [
      ...(spec.launcher ?? []),
      '/bin/sh',
      '-c',
      prologueOf(job, placeOf(job, env, args), scratch.path),
      'cardumen',
    ]
    const ownEvents: ProcessEvents = {
      onOutput: (stream, chunk) => events.onOutput(stream, chunk),
      onInputDrain: () => events.onInputDrain(),
      onExit(status, failure) {
        clearTimeout(timer)
        scratch.remove()
        events.onExit(status, failure)
      },
    }
    const child = await outsideRequests(() => startExecutable({ ...spec, args, env, launcher }, terms, ownEvents))
    const { warning } = job
    if (warning !== undefined && terms.timeoutMs !== undefined)
      timer = setTimeout(() => child.signal(warning.signal), Math.max(0, terms.timeoutMs - warning.beforeMs)).unref()
    return child
  } catch (error) {
    scratch.remove()
    throw error
  }
}

/** `bash -l` resets PATH, so the tools are its functions too. Real modules define their own functions over these. */
function toolFunctions(folder: string): Readonly<Record<string, string>> {
  const functionOf = (name: string): string => `() { ${shellWord(join(folder, 'bin', name))} "$@"\n}`
  return Object.fromEntries(Object.keys(jobTools).map((name) => [`BASH_FUNC_${name}%%`, functionOf(name)]))
}

/**
 * MPICH and Open MPI would take the `SLURM_` variables for a real allocation, and start their daemons with `srun`. These
 * turn that off, and give them a slot for each task. The variables of an MPI gang replace those for MPICH.
 */
function mpiVariables({ tasks, isRankTask }: SlurmJob, folder: string): Readonly<Record<string, string>> {
  const [hydraHosts, openHosts] = [join(folder, 'hydra-hosts'), join(folder, 'open-mpi-hosts')]
  const slots = isRankTask === true ? 1 : tasks
  writeFileSync(hydraHosts, `localhost:${slots}\n`)
  writeFileSync(openHosts, `localhost slots=${slots}\n`)
  return {
    HYDRA_RMK: 'user',
    HYDRA_LAUNCHER: 'fork',
    HYDRA_HOST_FILE: hydraHosts,
    ...Object.fromEntries(['ras', 'plm', 'ess', 'schizo'].map((name) => [`OMPI_MCA_${name}`, '^slurm'])),
    ...Object.fromEntries(['ras', 'plm', 'ess'].map((name) => [`PRTE_MCA_${name}`, '^slurm'])),
    OMPI_MCA_orte_default_hostfile: openHosts,
    PRTE_MCA_prte_default_hostfile: openHosts,
    // Two jobs on one host would both bind their first task to the first core.
    OMPI_MCA_hwloc_base_binding_policy: 'none',
    PRTE_MCA_hwloc_default_binding_policy: 'none',
  }
}

/** A `tee` writes each file, so that the program's kept output has the bytes too. It outlasts the signals that stop the job. */
function prologueOf(job: SlurmJob, place: JobPosition, folder: string): string {
  const [input, output, error] = [job.input, job.output, job.error].map(
    (pattern) => pattern && shellWord(filledPattern(pattern, job, place)),
  )
  const copies = [
    { descriptor: 1, path: output, pattern: job.output },
    { descriptor: 2, path: error === output ? undefined : error, pattern: job.error },
  ].flatMap(({ descriptor, path, pattern = '' }) => {
    if (path === undefined) return []
    const pipe = shellWord(join(folder, `${descriptor}${filterPipeSuffix}`))
    return [
      `mkdir -p -- "$(dirname -- ${path})"`,
      `true ${job.appends === true || isShared(job, pattern) ? '>>' : '>'}${path}`,
      `mkfifo ${pipe}`,
      `(trap '' HUP INT TERM; exec tee -a -- ${path} >&${descriptor}) <${pipe} &`,
      `exec ${descriptor}>${pipe}`,
    ]
  })
  return [
    'set -e',
    ...(job.folder === undefined ? [] : [`CDPATH= cd -- ${shellWord(job.folder)}`]),
    ...(input === undefined ? [] : [`exec <${input}`]),
    ...copies,
    ...(output !== undefined && (error ?? output) === output ? ['exec 2>&1'] : []),
    `export ${jobPidVariable}=$$ PATH=${shellWord(join(folder, 'bin'))}:"$PATH"`,
    'exec "$@"',
  ].join('\n')
}

/** Whether other items or ranks write the same file, so that emptying it would lose their output. */
function isShared({ itemCount = 1, isRankTask }: SlurmJob, pattern: string): boolean {
  return (itemCount > 1 && !/%\d*[ajJ]/.test(pattern)) || (isRankTask === true && !/%\d*t/.test(pattern))
}
