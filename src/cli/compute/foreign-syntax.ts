/** Obeys or refuses what a submission says in the syntax of another tool, so that none of it is ignored. */
import type { HostReview } from '../../platform/processes.ts'
import type { ExecOptions } from '../../compute/client.ts'
import { countOf, type GangRequest, type Items, withItem } from '../../compute/detached/interface.ts'
import type { System } from '../../system/system.ts'
import { namedScripts } from './named-scripts.ts'
import { refuseIgnored } from './other-tools.ts'
import { scriptReader } from './script-reader.ts'
import { slurmSubmission } from './slurm/slurm-submission.ts'

interface Submission extends ExecOptions {
  readonly file: string
  readonly args: readonly string[]
  readonly items: Items | undefined
  readonly gang: GangRequest | undefined
  /** How the hosts would treat it. */
  readonly reviews: readonly HostReview[]
}

/** Of a sweep, it looks at the first item. Undefined unless it is for Slurm. @throws CardumenError `option-invalid`. */
export async function obeyForeignSyntax(
  system: System,
  submission: Submission,
  flags: Parameters<typeof slurmSubmission>[2],
): ReturnType<typeof slurmSubmission> {
  const { args, items, gang, reviews } = submission
  const commands = gang?.parts ?? [items === undefined ? submission : withItem(submission, items, 1, true)]
  const scripts = await namedScripts(await scriptReader(system, submission, reviews), submission, commands)
  const kind = (gang && 'gang') ?? (items === undefined ? 'single' : 'sweep')
  refuseIgnored(scripts, { args, env: flags.env, kind })
  return await slurmSubmission(system, scripts, flags, items === undefined ? undefined : countOf(items))
}
