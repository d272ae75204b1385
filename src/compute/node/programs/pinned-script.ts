/**
 * Runs the submitted version of a script, so that it still finds the files beside it.
 *
 * A shell reads its script while it runs, so it is given the text instead, with the usual `$0`. Any other interpreter
 * gets the file itself if that is unchanged, and otherwise a hidden copy in the same folder, for the time of the run.
 */
import { writeFileSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { assert } from '../../../base/assert.ts'
import { shellWord } from '../../../os/command-word.ts'
import type { ProcessSpec } from '../../../platform/processes.ts'

const shell = /^(?:ba|da)?sh$/
/** The shell of a first line, and its options. */
const firstLine = /^#![ \t]*((?:\S*\/env[ \t]+)?(?:\S*\/)?(?:ba|da)?sh)(?:[ \t]+(-[a-zA-Z]+))?[ \t]*\n/
/** A use of `$0` that may open the file, as `cp "$0" results` does. */
const opensItself = /(?<!(?:dir|base)name[ "-]*)\$(?:0|\{0\})/

/** Leaves a program without a stored script as it is. @param command - ends with the executable and its arguments. */
export function withPinnedScript(
  command: readonly string[],
  spec: Pick<ProcessSpec, 'executable' | 'scriptFolder'>,
): readonly string[] {
  const { executable: { script } = {}, scriptFolder: folder } = spec
  if (script === undefined) return command
  assert(folder !== undefined, 'a program with a stored script is given a folder for it')
  const fileAt = command.length - script.argumentCount - 1
  const at = fileAt + script.word
  const path = command[at] ?? ''
  const copy = join(folder, basename(path))
  writeFileSync(copy, script.bytes, { mode: 0o700 })
  const text = Buffer.from(script.bytes).toString('latin1')
  const interpreter = command.slice(fileAt, at)
  const before = wordsOf(command.slice(0, at))
  const reader = text.includes('BASH_SOURCE') ? undefined : shellOf(interpreter, text)
  const read = `cardumen_script=$(command -p cat ${shellWord(copy)}) || exit 126; eval "$cardumen_script"`
  const direct =
    reader === undefined
      ? `${before} ${shellWord(path)}`
      : wordsOf([...command.slice(0, fileAt), ...reader, '-c', read, path])
  const beside = `${dirname(path)}/.${basename(folder)}-${basename(path)}`
  const lines =
    reader !== undefined && !opensItself.test(text)
      ? [`exec ${direct} "$@"`]
      : [
          `command -p cmp -s ${wordsOf([copy, path])} && exec ${direct} "$@"`,
          `command -p cp -- ${wordsOf([copy, beside])} 2>/dev/null || exec ${before} ${shellWord(copy)} "$@"`,
          ...whileRunning(`${before} ${shellWord(beside)} "$@"`, `command -p rm -f -- ${shellWord(beside)}`),
        ]
  return ['/bin/sh', '-c', lines.join('\n'), 'cardumen', ...command.slice(at + 1)]
}

/**
 * Whether the interpreter in a stored script's first line is missing. A shell starts the script, so the start would succeed.
 * A program with a mount may see further paths than that mount's server, so only /usr and /bin are examined for it.
 */
export async function lacksInterpreter(spec: Pick<ProcessSpec, 'executable' | 'namespace'>): Promise<boolean> {
  const { executable: { script } = {}, namespace } = spec
  if (script?.word !== 0) return false
  const [, path] = /^#![ \t]*(\/\S+)/.exec(Buffer.from(script.bytes).toString()) ?? []
  if (path === undefined || (namespace !== undefined && !/^\/(?:usr|bin)\//.test(path))) return false
  return (await stat((namespace?.root ?? '') + path, { throwIfNoEntry: false })) === undefined
}

/** The shell that reads the script, with its options. Undefined for another interpreter, or for a shell that traces. */
function shellOf(interpreter: readonly string[], text: string): string[] | undefined {
  const [, named, option] = firstLine.exec(text) ?? []
  const [start, options] =
    interpreter.length > 0
      ? [interpreter.slice(0, 1), interpreter.slice(1)]
      : [named?.split(/[ \t]+/) ?? [], option ? [option] : []]
  const name = basename(start.at(-1) ?? '')
  if (!shell.test(name) || options.some((each) => /^-(?:\w*[vx]\w*)?$/.test(each))) return undefined
  // With -c, bash reads ~/.bashrc if the variables say that ssh has started it.
  return [...start, ...(name === 'bash' ? ['--norc'] : []), ...options]
}

/** SIGTERM reaches all processes of a detached program. Other signals reach only this shell, which passes them on. */
function whileRunning(command: string, cleanUp: string): string[] {
  // A command in the background ignores SIGINT and SIGQUIT.
  const passed = { HUP: 'HUP', USR1: 'USR1', USR2: 'USR2', INT: 'TERM', QUIT: 'TERM' }
  return [
    'trap cardumen_woken=1 TERM',
    ...Object.entries(passed).map(([name, sent]) => `trap 'cardumen_woken=1; kill -s ${sent} $! 2>/dev/null' ${name}`),
    `{ ${command} <&9 9<&- & } 9<&0`,
    'while wait $!; cardumen_code=$?; [ $cardumen_code -gt 128 ] && [ "$cardumen_woken" ]; do cardumen_woken=; done',
    cleanUp,
    'exit $cardumen_code',
  ]
}

function wordsOf(words: readonly string[]): string {
  return words.map((each) => shellWord(each)).join(' ')
}
