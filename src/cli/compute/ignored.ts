/** Warns of the parts of a submission that will have no effect, since `a{1}` is also a valid pattern. */
import { existsSync } from 'node:fs'
import { basename, delimiter, join, resolve } from 'node:path'
import process from 'node:process'
import { type GangRequest, type Items, withItem } from '../../services/detached/interface.ts'
import { openMpiLibrary, openMpiText } from '../../node/detached/mpi/detection.ts'
import type { HostReview } from '../../platform/processes.ts'
import type { ExecOptions } from '../../services/compute/client.ts'
import type { System } from '../../services/system.ts'
import { noteWarning } from '../shell/command-warning.ts'
import { directiveWarnings, placeholderWarnings, variableWarnings } from './other-tools.ts'
import { type ScriptReader, scriptReader } from './script-reader.ts'
import { scriptTextWarnings } from './script-text.ts'

/** These run a file that their arguments name. The arguments of other programs are data. */
const runner =
  /^(?:(?:ba|da|z|k|t?c|fi)?sh|python[\d.]*|Rscript|perl|ruby|julia|env|time|timeout|nice|nohup|stdbuf|conda|uv|mpi(?:exec|run)(?:\.\w+)?)$/
const shell = /^(?:ba|da|z|k|t?c|fi)?sh$/
const filesPerCommandMax = 8
const scriptCharactersMax = 65_536

interface Submission extends ExecOptions {
  readonly file: string
  readonly args: readonly string[]
  readonly items: Items | undefined
  readonly gang: GangRequest | undefined
  /** How the hosts would treat it. */
  readonly reviews: readonly HostReview[]
}

interface Flags {
  readonly output?: string
  readonly env: Readonly<Record<string, string>>
}

export async function warnOfIgnored(system: System, submission: Submission, flags: Flags): Promise<void> {
  const warnings = [...patternWarnings(submission, flags), ...(await fileWarnings(system, submission, flags))]
  for (const text of new Set(warnings)) noteWarning(text)
}

function patternWarnings({ args, items, gang }: Submission, { output = '', env }: Flags): string[] {
  const warnings: string[] = []
  const [pattern] = /%\d*[AaJjNntux]|\{[^{}]+\}/.exec(output) ?? []
  if (pattern !== undefined)
    warnings.push(`${pattern} in --output stays as it is. Use {} for the number of an item or a rank.`)
  if (items === undefined && gang === undefined) return warnings
  if (args.includes(':::')) warnings.push('::: is passed on unchanged. Give the items with --lines FILE.')
  for (const [name, value] of Object.entries(env))
    if (value.includes('{}')) warnings.push(`{} in --env ${name} stays as it is. Write: env ${name}={} COMMAND`)
  return [...warnings, ...placeholderWarnings(args)]
}

/** Of a sweep, it looks at the first item. */
async function fileWarnings(system: System, submission: Submission, flags: Flags): Promise<string[]> {
  const { items, gang, env = {} } = submission
  const read = await scriptReader(system, submission, submission.reviews)
  const warnings: string[] = []
  for (const { file, args } of gang?.parts ?? [items === undefined ? submission : withItem(submission, items, 1)]) {
    const line = runner.test(basename(file)) ? args.map(withTilde) : []
    const readHere = afterCd(line.join('\n'), read)
    const texts = [...line]
    const [executable] = pathOf(file)
    for (const path of [...(executable === undefined ? [] : [executable]), ...possibleFiles(line)]) {
      const head = await (path === executable ? read : readHere)(path)
      const reader = path === executable ? 'kernel' : isScriptOfShell(path, [file, ...args]) ? 'shell' : undefined
      if (process.platform !== 'win32') warnings.push(...scriptTextWarnings(path, head, reader))
      if (!head.includes('\0')) {
        texts.push(head, ...(await calledScripts(head, readHere)))
        warnings.push(...directiveWarnings(path, head))
      } else if (gang !== undefined && openMpiLibrary.test(head)) warnings.push(`${openMpiText}.`)
    }
    // What -E passes on from a scheduler's job would be the same in every item.
    warnings.push(...variableWarnings(texts.join('\n'), items === undefined ? env : flags.env, env))
  }
  return warnings
}

function isScriptOfShell(path: string, words: readonly string[]): boolean {
  const before = words.slice(0, Math.max(0, words.indexOf(path))).findLast((word) => !word.startsWith('-'))
  return before !== undefined && shell.test(basename(before))
}

/** The texts of the scripts that a script names, which often read the variables in its place. */
async function calledScripts(script: string, read: ScriptReader): Promise<string[]> {
  const code = withTilde(script.slice(0, scriptCharactersMax)).replaceAll(/^\s*#.*/gm, '')
  const paths = new Set(
    code.split(/[\s;&|()'"]+/).filter((word) => /^[^$]+\.(?:(?:ba)?sh|py|[Rr]|jl|pl|m)$/.test(word)),
  )
  return await Promise.all([...paths].slice(0, filesPerCommandMax).map(afterCd(code, read)))
}

function withTilde(code: string): string {
  return code.replaceAll(/\$(?:HOME|\{HOME\})"?\//g, '~/')
}

/** Looks for a relative path first in the folder of the code's first `cd`, as in `cd study && ./fit.sh`. */
function afterCd(code: string, read: ScriptReader): ScriptReader {
  const folder = /(?:^|[\s;&|(])cd[ \t]+["']?([^\s;&|()'"$]+)/.exec(code)?.[1]
  if (folder === undefined) return read
  return async (path) => (/^~?\//.test(path) ? '' : await read(join(folder, path))) || (await read(path))
}

/** The hosts probably have the same program under that name. */
function pathOf(file: string): string[] {
  if (file.includes('/')) return [file]
  const paths = (process.env['PATH'] ?? '').split(delimiter).map((folder) => resolve(folder, file))
  const found = paths.find((path) => existsSync(path))
  return found === undefined ? [] : [found]
}

/** The arguments, and the words with a dot or a slash inside one, as in `sh -c 'date; ./fit.sh'`. */
function possibleFiles(args: readonly string[]): string[] {
  const words = args.flatMap((each) => [each, ...each.split(/[\s;&|()'"]+/).filter((word) => /[./]\w/.test(word))])
  return [...new Set(words)].filter((word) => !/^-|^\d*$|[$;<>\n]/.test(word)).slice(0, filesPerCommandMax)
}
