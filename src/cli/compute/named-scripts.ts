/** Reads the scripts that a command names, so that `exec` can obey or refuse what they ask for. */
import { existsSync } from 'node:fs'
import { basename, delimiter, join, resolve } from 'node:path'
import process from 'node:process'
import type { ScriptReader } from './script-reader.ts'

/** These run a file that their arguments name. The arguments of other programs are data. */
const runner =
  /^(?:(?:ba|da|z|k|t?c|fi)?sh|python[\d.]*|Rscript|perl|ruby|julia|env|time|timeout|nice|nohup|stdbuf|conda|uv|mpi(?:exec|run)(?:\.\w+)?)$/
const shell = /^(?:ba|da|z|k|t?c|fi)?sh$/
const filesPerCommandMax = 8
const scriptCharactersMax = 65_536

export interface Script {
  readonly path: string
  /** The beginning of the file, as Latin-1. */
  readonly head: string
  /** Empty for a file that is not text, or cannot be read here. */
  readonly text: string
  readonly reader: 'kernel' | 'shell' | undefined
}

export interface NamedScripts {
  /** The executable, or the script that follows an interpreter. */
  readonly main: Script
  readonly others: readonly Script[]
  /** The arguments, these scripts and those that they name, without comments. */
  readonly code: string
}

interface Command {
  readonly file: string
  readonly args: readonly string[]
}

/** @param commands - those of a gang's parts, or that of a sweep's first item. */
export async function namedScripts(
  read: ScriptReader,
  typed: Command,
  commands: readonly Command[],
): Promise<NamedScripts> {
  const scripts: Script[] = []
  const texts: string[] = []
  for (const { file, args } of commands) {
    const line = runner.test(basename(file)) ? args.map(withTilde) : []
    const readHere = afterCd(line.join('\n'), read)
    const [executable] = pathOf(file)
    // Another program's arguments are data, but `printenv SLURM_JOB_ID` needs its variable too.
    texts.push(...line, ...args.flatMap((word) => word.match(/^SLURMD?_\w+$/) ?? []))
    for (const path of [...(executable === undefined ? [] : [executable]), ...possibleFiles(line)]) {
      const head = await (path === executable ? read : readHere)(path)
      const reader = path === executable ? 'kernel' : isScriptOfShell(path, [file, ...args]) ? 'shell' : undefined
      const text = head.includes('\0') ? '' : Buffer.from(head, 'latin1').toString()
      scripts.push({ path, head, text, reader })
      texts.push(text, ...(await calledScripts(text, readHere)))
    }
  }
  const path = mainPathOf(typed)
  const main = scripts.find((each) => each.path === path) ?? { path, head: '', text: '', reader: undefined }
  return {
    main,
    others: scripts.filter((each) => each !== main),
    code: texts.join('\n').replaceAll(/^[ \t]*#.*/gm, ''),
  }
}

/** Passes over interpreters, their options, and the assignments of `env`. */
function mainPathOf({ file, args }: Command): string {
  const isPrefix = (word: string): boolean => runner.test(basename(word)) || /^-|^\w+=|^[\d.]+[smhd]?$/.test(word)
  const isOperand = (word: string, at: number): boolean => !isPrefix(word) && !/^-\w*o$/.test(args[at - 1] ?? '')
  const script = runner.test(basename(file)) ? args.find(isOperand) : undefined
  return script === undefined ? (pathOf(file)[0] ?? file) : withTilde(script)
}

function isScriptOfShell(path: string, words: readonly string[]): boolean {
  const before = words.slice(0, Math.max(0, words.indexOf(path))).findLast((word) => !word.startsWith('-'))
  return before !== undefined && shell.test(basename(before))
}

/** The texts of the scripts that a script names, which often read the variables in its place. */
async function calledScripts(script: string, read: ScriptReader): Promise<string[]> {
  const code = withTilde(script.slice(0, scriptCharactersMax)).replaceAll(/^[ \t]*#.*/gm, '')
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
