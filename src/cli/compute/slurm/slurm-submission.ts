/** Decides whether a submission was written for Slurm, and gives it the options and the job that its script asks for. */
import { randomInt } from 'node:crypto'
import { hostname } from 'node:os'
import { basename } from 'node:path'
import process from 'node:process'
import { usageError } from '../../../admin/errors.ts'
import { jobVariables } from '../../../compute/node/detached/slurm/job-variables.ts'
import { personName } from '../../../os/user-name.ts'
import { filePatternMark, type SlurmJob } from '../../../platform/slurm-job.ts'
import { awaitSupervisors, keyForName } from '../../../compute/detached/client.ts'
import { findDetached, listDetached } from '../../../compute/detached/inspect.ts'
import { personOf } from '../../../compute/detached/interface.ts'
import { offersOf } from '../../../compute/pool/client.ts'
import type { System } from '../../../system/system.ts'
import { note } from '../../shell/terminal.ts'
import type { NamedScripts } from '../named-scripts.ts'
import { callsCommand, literalHint, refuseUnsetVariables } from '../other-tools.ts'
import { type Directives, directivesOf, directiveWords, meaninglessOptions, variableWords } from './sbatch-lines.ts'
import { type Settings, translate } from './sbatch-settings.ts'

/** An array of 100,000 items stays below 10^9. */
const ids = { least: 100_000_000, most: 998_000_000 }

interface Flags extends Settings {
  readonly detach?: true
  readonly name?: string
}

interface SlurmSubmission {
  /** To be laid over the options of the command line, which they already obey. */
  readonly settings: Settings & Pick<Flags, 'name'>
  readonly job: SlurmJob
}

/** Undefined if nothing in it is meant for Slurm. @throws CardumenError `option-invalid`. */
export async function slurmSubmission(
  system: System,
  scripts: NamedScripts,
  flags: Flags,
  itemCount: number | undefined,
): Promise<SlurmSubmission | undefined> {
  const { code, main } = scripts
  const lines = directivesIn(scripts, flags)
  const isForSlurm =
    lines.size > 0 ||
    /\bSLURMD?_[A-Z]/.test(code) ||
    callsCommand(code, 'srun|sbatch|salloc|module[ \\t]+(?:load|add)') ||
    flags.output?.match(filePatternMark)?.some((mark) => mark !== '%%') === true
  if (!isForSlurm) return undefined
  if (callsCommand(code, 'sbatch|salloc'))
    throw usageError(`${main.path} calls sbatch or salloc. Write "cardumen exec --detach" there instead.`, literalHint)
  const hosts = lines.has('exclusive') || lines.has('exclude') ? await coresByHost(system) : new Map<string, number>()
  const startsTasks = /\b(?:srun|mpirun|mpiexec)\b/.test(code)
  const { settings, job: asked } = translate(lines, flags, { startsTasks, hosts })
  const id = randomInt(ids.least, ids.most)
  const job: SlurmJob = {
    ...asked,
    // A script without such lines reserves nothing, and gets no files.
    ...(lines.size === 0 && { output: undefined }),
    id,
    name: flags.name ?? lines.get('job-name') ?? basename(main.path),
    user: personName(),
    itemCount: itemCount ?? settings.count,
    variables: { ...asked.variables, SLURM_SUBMIT_HOST: hostname() },
    givenNames: Object.keys(settings.env).filter((name) => name.startsWith('SLURM')),
    script: asked.folder && main.path,
  }
  const cards = settings.resource?.['gpu'] === undefined ? '' : '0'
  const set = { ...settings.env, ...jobVariables(job, { CUDA_VISIBLE_DEVICES: cards }, '') }
  refuseUnsetVariables(code, /\bSLURMD?_[A-Z\d_]*[A-Z\d]\b/g, set)
  if (lines.size === 0) return { settings: flags, job }
  const unused = meaninglessOptions.filter((name) => lines.has(name)).map((name) => `--${name}`)
  if (unused.length > 0)
    note(
      `These lines of ${main.path} have no meaning here: ${unused.join(', ')}.${lines.has('mail-type') ? ' No mail is sent.' : ''}`,
    )
  const name = flags.name ?? (await freeName(system, lines.get('job-name'), id))
  const isSingleton =
    /\bsingleton\b/.test(lines.get('dependency') ?? '') && (flags.after ?? flags.afterAny) === undefined
  const afterAny = [...(settings.afterAny ?? []), ...(isSingleton ? await namesakesOf(system, job.name) : [])]
  return { settings: { ...settings, afterAny, ...(name !== undefined && { name }) }, job }
}

/** Only the script that the command itself runs can have such lines obeyed. */
function directivesIn({ main, others }: NamedScripts, { detach }: Flags): Directives {
  const inner = others.find(({ text }) => directiveWords(text).length > 0)
  const words = directiveWords(main.text)
  if (inner !== undefined && words.length === 0)
    throw usageError(
      `The #SBATCH lines of ${inner.path} can be obeyed only if the command is that script. Submit it by itself.`,
      literalHint,
    )
  const lines = directivesOf(words.length === 0 ? [] : [...words, ...variableWords(process.env)])
  if (lines.size > 0 && detach !== true)
    throw usageError(`${main.path} has #SBATCH lines, which need --detach.`, literalHint)
  return lines
}

async function coresByHost(system: System): Promise<Map<string, number>> {
  await awaitSupervisors(system)
  const { offers } = await offersOf(system, system.members())
  return new Map([...offers].map(([host, { capacity }]) => [host, capacity['cores'] ?? 0]))
}

/** Slurm's jobs may share a name, so a job never takes that of an earlier program, which would delete its output. */
async function freeName(system: System, wanted: string | undefined, id: number): Promise<string | undefined> {
  const name = wanted?.replaceAll(/[^\w.-]+/g, '-').replace(/^\W+/, '')
  if (name === undefined || name === '') return undefined
  return (await findDetached(system, await keyForName(system, name, personName()))) === undefined
    ? name
    : `${name}-${id}`
}

async function namesakesOf(system: System, name: string): Promise<string[]> {
  return (await listDetached(system, false))
    .filter(({ program }) => program.options.slurm?.name === name && personOf(program) === personName())
    .map((each) => each.name)
}
