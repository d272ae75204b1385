/**
 * The pattern of `exec --output`: a path of the system, in which `{}` is the number of an item or a rank. It may also have
 * GNU parallel's parts of an item's line, and Slurm's `%j` and the like.
 */
import { posix } from 'node:path'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { filledPattern } from '../../../platform/slurm-job.ts'
import type { System } from '../../../system/system.ts'
import {
  countOf,
  type Items,
  itemVariable,
  lineOf,
  linePlaceholder,
  partOfItem,
  type Program,
} from '../../detached/interface.ts'
import { placeOf } from './slurm/job-variables.ts'

interface ItemsOption {
  readonly items?: Items | undefined
  readonly hasLineParts?: boolean | undefined
}

/** The path of the standard output, for a program that has the variables of its item or rank. */
export function outputPathOf({ gang, line, options, origin }: Program, pattern: string): string {
  const { args, env = {}, slurm } = options
  const number = env[gang === undefined ? itemVariable : 'CARDUMEN_RANK']
  const filled = slurm === undefined ? pattern : filledPattern(pattern, slurm, placeOf(slurm, env, args))
  const given = filled
    .replaceAll('{}', number ?? '{}')
    .replaceAll(linePlaceholder, (found) => (line === undefined ? found : partOfItem(found, line, Number(number))))
  const { path = '/', mountPoint, mountedPath = '/' } = origin.folder ?? {}
  const isInMount = mountPoint !== undefined && given.startsWith(`${mountPoint}/`)
  return isInMount ? posix.join(mountedPath, given.slice(mountPoint.length)) : posix.resolve('/', path, given)
}

/** Creates the folder that all its files share. @throws CardumenError `option-invalid`, and the errors of files. */
export async function prepareOutput(
  system: System,
  program: Program,
  { items, hasLineParts }: ItemsOption,
): Promise<void> {
  const { output, gang, origin } = program
  if (output === undefined) return
  const refuse = (problem: string, hint: string): never => {
    throw new CardumenError('option-invalid', `--output "${output}" ${problem}.`, { hint })
  }
  const ranks = gang?.isMpi === true ? 1 : (gang?.parts.reduce((sum, each) => sum + each.ranks, 0) ?? 1)
  const paths = Array.from({ length: items === undefined ? ranks : countOf(items) }, (_, at) => {
    const env = items === undefined ? { CARDUMEN_RANK: String(at) } : { [itemVariable]: String(at + 1) }
    const line = items !== undefined && hasLineParts === true && { line: lineOf(items, at + 1) }
    return outputPathOf({ ...program, ...line, options: { ...program.options, env } }, output)
  })
  if (/(?:^|\/)\.{0,2}$/.test(output)) refuse('does not name a file', "Add the file's name.")
  if (new Set(paths).size < paths.length)
    refuse(
      'would be the same file for several items or ranks',
      'Put {} where the number of the item or rank belongs, as in out/{}.txt.',
    )
  if (items === undefined && hasLineParts === true && output.match(linePlaceholder) !== null)
    refuse('has a part of a line, which only the items of a sweep have', 'Remove it, or add --lines.')
  if (hasLineParts === true && /\{(?:\d+[./]*|%|=.*=)\}/.test(output))
    refuse('has a placeholder that is not supported', 'Use {}, {#}, {.}, {/}, {//} or {/.}.')
  if (items === undefined && gang === undefined && output.includes('{}'))
    refuse('has {}, but a single program has no number', 'Remove it, or add -n, --lines or --gang.')
  if (origin.folder === undefined && !output.startsWith('/'))
    refuse("is relative, but the program's folder is local", 'Add --in, or give a path of the system from "/".')
  // A misspelt working folder must not be created as a parent.
  if (origin.folder !== undefined) await system.files.stat(origin.folder.path)
  const shared = posix.dirname(outputPathOf(program, output.replace(/[{%].*/s, 'name')))
  if (shared !== '/') await system.files.mkdir(shared, { parents: true })
}
