/** Refuses what was written for a batch scheduler or for GNU parallel and cannot be obeyed, and names our form of it. */
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { openMpiLibrary, openMpiText } from '../../compute/node/detached/mpi/detection.ts'
import { submittedVariables } from '../../os/submitted-variables.ts'
import { programIdVariable, submitFolderVariable } from '../../platform/processes.ts'
import { linePlaceholder } from '../../compute/detached/interface.ts'
import type { NamedScripts } from './named-scripts.ts'
import { scriptTextFaults } from './script-text.ts'

export const literalHint = 'To run the command as it is, add --literal.'

const schedulers: readonly (readonly [mark: string, line: RegExp])[] = [
  ['#PBS', /^#PBS[ \t]+-/m],
  ['#BSUB', /^#BSUB[ \t]+-/m],
  ['#$', /^#\$[ \t]+-[a-zA-Z]/m],
  ['#OAR', /^#OAR[ \t]+-/m],
  ['#COBALT', /^#COBALT[ \t]+-/m],
  ['#HQ', /^#HQ[ \t]+-/m],
  ['#flux:', /^# ?flux:[ \t]+-/im],
]

const variables: readonly (readonly [theirs: readonly string[], ours: string])[] = [
  [['PBS_ARRAYID', 'PBS_ARRAY_INDEX', 'SGE_TASK_ID', 'LSB_JOBINDEX'], 'CARDUMEN_ITEM, which counts from 1, with -n'],
  [['PBS_JOBID', 'LSB_JOBID'], programIdVariable],
  [['PBS_NODEFILE'], 'CARDUMEN_GANG_HOSTS, with --gang'],
  [['PBS_O_WORKDIR', 'SGE_O_WORKDIR', 'LS_SUBCWD'], submitFolderVariable],
]
const replacements = new Map(variables.flatMap(([theirs, ours]) => theirs.map((name) => [name, ours])))
const otherVariable = new RegExp(`\\b(?:${[...replacements.keys()].join('|')})\\b`, 'g')

/** `${1}` belongs to the shell, and `[0-9]{2}` or `\d{2}` to a regular expression. */
const otherPlaceholder = /(?<![$\])]|\\\w)\{(?:[1-9]\d?(?:\.|\/[/.]?)?|%|=[^{}]+=)\}/

interface Words {
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly kind: 'sweep' | 'gang' | 'single'
}

/** @throws CardumenError `option-invalid`. */
export function refuseIgnored({ main, others, code }: NamedScripts, words: Words): void {
  const [problem] = [
    ...(words.kind === 'single' ? [] : placeholderProblems(words)),
    ...[main, ...others].flatMap(({ path, text, head, reader }) => [
      ...(process.platform === 'win32' ? [] : scriptTextFaults(path, head, reader)),
      ...(words.kind === 'gang' && text === '' && openMpiLibrary.test(head) ? [`${openMpiText}.`] : []),
      ...schedulerProblems(path, text),
    ]),
  ]
  if (problem !== undefined) throw usageError(problem, literalHint)
  if (![main, ...others].some(({ text }) => text.includes('#SBATCH')))
    refuseUnsetVariables(code, otherVariable, words.env)
}

/** A script for several schedulers is taken to be for Slurm. */
function schedulerProblems(path: string, text: string): string[] {
  const [mark] = schedulers.find(([, line]) => line.test(text)) ?? []
  if (mark === undefined || /^#SBATCH/m.test(text)) return []
  return [
    `The ${mark} lines of ${path} cannot be obeyed. Write them as #SBATCH lines, or as options of "exec --detach".`,
  ]
}

function placeholderProblems({ args, env, kind }: Words): string[] {
  const found = args.flatMap((word) => [
    ...(word.match(otherPlaceholder) ?? []),
    ...((kind === 'gang' && word.match(linePlaceholder)) || []),
  ])
  const isPattern = (value: string): boolean => /(?<!\$)\{\}/.test(value) || value.match(linePlaceholder) !== null
  return [
    ...(args.some((word) => /^::::?\+?$/.test(word))
      ? ['::: is not supported. Give the items with --lines FILE.']
      : []),
    ...found.map(
      (each) => `${each} is not supported. ${kind === 'gang' ? 'In a gang, {} is the rank.' : adviceFor(each)}`,
    ),
    ...Object.entries(env).flatMap(([name, value]) =>
      isPattern(value) ? `A placeholder in --env ${name} is not replaced. Write: env ${name}=${value} COMMAND` : [],
    ),
  ]
}

function adviceFor(found: string): string {
  const column = /^\{(\d+)/.exec(found)?.[1]
  if (column !== undefined) return `For a column, write: sh -c 'set -f -- $0; COMMAND "\${${column}}"' {}`
  if (found === '{%}') return 'For a slot, reserve one with --resource NAME, and read CARDUMEN_RESOURCE_NAME.'
  return `Use a shell: sh -c 'COMMAND "$0"' {}`
}

/** Whether a line of a shell runs one of these commands. @param commands - the source of a regular expression. */
export function callsCommand(code: string, commands: string): boolean {
  const start = String.raw`(?:^|[;&|\`]|\$\(|\b(?:then|do|else|exec|time)\b)[ \t]*(?:\w+=\S*[ \t]+)*`
  return new RegExp(String.raw`${start}(?:${commands})[ \t]+[^\s=]`, 'm').test(code)
}

/**
 * An empty value would turn `rm -r out/$NAME` into something else. A variable may stay unset if the code only prints it,
 * sets it, tests it, or has a default for it.
 * @throws CardumenError `option-invalid`.
 */
export function refuseUnsetVariables(code: string, names: RegExp, given: object): void {
  const acting = code.replaceAll(/^[ \t]*(?:echo|printf)\b[^\n>|;&`(]*$/gm, '')
  for (const name of new Set(code.match(names))) {
    const isRead = new RegExp(String.raw`\$\{?${name}\b|environ\[["']${name}["']`).test(acting)
    const isHandled = new RegExp(
      String.raw`\$\{${name}:?[-+=?]|-[nvz] +"?\$?\{?${name}\b|\b${name}=|["']${name}["'] +(?:not )?in\b`,
    )
    if (!isRead || name in given || name in submittedVariables() || isHandled.test(acting)) continue
    const ours = replacements.get(name)
    const advice = name.startsWith('SLURM_ARRAY')
      ? 'Give -n COUNT, or add "#SBATCH --array".'
      : `Give it with -e ${name}=VALUE.`
    throw usageError(
      `The command reads ${name}, which would not be set. ${ours ? `Use ${ours}.` : advice}`,
      literalHint,
    )
  }
}
