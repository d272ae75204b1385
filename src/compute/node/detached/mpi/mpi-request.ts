/** Decides whether a gang is one MPI job, and what its ranks then run. */
import { basename } from 'node:path'
import type { ExecOptions } from '../../../client.ts'
import type { System } from '../../../../system/system.ts'
import { headOf } from '../file-head.ts'
import type { GangRequest, Program } from '../../../detached/interface.ts'

/** Other options of `mpiexec` are taken to have one value, unless another option follows. */
const optionWithoutValue =
  /^(?:[lv]|verbose|debug|report-bindings|hybrid-hosts|profile|g?env(?:all|none)|(?:en|dis)able-.*|prepend-rank|print-all-exitcodes|pmi-port|skip-launch-node)$/
const optionWithTwoValues = /^g?(?:env|mca)$/

export function resolvedGang(
  system: System,
  given: GangRequest,
  options: ExecOptions & Pick<Program, 'needs'>,
): Promise<GangRequest> {
  return withMpi(given, options.needs?.['cores'] ?? 1, (file) => isLinkedWithMpich(system, file, options))
}

/**
 * Without `isMpi`, copies of `mpiexec` or of an MPICH program would each form a job of their own, and report a wrong
 * result as a success. They stay separate only where the command shows that this is meant: by `{}`, or by asking
 * `mpiexec` for no more processes than one rank has cores.
 */
export async function withMpi(
  gang: GangRequest,
  cores: number,
  isLinked: (file: string) => Promise<boolean>,
): Promise<GangRequest> {
  const { parts } = gang
  const [first] = parts
  const size = parts.reduce((sum, { ranks }) => sum + ranks, 0)
  const hasRank = parts.some(({ args }) => args.some((word) => word.includes('{}')))
  if (first === undefined || (gang.isMpi !== true && (size === 1 || hasRank))) return gang
  const asJob = (file: string, args: readonly string[]): GangRequest => {
    const shells = size > 1 ? [{ ranks: size - 1, file: '/bin/sh', args: [] }] : []
    return { ...gang, isMpi: true, parts: [{ ranks: 1, file, args }, ...shells] }
  }
  if (parts.length === 1 && /^mpi(?:exec|run)(?:\.(?:hydra|mpich))?$/.test(basename(first.file))) {
    const fitsOneRank = (processCountOf(first.args) ?? Infinity) <= cores && !first.args.includes(':')
    return fitsOneRank && gang.isMpi !== true ? gang : asJob(first.file, first.args)
  }
  if ((await Promise.all(parts.map(({ file }) => isLinked(file)))).every(Boolean)) {
    const words = parts.flatMap(({ ranks, file, args }) => [':', '-n', String(ranks), file, ...args])
    return asJob('mpiexec.hydra', words.slice(1))
  }
  return gang.isMpi === true ? asJob(first.file, first.args) : gang
}

/** The `-n` of `mpiexec` itself. Its options end at the executable, which may have an `-n` of its own. */
function processCountOf(args: readonly string[]): number | undefined {
  let at = 0
  for (;;) {
    const [, name, attached] = /^--?([^=]+)(?:=(.*))?$/s.exec(args[at++] ?? '') ?? []
    if (name === undefined) return undefined
    const value = attached ?? args[at] ?? ''
    if (name === 'n' || name === 'np') return Number(value)
    if (attached !== undefined || value.startsWith('-') || optionWithoutValue.test(name)) continue
    at += optionWithTwoValues.test(name) && !value.includes('=') ? 2 : 1
  }
}

/** False for a file that cannot be read here, which its hosts then report. */
async function isLinkedWithMpich(system: System, file: string, options: ExecOptions): Promise<boolean> {
  if (!file.includes('/')) return false
  const text = await headOf(system, file, options)
  return text.startsWith('\x7fELF') && /lib(?:mpich\w*\.so|mpi(?:fort)?_abi\.so|mpi(?:fort)?\.so\.12)/.test(text)
}
